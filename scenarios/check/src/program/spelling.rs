//! Detects a model program that needs the names of operations in lower case, as version 1 of the protocol
//! sent them.
//!
//! Such a program treats `putIfAbsent` like a name that it does not know, and `putifabsent` differently. A
//! separate process is asked about a sample of the history, because unknown names may crash it.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use stormglass_checker::ClientNames;
use stormglass_checker::models::Text;
use stormglass_checker::workloads::Operation;

use super::process::Process;
use super::protocol::{Declaration, Encoded};

/// The number of operations of each name in the sample.
const SAMPLE: usize = 50;

const UNKNOWN_NAME: &str = "no-such-operation";

/// Returns the name of an operation as the history spells it.
pub(super) fn as_spelt(operation: &Operation) -> &str {
    operation.details.as_ref().map_or(&operation.f, |details| &details.name)
}

/// A model program that is restarted after each failure.
pub(super) struct Probe<'a> {
    command: &'a str,
    timeout: Duration,
    process: Option<Process>,
}

impl<'a> Probe<'a> {
    pub(super) fn new(command: &'a str, timeout: Duration) -> Self {
        Self { command, timeout, process: None }
    }

    pub(super) fn needs_lower_case(
        mut self,
        declared: &Declaration,
        history: &[Operation],
        clients: &ClientNames,
    ) -> bool {
        if declared.is_current || history.iter().all(|operation| as_spelt(operation) == operation.f) {
            return false;
        }
        let mut state = declared.initial.clone();
        let mut counts = BTreeMap::<&str, usize>::new();
        for operation in history {
            let name = as_spelt(operation);
            let count = counts.entry(name).or_default();
            *count += 1;
            if *count > SAMPLE {
                continue;
            }
            let mut ask = |name| self.step(&state, &declared.encode(operation, name, clients));
            let answer = ask(name);
            if name != operation.f {
                if ask(UNKNOWN_NAME) != answer {
                    return false;
                }
                if ask(&operation.f).is_some_and(|lower| Some(lower) != answer) {
                    return true;
                }
            }
            // The check itself reports a program that fails with every spelling.
            let Some(states) = answer else { return false };
            state = states.into_iter().next().unwrap_or(state);
        }
        false
    }

    /// Returns the states that follow, or `None` if the program fails.
    fn step(&mut self, state: &str, operation: &Encoded) -> Option<Vec<Text>> {
        let mut process = self.process.take().or_else(|| {
            let mut process = Process::start(self.command, self.timeout, Stdio::null()).ok()?;
            process.init().is_ok().then_some(process)
        })?;
        let step = process.step(state, operation).ok()?;
        self.process = Some(process);
        Some(step.states)
    }
}
