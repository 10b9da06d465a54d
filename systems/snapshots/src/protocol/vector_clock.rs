//! Vector clocks (Fidge, 1988; Mattern, 1989): one event happened before another if and only if its clock is lower.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of events of each process that happened before an event, that one included.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VectorClock(Vec<u64>);

impl VectorClock {
    /// Creates the clock of a process that has seen nothing.
    pub fn new(processes: u32) -> VectorClock {
        VectorClock(vec![0; processes as usize])
    }

    /// Returns the number of events of a process.
    pub fn get(&self, process: u32) -> u64 {
        self.0.get(process as usize).copied().unwrap_or_default()
    }

    /// Adds an event of a process.
    pub fn increment(&mut self, process: u32) {
        if let Some(count) = self.0.get_mut(process as usize) {
            *count += 1;
        }
    }

    /// Adds all events that another clock has.
    pub fn merge(&mut self, other: &VectorClock) {
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own = (*own).max(*other));
    }

    /// Returns the counts with their processes.
    pub fn counts(&self) -> impl Iterator<Item = (u32, u64)> {
        (0..).zip(self.0.iter().copied())
    }
}

impl fmt::Debug for VectorClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
