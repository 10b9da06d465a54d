//! Lists the workloads that Stormglass can generate and the front ends that support each, so that
//! tests can cover every combination.

use stormglass_checker::decide::Consistency;
use stormglass_harness::internal::workloads::generator::OpMix;

use crate::workloads::{Generated, WORKLOADS};

/// A description of a generated workload, for tests that must cover all of them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GeneratedWorkload {
    /// The key in `[check]` that selects this workload: `model` or `workload`.
    pub key: &'static str,
    /// The workload's name, as given in `[check]` or to Maelstrom's `--workload`.
    pub name: String,
    /// The values of `level` that the workload supports. Empty if its check has no levels.
    pub levels: Vec<String>,
    /// Whether the workload uses several keys.
    pub has_keys: bool,
    /// Whether the workload writes data that the final reads must return.
    pub has_state: bool,
    /// Whether the adapters of story files can run the workload.
    pub in_story_files: bool,
    /// Whether `stormglass maelstrom` can run the workload.
    pub in_maelstrom: bool,
}

/// Lists the generated workloads.
pub fn generated_workloads() -> Vec<GeneratedWorkload> {
    let describe = |&Generated { checker, mix, .. }: &Generated| {
        let mut levels = checker.levels();
        // Offer the levels with session guarantees only for `OpMix::Registers`, because checking them
        // needs registers in which each written value is unique.
        levels.retain(|level| {
            !matches!(level.consistency(), Some(Consistency::Sessions(_))) || mix == OpMix::Registers
        });
        GeneratedWorkload {
            key: checker.option(),
            name: checker.name(),
            levels: levels.into_iter().map(|level| level.name()).collect(),
            has_keys: mix.has_keys(),
            has_state: mix.has_state(),
            in_story_files: true,
            in_maelstrom: crate::maelstrom::has_workload(checker),
        }
    };
    WORKLOADS.iter().map(describe).collect()
}
