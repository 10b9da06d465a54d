//! Tests that a run in a fork does not depend on the runs before it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::hint::black_box;
use std::io::{BufRead, BufReader, Write};
use std::ops::RangeInclusive;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde_json::{Value, json};
use stormglass::sim::{guard, time};
use stormglass::{Stage, story};

/// Returns a time that depends on all that an earlier run could leave behind, and leaves more.
fn fingerprint(seed: u64) -> Duration {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let blocks =
        [1, 100, 5000 + seed as usize % 5000, 200_000].map(|size| black_box(vec![0_u8; size]).leak());
    let addresses = blocks.map(|block| {
        assert_eq!(std::mem::replace(&mut block[block.len() / 2], 1), 0);
        block.as_ptr().addr()
    });
    let inputs =
        (CALLS.fetch_add(1, Relaxed), std::thread::current().id(), addresses, (&raw const seed).addr());
    Duration::from_nanos(RandomState::new().hash_one(inputs) % 1_000_000)
}

#[story(seeds = 1)]
async fn native(stage: Stage) {
    time::sleep(fingerprint(stage.seed().0)).await;
    stage.check_at_end(|| {
        println!("fork {}", std::process::id());
        None
    });
}

#[story(seeds = 1)]
#[expect(clippy::disallowed_methods, reason = "the sleep of a process is simulated")]
async fn linked(stage: Stage) {
    let seed = stage.seed().0;
    stage.world().process("node", move || std::thread::sleep(fingerprint(seed)));
    time::sleep(Duration::from_millis(2) + fingerprint(seed)).await;
}

/// Fails in any fork that has run before, since the working directory is not restored.
#[story(seeds = 1)]
async fn leaves_its_folder(stage: Stage) {
    stage.check_at_end(|| {
        println!("fork {}", std::process::id());
        assert!(std::env::current_dir().unwrap().parent().is_some());
        std::env::set_current_dir("/").unwrap();
        None
    });
}

#[derive(Default)]
struct Runs {
    digests: Vec<String>,
    /// The pids that the runs have printed.
    forks: Vec<String>,
}

/// Has one worker run these seeds, which must pass. Returns `None` if the host cannot fix addresses.
fn in_one_worker(story: &str, seeds: RangeInclusive<u64>) -> Option<Runs> {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["stormglass", "worker"]).current_dir(folder.path());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut worker = guard::with_fixed_addresses(|| command.spawn())?.unwrap();
    let mut lines = BufReader::new(worker.stdout.take().unwrap()).lines();
    let mut runs = Runs::default();
    for seed in seeds {
        let unit = json!({"story": format!("story/forks/{story}"), "seed": seed});
        writeln!(worker.stdin.as_ref().unwrap(), "{unit}").unwrap();
        let answer: Value = loop {
            let line = lines.next().unwrap().unwrap();
            runs.forks.extend(line.strip_prefix("fork ").map(str::to_owned));
            if let Some(start) = line.find('[') {
                break serde_json::from_str(&line[start..]).unwrap();
            }
        };
        assert_eq!(answer[1]["verdict"], "holds", "{answer}");
        runs.digests.push(answer[1]["digest"].as_str().unwrap().to_owned());
    }
    assert!(worker.wait().unwrap().success());
    Some(runs)
}

#[test]
fn a_seed_has_the_same_digest_alone_and_as_the_thousandth() {
    for story in ["native", "linked"] {
        let Some(all) = in_one_worker(story, 1..=1000) else { return };
        assert!(BTreeSet::from_iter(&all.digests).len() > 900, "the digests show the fingerprints");
        for seed in [2, 5, 6, 999, 1000] {
            let alone = in_one_worker(story, seed..=seed).unwrap();
            assert_eq!(alone.digests[0], all.digests[seed as usize - 1], "{story}:{seed}");
        }
    }
}

#[test]
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn trials_that_pass_share_a_fork() {
    let Some(runs) = in_one_worker("native", 1..=40) else { return };
    assert_eq!(runs.forks.len(), 40);
    assert!(BTreeSet::from_iter(&runs.forks).len() < 40, "{:?}", runs.forks);
}

#[test]
fn a_failure_in_a_reused_fork_counts_only_if_a_new_fork_has_it() {
    let Some(runs) = in_one_worker("leaves_its_folder", 1..=12) else { return };
    assert_eq!(runs.forks.len(), 12, "the output of each seed appears once");
    assert_eq!(BTreeSet::from_iter(&runs.forks).len(), 12);
}
