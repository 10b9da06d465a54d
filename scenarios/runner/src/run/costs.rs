//! Tracks the CPU time that each role and program uses. It is not reproducible, so outcomes do not include it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::process::Usage;

use crate::support::printable;

const MAX_LISTED_PROGRAMS: usize = 5;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct CpuCosts {
    /// The CPU seconds of each program, including the simulator's time for its system calls.
    programs: BTreeMap<String, f64>,
    /// The number of runs that continued from the snapshot of an earlier run.
    branches: u64,
    /// The CPU seconds that the snapshots have saved.
    saved: f64,
}

impl CpuCosts {
    pub(super) fn of(usage: &[Usage]) -> Self {
        let mut costs = Self::default();
        for program in usage {
            costs.charge(&label(program), program.processor_time.as_secs_f64());
        }
        costs
    }

    /// Subtracts the `usage` up to a snapshot, which an earlier run has reported, and counts it as saved.
    pub(super) fn subtract(&mut self, usage: &[Usage]) {
        self.branches += u64::from(!usage.is_empty());
        self.saved += usage.iter().map(|it| it.processor_time.as_secs_f64()).sum::<f64>();
        for program in usage {
            self.charge(&label(program), -program.processor_time.as_secs_f64());
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.branches += other.branches;
        self.saved += other.saved;
        for (program, seconds) in &other.programs {
            self.charge(program, *seconds);
        }
    }

    fn charge(&mut self, program: &str, seconds: f64) {
        *self.programs.entry(program.to_owned()).or_default() += seconds;
    }

    pub fn is_empty(&self) -> bool {
        self.programs.is_empty()
    }

    /// Lists the programs with the largest shares of the CPU time. Returns `None` if no program has run.
    pub fn describe(&self) -> Option<String> {
        let total: f64 = self.programs.values().sum();
        let mut shares =
            Vec::from_iter(self.programs.iter().map(|(program, seconds)| (program, 100.0 * seconds / total)));
        shares.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        let named = shares.iter().take(MAX_LISTED_PROGRAMS).filter(|(_, share)| *share >= 1.0);
        let named =
            Vec::from_iter(named.map(|(program, share)| format!("{share:.0}% {}", printable(program))));
        let saving = match self.branches {
            0 => String::new(),
            runs => format!("; boot snapshots saved {:.1} s in {runs} of the runs", self.saved),
        };
        (!named.is_empty()).then(|| format!("CPU time: {}{saving}", named.join(", ")))
    }
}

/// Names a program with its role, since a server and its clients may run the same interpreter.
fn label(Usage { role, program, .. }: &Usage) -> String {
    if role.is_empty() {
        return program.clone();
    }
    format!("{role} ({})", program.rsplit('/').next().unwrap_or(program))
}
