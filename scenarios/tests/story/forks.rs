//! Tests that a run in a fork does not depend on the runs before it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::hint::black_box;
use std::io::{BufRead, BufReader, Write};
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde_json::{Value, json};
use stormglass::sim::{guard, time};
use stormglass::{Stage, Verdict, Violation, story};
use stormglass_harness::internal::Recipe;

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
    print_fork(&stage);
}

#[story(seeds = 1)]
#[expect(clippy::disallowed_methods, reason = "the sleep of a process is simulated")]
async fn linked(stage: Stage) {
    let seed = stage.seed().0;
    stage.world().process("node", move || std::thread::sleep(fingerprint(seed)));
    time::sleep(Duration::from_millis(2) + fingerprint(seed)).await;
}

/// Crashes and restarts a server with parallel tasks, large blocks and threads that end. Some seeds fail, and some need more
/// threads than are spare.
#[story(workers = 2)]
#[ignore = "part of other tests"]
#[expect(clippy::disallowed_methods, reason = "the threads, files and timers of a process are simulated")]
async fn crashing(stage: Stage) {
    let (world, seed) = (stage.world(), stage.seed().0);
    if seed == 0 {
        // No fork is reused for the three runs after one that has used the host.
        guard::suspend(|| ());
    }
    let node = world.process("node", move || async move {
        let block = black_box(vec![1_u8; 2 << 20]);
        let thread = std::thread::spawn(move || fingerprint(seed + block.leak().as_ptr().addr() as u64));
        tokio::time::sleep(thread.join().unwrap()).await;
        tokio::fs::write("file", seed.to_string()).await.unwrap();
        if seed % 50 == 20 {
            std::process::abort();
        }
        std::future::pending::<()>().await;
    });
    for restart in 0..if seed % 40 == 30 { 20 } else { seed % 4 } {
        time::sleep(20 * fingerprint(seed)).await;
        if restart % 2 == 0 {
            world.crash(node)
        } else {
            world.power_off(node)
        }
        world.restart(node);
    }
    time::sleep(Duration::from_millis(100) + fingerprint(seed)).await;
    assert!(seed % 25 != 10, "a failure of the story");
    stage.runs_indefinitely(node);
    print_fork(&stage);
}

/// Needs more threads than are spare, and more memory than the heap has in reserve.
#[story(seeds = 1, workers = 2)]
async fn restarts_often(stage: Stage) {
    let node = stage.world().process("node", || async {
        black_box(vec![1_u8; 500_000]).leak();
        std::future::pending::<()>().await;
    });
    for _ in 0..20 {
        time::sleep(fingerprint(stage.seed().0)).await;
        stage.world().crash(node);
        stage.world().restart(node);
    }
    stage.runs_indefinitely(node);
    print_fork(&stage);
}

#[story]
#[ignore = "part of other tests"]
async fn always_fails(stage: Stage) {
    time::sleep(fingerprint(stage.seed().0)).await;
    print_fork(&stage);
    stage.check_at_end(|| {
        Some((Verdict::Safety, Violation::new("claim", "this story passes", "it has failed")))
    });
}

/// Changes the host's state of its process, which no snapshot restores. It passes either way.
#[story(seeds = 1)]
async fn linked_with_own_folder(stage: Stage) {
    stage.world().process("node", || ());
    std::env::set_current_dir("/").unwrap();
    print_fork(&stage);
}

fn print_fork(stage: &Stage) {
    stage.check_at_end(|| {
        println!("fork {}", std::process::id());
        None
    });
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

/// From seed 10 on, this passes only in a reused fork, whose working directory an earlier run has changed to `/`.
#[story(seeds = 1, from = 1)]
async fn needs_a_used_folder(stage: Stage) {
    let seed = stage.seed().0;
    stage.check_at_end(move || {
        assert!(seed < 10 || std::env::current_dir().unwrap().parent().is_none());
        std::env::set_current_dir("/").unwrap();
        None
    });
}

/// Passes, but has other events each time.
#[story(seeds = 1)]
#[expect(clippy::disallowed_methods, reason = "the test is to depend on the host")]
async fn reads_the_real_clock(stage: Stage) {
    let now =
        guard::unguarded(|| std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap());
    time::sleep(Duration::from_nanos(now.subsec_nanos().into())).await;
    print_fork(&stage);
}

#[derive(Default)]
struct Runs {
    digests: Vec<String>,
    failures: usize,
    /// The pids that the runs have printed.
    forks: Vec<String>,
}

/// Has one worker run these seeds, which must pass. Returns `None` if the host cannot fix addresses.
fn in_one_worker(story: &str, seeds: RangeInclusive<u64>) -> Option<Runs> {
    let runs = with_failures(story, seeds)?;
    assert_eq!(runs.failures, 0, "{story}");
    Some(runs)
}

/// Does the same for seeds that may fail.
fn with_failures(story: &str, seeds: impl IntoIterator<Item = u64>) -> Option<Runs> {
    in_worker_of(&std::env::current_exe().unwrap(), story, seeds)
}

fn in_worker_of(program: &Path, story: &str, seeds: impl IntoIterator<Item = u64>) -> Option<Runs> {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.args(["stormglass", "worker"]).current_dir(folder.path());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut worker = guard::with_fixed_addresses(|| command.spawn())?.unwrap();
    let mut lines = BufReader::new(worker.stdout.take().unwrap()).lines();
    let mut runs = Runs::default();
    for seed in seeds {
        let request = Recipe::of_seed(&format!("story/forks/{story}"), seed, None).request();
        writeln!(worker.stdin.as_ref().unwrap(), "{}", json!(request)).unwrap();
        let answer: Value = loop {
            let line = lines.next().unwrap().unwrap();
            runs.forks.extend(line.strip_prefix("fork ").map(str::to_owned));
            if let Some(start) = line.find('[') {
                break serde_json::from_str(&line[start..]).unwrap();
            }
        };
        runs.failures += usize::from(answer[1]["verdict"] != "holds");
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
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn runs_with_crashes_and_failures_are_the_same_in_reused_forks() {
    let Some(reused) = with_failures("crashing", 1..=500) else { return };
    assert_eq!(reused.failures, 30);
    assert!(BTreeSet::from_iter(&reused.forks).len() < 300, "{:?}", reused.forks);
    let seeds: Vec<u64> = (1..=500).collect();
    let fresh = with_failures("crashing", seeds.chunks(3).flat_map(|three| [&[0], three].concat())).unwrap();
    // A new failure shifts the count of runs since seed 0, so a few forks are reused after all.
    assert!(BTreeSet::from_iter(&fresh.forks).len() > fresh.forks.len() * 9 / 10, "{:?}", fresh.forks);
    let digests = fresh.digests.chunks(4).flat_map(|four| &four[1..]);
    assert_eq!(digests.cloned().collect::<Vec<_>>(), reused.digests);
}

#[test]
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn runs_with_many_threads_or_with_one_failure_share_a_fork() {
    for (story, failures) in [("restarts_often", 0), ("always_fails", 12)] {
        let Some(runs) = with_failures(story, 1..=12) else { return };
        assert_eq!((runs.forks.len(), runs.failures), (12, failures), "{story}");
        assert!(BTreeSet::from_iter(&runs.forks).len() < 12, "{story}: {:?}", runs.forks);
        assert_eq!(with_failures(story, [12]).unwrap().digests[0], runs.digests[11], "{story}");
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "only x86-64 has points in plain builds")]
fn a_program_is_searched_for_points_once_and_again_when_it_has_changed() {
    // Other tests use the file of this program at the same time, so this one runs a copy.
    let folder = tempfile::tempdir().unwrap();
    let (program, file) = (folder.path().join("deps/story"), folder.path().join("deps/story.points"));
    std::fs::create_dir(folder.path().join("deps")).unwrap();
    let copy = || Command::new("cp").arg(std::env::current_exe().unwrap()).arg(&program).status().unwrap();
    let run = || {
        let runs = in_worker_of(&program, "linked", [1])?;
        Some((runs.digests, file.metadata().unwrap().modified().unwrap()))
    };
    assert!(copy().success());
    let Some(first) = run() else { return };
    assert_eq!(run().unwrap(), first);
    assert!(copy().success());
    let (digests, written) = run().unwrap();
    assert!(digests == first.0 && written > first.1);
}

#[test]
fn a_fork_is_not_reused_after_the_test_has_used_the_host() {
    let Some(runs) = in_one_worker("linked_with_own_folder", 1..=12) else { return };
    assert_eq!(BTreeSet::from_iter(&runs.forks).len(), 12);
}

#[test]
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn a_seed_that_fails_only_in_a_reused_fork_does_not_pass() {
    let Some(runs) = with_failures("leaves_its_folder", 1..=12) else { return };
    assert_eq!(runs.failures, 1, "no fork is reused after it");
    assert_eq!(runs.forks.len(), 12, "the output of each seed appears once");
    assert_eq!(BTreeSet::from_iter(&runs.forks).len(), 12);
}

#[test]
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn a_sample_of_the_passes_is_compared_with_a_new_fork() {
    let Some(runs) = with_failures("reads_the_real_clock", 1..=300) else { return };
    assert_eq!(runs.failures, 1);
}

#[test]
#[cfg_attr(not(all(target_env = "gnu", target_arch = "x86_64")), ignore = "reuse depends on the platform")]
fn no_fork_is_reused_after_a_seed_has_failed_only_in_a_new_one() {
    let Some(runs) = with_failures("needs_a_used_folder", 1..=60) else { return };
    // The twentieth pass in a reused fork is compared with a new one, and all seeds after it fail.
    assert!(runs.failures > 30, "{}", runs.failures);
}
