//! Counts the outcomes of a recording for each address.

use std::fmt;

use serde::Serialize;
use stormglass_checker::workloads::Outcome;

use super::Recording;

/// The outcomes of the adapters that use one address. An adapter with several addresses does not say which one has
/// answered, so they are counted together.
#[derive(Default, Serialize)]
pub(crate) struct Outcomes {
    pub(super) address: String,
    adapters: Vec<String>,
    pub(super) idle: bool,
    pub(super) answered: usize,
    failed: usize,
    unknown: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<String>,
}

impl Recording {
    pub(super) fn outcomes(&self) -> Vec<Outcomes> {
        let mut all: Vec<Outcomes> = Vec::new();
        for (index, target) in self.setup.adapters.iter().enumerate() {
            let address = target.address();
            let position = all.iter().position(|it| it.address == address).unwrap_or_else(|| {
                all.push(Outcomes { address, idle: target.idle, ..Outcomes::default() });
                all.len() - 1
            });
            let outcomes = &mut all[position];
            outcomes.adapters.push(target.client.clone());
            outcomes.last_error = self.adapters[index].last_error.clone().or(outcomes.last_error.take());
            for operation in self.operations.iter().filter(|it| it.client == index as u64) {
                match operation.outcome {
                    Outcome::Ok { .. } => outcomes.answered += 1,
                    Outcome::Failed { .. } => outcomes.failed += 1,
                    Outcome::Unknown => outcomes.unknown += 1,
                }
            }
        }
        all
    }
}

impl fmt::Display for Outcomes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcomes { address, adapters, answered, failed, unknown, .. } = self;
        write!(
            f,
            "at {address} ({}): {answered} answered, {failed} failed, {unknown} unknown",
            adapters.join(", ")
        )?;
        // The bar keeps an adapter's text from posing as a line of the result.
        self.last_error
            .iter()
            .try_for_each(|error| write!(f, "; last error: {}", error.replace('\n', "\n  | ")))
    }
}
