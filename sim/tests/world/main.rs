//! Nodes, links, calls, streams and disks in a world, its schedules, and its determinism.

mod calls;
mod crash_points;
mod determinism;
mod disk_model;
mod files;
mod hosts;
mod links;
mod nodes;
mod properties;
mod schedules;
mod streams;
