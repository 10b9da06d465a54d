//! The API for nodes and tests: assertions, random numbers, timers, tasks, watchers; and the reuse of memory
//! between worlds.

mod chance;
mod instants;
mod macros;
mod recycled;
mod tasks;
mod waiting;
mod watching;
