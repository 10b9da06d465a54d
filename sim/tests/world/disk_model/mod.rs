//! The model of the simulated disk.

mod bytes;
mod faults;
mod moves;
mod names;
mod power;
mod reference;
mod support;
mod unfinished;
mod versions;
