//! Pairs of sabotages: while one is a known failure, another with a different symptom must still
//! fail the campaign.

use super::Symptom::*;
use super::expected::expected_code;
use super::setups::{Bench, Clients, Nodes, Setup};
use super::{SABOTAGES, Sabotage, is_selected};
use crate::known::suggested_lines;

/// The sabotages that are accepted as known: one for each symptom that leaves a store to test.
const KNOWN: [&str; 5] =
    ["segfaults-once", "panics-at-shutdown", "read-only-after-restart", "forgets-all", "stale-replica"];

/// One setup for each way in which a history is checked.
fn has_pairs(setup: &Setup) -> bool {
    let Setup::Story { nodes: Nodes::Tables, clients: Clients::Adapters { workload, level } } = setup else {
        return false;
    };
    level.as_ref() == workload.levels.first()
        && [("model", "kv"), ("workload", "set")].contains(&(workload.key, &workload.name))
}

/// Returns whether `other` still has a symptom of its own in a store that also has `known`.
fn shows_next_to(other: &Sabotage, known: &Sabotage) -> bool {
    // With `restart`, a node may end in these ways.
    let is_tolerated = known.is_supervised && (other.symptom == Shutdown || other.name == "exits-quietly");
    other.symptom != known.symptom && !is_tolerated
}

/// Returns the campaign's exit code, which is that of `other` alone with one exception: the check
/// of a set counts a replica that lacks elements as a part of their loss.
fn expected_with(setup: &Setup, other: &Sabotage, known: &Sabotage) -> i32 {
    let is_set = setup.workload().is_some_and(|it| it.name == "set");
    if is_set && known.symptom == Loss && other.symptom == Staleness {
        0
    } else {
        expected_code(setup, other)
    }
}

pub(super) fn a_known_sabotage_hides_no_other() {
    const SEEDS: u64 = 2;
    let Some(bench) = Bench::new() else { return };
    let mut index = 0;
    let mut cells = 0;
    let mut wrong = Vec::new();
    for setup in Setup::all().iter().filter(|setup| has_pairs(setup)) {
        for known in SABOTAGES.iter().filter(|it| KNOWN.contains(&it.name)) {
            let mut lines = None;
            for other in SABOTAGES.iter().filter(|it| setup.can_observe(it) && shows_next_to(it, known)) {
                let name = format!("{setup}: {} with {} known", other.name, known.name);
                index += 1;
                if !is_selected(&name, index, 31) {
                    continue;
                }
                cells += 1;
                let lines = lines.get_or_insert_with(|| {
                    let lines = suggested_lines(&bench.fuzz(setup, &[known], "", SEEDS));
                    bench.fuzz(setup, &[known], &lines, SEEDS).code(0).stdout("only known failures");
                    lines
                });
                let ran = bench.fuzz(setup, &[known, other], lines, SEEDS);
                let expected = expected_with(setup, other, known);
                if ran.code != Some(expected) {
                    wrong.push(format!(
                        "{name} exits with {:?}, not {expected}:\n{}{}",
                        ran.code, ran.out, ran.err
                    ));
                }
            }
        }
    }
    println!("{cells} pairs of sabotages ran");
    assert!(index > 0 && wrong.is_empty(), "{}", wrong.join("\n"));
}
