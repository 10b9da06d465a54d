//! The sabotage matrix checks that a broken store never passes, and that a correct one does. Each
//! cell combines a test setup (a front end and a workload) with a sabotage (a deliberate bug), and
//! has its expected verdict.
//!
//! By default, only a sample of the cells runs. Set `STORMGLASS_SABOTAGE` to `all` to run every
//! cell, or to any other text to run the cells whose names contain it.

mod evidence;
mod expected;
mod pairs;
mod partial;
mod setups;

use std::env;

use stormglass::weather::Kind;

use self::expected::expected_code;
use self::setups::{Bench, Setup};
use crate::Test;

pub(crate) const TESTS: &[Test] = &[
    ("sabotage::no_broken_store_passes", no_broken_store_passes),
    ("sabotage::a_known_sabotage_hides_no_other", pairs::a_known_sabotage_hides_no_other),
    ("sabotage::no_partial_outage_passes", partial::no_partial_outage_passes),
    (
        "sabotage::maelstrom_rejects_partial_outages_unless_they_are_allowed",
        partial::maelstrom_rejects_partial_outages_unless_they_are_allowed,
    ),
    ("sabotage::worse_never_passes", evidence::worse_never_passes),
    (
        "sabotage::a_store_that_a_disk_error_breaks_never_passes_silently",
        evidence::a_store_that_a_disk_error_breaks_never_passes_silently,
    ),
    (
        "sabotage::an_unrelated_known_failure_changes_no_other_result",
        evidence::an_unrelated_known_failure_changes_no_other_result,
    ),
    ("sabotage::the_operator_looks_before_acting", evidence::the_operator_looks_before_acting),
    ("sabotage::disk_errors_reach_recoveries", evidence::disk_errors_reach_recoveries),
    ("sabotage::a_slow_second_leader_is_found", evidence::a_slow_second_leader_is_found),
    ("sabotage::look_alikes_of_outages_pass", partial::look_alikes_of_outages_pass),
    ("sabotage::an_idle_server_must_be_declared", partial::an_idle_server_must_be_declared),
    ("sabotage::a_state_must_be_that_of_its_own_server", partial::a_state_must_be_that_of_its_own_server),
    ("sabotage::the_correct_store_passes_in_every_setup", the_correct_store_passes_in_every_setup),
    ("sabotage::the_correct_store_passes_under_every_fault", the_correct_store_passes_under_every_fault),
];

/// What a test must observe to notice a sabotage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Symptom {
    /// The server is down.
    Outage,
    /// The server fails, but is up again when clients need it.
    Exit,
    /// The server fails when it gets SIGTERM.
    Shutdown,
    /// Requests get no answer.
    Silence,
    /// Reads or writes are refused.
    Refusal,
    /// Acknowledged writes are lost or changed.
    Loss,
    /// A write affects other keys.
    MixedKeys,
    /// One of several nodes answers with old data.
    Staleness,
}

/// A deliberate bug in `store.c`, selected by name through the `SABOTAGE` environment variable.
#[derive(Clone, Copy)]
struct Sabotage {
    name: &'static str,
    symptom: Symptom,
    /// Whether the test restarts the server when it exits, which could hide the sabotage.
    is_supervised: bool,
}

const fn plain(name: &'static str, symptom: Symptom) -> Sabotage {
    Sabotage { name, symptom, is_supervised: false }
}

const fn supervised(name: &'static str, symptom: Symptom) -> Sabotage {
    Sabotage { name, symptom, is_supervised: true }
}

const SABOTAGES: &[Sabotage] = &[
    supervised("never-starts", Symptom::Outage),
    plain("exits-at-once", Symptom::Outage),
    plain("exits-quietly", Symptom::Outage),
    plain("exits-after-restart", Symptom::Outage),
    supervised("crash-loops", Symptom::Outage),
    plain("hangs-after-restart", Symptom::Outage),
    supervised("crash-loops-slowly", Symptom::Exit),
    supervised("segfaults-once", Symptom::Exit),
    plain("panics-at-shutdown", Symptom::Shutdown),
    plain("unreachable", Symptom::Silence),
    plain("never-answers", Symptom::Silence),
    plain("silent-after-restart", Symptom::Silence),
    plain("refuses-writes", Symptom::Refusal),
    plain("refuses-reads", Symptom::Refusal),
    plain("read-only-after-restart", Symptom::Refusal),
    plain("forgets-all", Symptom::Loss),
    plain("forgets-old", Symptom::Loss),
    plain("forgets-recent", Symptom::Loss),
    plain("drops-writes", Symptom::Loss),
    plain("corrupts-values", Symptom::Loss),
    plain("ignores-keys", Symptom::MixedKeys),
    plain("stale-replica", Symptom::Staleness),
];

/// The maximum number of seeds to try for each sabotage. Some sabotages are only detected if the
/// operations occur in a particular order.
const SEEDS: u64 = 5;

/// Returns whether to run this cell of the matrix. Unless `STORMGLASS_SABOTAGE` selects cells by
/// name, one in every `stride` cells runs.
fn is_selected(name: &str, index: usize, stride: usize) -> bool {
    match env::var("STORMGLASS_SABOTAGE") {
        Ok(filter) => filter == "all" || name.contains(&filter),
        Err(_) => index.is_multiple_of(stride),
    }
}

fn no_broken_store_passes() {
    let Some(bench) = Bench::new() else { return };
    let (mut cells, mut wrong) = (0, Vec::new());
    for (row, setup) in Setup::all().iter().enumerate() {
        for (column, sabotage) in SABOTAGES.iter().filter(|it| setup.can_observe(it)).enumerate() {
            let name = format!("{setup}: {}", sabotage.name);
            if !is_selected(&name, row + column, if setup.is_generated() { 23 } else { 3 }) {
                continue;
            }
            cells += 1;
            let expected = expected_code(setup, sabotage);
            let mut runs = (1..=SEEDS).map(|seed| bench.run(setup, Some(sabotage), seed));
            match runs.find(|ran| ran.code != Some(0)) {
                Some(ran) if ran.code == Some(expected) => {}
                Some(ran) => wrong.push(format!(
                    "{name} exits with {:?}, not {expected}:\n{}{}",
                    ran.code, ran.out, ran.err
                )),
                None => wrong.push(format!("{name} passes")),
            }
        }
    }
    println!("{cells} cells of the sabotage matrix ran");
    assert!(cells > 0 && wrong.is_empty(), "{}", wrong.join("\n"));
}

fn the_correct_store_passes_in_every_setup() {
    let Some(bench) = Bench::new() else { return };
    let mut wrong = Vec::new();
    for (row, setup) in Setup::all().iter().enumerate() {
        if is_selected(&setup.to_string(), row, if setup.is_generated() { 5 } else { 1 }) {
            let ran = bench.run(setup, None, 1);
            wrong.extend((ran.code != Some(0)).then(|| format!("{setup}:\n{}{}", ran.out, ran.err)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn the_correct_store_passes_under_every_fault() {
    let Some(bench) = Bench::new() else { return };
    let mut wrong = Vec::new();
    for (index, kind) in fault_kinds().iter().enumerate() {
        if is_selected(kind, index, 3) {
            let ran = bench.fuzz_correct_store(kind);
            wrong.extend((ran.code != Some(0)).then(|| format!("{kind}:\n{}{}", ran.out, ran.err)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the names of all fault kinds, taken from serde's error message for an unknown variant.
fn fault_kinds() -> Vec<String> {
    let error = serde_json::from_str::<Kind>("\"?\"").unwrap_err().to_string();
    let kinds = Vec::from_iter(error.split('`').skip(3).step_by(2).map(str::to_owned));
    assert!(kinds.len() >= 22, "{error}");
    kinds
}
