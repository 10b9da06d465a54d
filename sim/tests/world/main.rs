//! Nodes, links, calls and files in a world, and its determinism.

mod calls;
mod crash_points;
mod determinism;
mod files;
mod links;
mod nodes;
