//! Tests of the protocol: the scripts, each of which also catches the planted bugs that it names, and random
//! inputs.

mod cluster;
mod commands;
mod parse;
mod random_inputs;
mod trace;

use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::Duration;

use commands::Script;
use stormglass_base::bugs::Known;

use crate::bugs::{Bug, Bugs};
use crate::message::{Configuration, ServerId};
use crate::protocol::Config;

/// Bugs outside the protocol: in the storage, the event loop, the applier and the service. Stories catch
/// them.
const OUTSIDE: [Bug; 15] = [
    Bug::VoteNotSynced,
    Bug::TermNotPersisted,
    Bug::AcksBeforeQuorum,
    Bug::RepliesBeforeFsync,
    Bug::IgnoresFsyncError,
    Bug::ReadsBeforeApplied,
    Bug::SnapshotWithoutSessions,
    Bug::CompactsBeforeDurable,
    Bug::SnapshotOneShort,
    Bug::TrustsTornTail,
    Bug::TrustsPageCache,
    Bug::ForgetsDirectory,
    Bug::AnswersByIndex,
    Bug::ForgetsWaiters,
    Bug::WaitsForTheMachine,
];

/// Returns small limits, so that a few commands reach them.
fn config(id: ServerId, bugs: Bugs) -> Config {
    let ms = Duration::from_millis;
    Config {
        id,
        election: ms(150)..=ms(300),
        heartbeat: ms(40),
        pre_vote: true,
        check_quorum: true,
        noop: true,
        drift_ppm: 1000,
        batch_entries: 4,
        batch_bytes: 64,
        pipeline: 3,
        uncommitted: 64,
        chunk: 16,
        bugs,
        observed: true,
    }
}

fn voters(ids: impl IntoIterator<Item = ServerId>) -> Configuration {
    Configuration { voters: ids.into_iter().collect(), ..Configuration::default() }
}

/// Pseudo-random numbers: splitmix64.
#[derive(Debug, Clone)]
struct Random(u64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        let z = stormglass_sim::chance::split_mix(&mut self.0);
        if n == 0 { z } else { z % n }
    }
}

fn scripts() -> Vec<PathBuf> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/protocol/scripts");
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn scripts_print_what_they_record() {
    for path in scripts() {
        goldenscript::run(&mut Script::new(Bugs::NONE), &path).unwrap();
    }
}

/// A script names the planted bugs that it catches: with one of them, its output differs.
#[test]
fn scripts_catch_the_planted_bugs_that_they_name() {
    let mut caught: BTreeSet<Bug> = OUTSIDE.into();
    for path in scripts() {
        let text = fs::read_to_string(&path).unwrap();
        let names = text
            .lines()
            .filter_map(|line| line.strip_prefix("# Catches: "))
            .flat_map(|names| names.split(", "));
        for name in names {
            let bug: Bug = name.parse().unwrap();
            let run = || goldenscript::generate(&mut Script::new(Bugs::only(bug)), &text);
            let output = catch_unwind(AssertUnwindSafe(run));
            let is_same = matches!(output, Ok(Ok(output)) if output == text);
            assert!(!is_same, "{} does not catch {bug}", path.display());
            caught.insert(bug);
        }
    }
    // These need a server that has lost data, which no script has.
    caught.extend([Bug::ReturnsWithoutState, Bug::TrustsShortLog, Bug::IgnoresForgottenEntries]);
    let is_missed = |bug: &&Bug| !bug.is_harmless() && !caught.contains(bug);
    let missed: Vec<&Bug> = Bug::ALL.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "no script catches {missed:?}");
}
