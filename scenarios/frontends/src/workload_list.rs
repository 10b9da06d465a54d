//! The generated workloads and the front ends that run them, for the sabotage matrix.

use crate::generator::Mix;
use crate::workloads::{Generated, WORKLOADS};

/// A description of a generated workload, for tests that must cover all of them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GeneratedWorkload {
    /// The key of `[check]` that selects it: `model` or `workload`.
    pub key: &'static str,
    /// The value of that key, and of Maelstrom's `--workload`.
    pub name: String,
    /// The values of `level` at which it can be checked. It is empty if the check has no levels.
    pub levels: Vec<String>,
    /// Whether its operations use several keys.
    pub has_keys: bool,
    /// Whether it writes data that the final reads must return.
    pub has_state: bool,
    /// Whether adapters can run it.
    pub in_story_files: bool,
    /// Whether `stormglass maelstrom` can run it.
    pub in_maelstrom: bool,
}

/// Lists the generated workloads.
pub fn generated_workloads() -> Vec<GeneratedWorkload> {
    let describe = |&Generated { checker, mix, verbs }: &Generated| {
        let mut levels = checker.levels();
        // Session guarantees are only defined for registers whose values are written once.
        levels.retain(|level| level.guarantees().is_empty() || mix == Mix::Registers);
        GeneratedWorkload {
            key: checker.option(),
            name: checker.name(),
            levels: levels.into_iter().map(|level| level.name()).collect(),
            has_keys: mix.has_keys(),
            has_state: mix.has_state(),
            in_story_files: verbs.is_some(),
            in_maelstrom: crate::maelstrom::has_workload(checker),
        }
    };
    WORKLOADS.iter().map(describe).collect()
}
