//! Seeds that end or block their process: each is one finding, and no other seed is lost.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::Test;
use crate::campaigns::result;
use crate::rough::FATAL;
use crate::shell::{alone, call, command};

pub(crate) const TESTS: &[Test] = &[
    ("an_abort_is_the_result_of_its_seed", || dies("aborts", "abort", "ABORT", 1)),
    ("an_exit_is_the_result_of_its_seed", || dies("exits", "exit", "EXIT", 1)),
    ("a_hang_is_the_result_of_its_seed", || dies("hangs", "hang", "HANG", 2)),
    ("a_slow_run_says_how_far_it_came", crawls),
    ("an_endless_wait_is_the_result_of_its_seed", waits),
    ("a_run_that_waits_for_a_processor_does_not_hang", starves),
    ("a_stopped_worker_does_not_hang", worker_stopped),
    ("a_stack_overflow_is_the_result_of_its_seed", || {
        dies("overflows", "stack overflow", "STACK OVERFLOW", 1)
    }),
    ("a_run_that_is_killed_twice_is_reported", || dies("killed", "killed", "KILLED", 1)),
    ("a_worker_killed_from_outside_loses_no_run", workers_killed),
    ("all_of_them_at_once_lose_no_run", all_at_once),
    ("output_of_the_code_under_test_is_shown_and_not_mistaken_for_an_answer", output),
    ("a_run_that_closes_stderr_continues", closed_stderr),
    ("thread_locals_do_not_survive_a_seed", seeds_share_nothing),
];

/// With any number of workers, only the fatal seed fails, and all others have a result.
fn dies(story: &str, oracle: &str, headline: &str, code: i32) {
    for jobs in [1, 3] {
        let folder = tempfile::tempdir().unwrap();
        let line =
            format!("fuzz rough/{story} --from 0 --seeds 20 --jobs {jobs} --cpu-limit 2s --json r.json");
        call(folder.path(), &line)
            .code(code)
            .stdout(&format!("rough/{story}, seed {FATAL}:"))
            .stdout(headline)
            .stdout(&format!("  replay:  rough replay rough/{story}:{FATAL}\n"));
        let report = read(folder.path().join("r.json"));
        let tally = &report["stories"][0];
        assert_eq!((tally["runs"].as_u64(), tally["holds"].as_u64()), (Some(20), Some(19)), "{tally}");
        let name = format!("rough.{story}-{FATAL}.json");
        let found: Vec<_> = std::fs::read_dir(folder.path().join("findings")).unwrap().collect();
        assert_eq!(found.len(), 1);
        let finding = read(folder.path().join("findings").join(&name));
        assert_eq!(finding["expected"]["fall"]["oracle"], oracle);
        call(folder.path(), &format!("replay findings/{name} --timeout 2s")).code(code).stdout(headline);
    }
}

fn crawls() {
    alone("run rough/crawls --seed 1 --timeout 3s")
        .code(2)
        .stdout("OUT OF TIME after")
        .stdout("3s of CPU time took the run to")
        .stdout("raise the limit with --cpu-limit");
}

/// A blocked run uses no CPU time, so the wall-clock limit (ten times `--timeout`) must end it.
fn waits() {
    alone("fuzz rough/waits --from 0 --seeds 20 --jobs 2 --timeout 200ms")
        .code(2)
        .stdout(&format!("rough/waits, seed {FATAL}:"))
        .stdout("HANG\n  the run had not ended after 2 s of real time: it is slow (raise the limit with --cpu-limit), or a task waits for something outside the run; killed");
}

fn starves() {
    alone("fuzz rough/starves --from 0 --seeds 20 --jobs 2 --timeout 200ms").code(0).stdout(": ok. 20 runs");
}

/// Stops the worker, as an overloaded host would, for longer than its run may take in real time.
fn worker_stopped() {
    use rustix::process::{Pid, Signal, kill_process};
    let folder = tempfile::tempdir().unwrap();
    let mut line = command(folder.path(), "fuzz rough/lingers --from 0 --seeds 100 --jobs 1 --timeout 200ms");
    let campaign = line.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A worker starts its threads once it is ready.
    let is_ready =
        |pid: &i32| std::fs::read_dir(format!("/proc/{pid}/task")).is_ok_and(|all| all.count() >= 3);
    let worker = std::iter::repeat_with(|| children(campaign.id())).find_map(|pids| {
        assert!(
            children(std::process::id()).contains(&campaign.id().cast_signed()),
            "the campaign has ended"
        );
        Pid::from_raw(pids.into_iter().find(is_ready)?)
    });
    kill_process(worker.unwrap(), Signal::STOP).unwrap();
    std::thread::park_timeout(Duration::from_secs(3));
    kill_process(worker.unwrap(), Signal::CONT).unwrap();
    let ended = campaign.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(0), "{}", String::from_utf8_lossy(&ended.stdout));
}

/// Kills workers with `kill -9`. The result must equal that of an undisturbed campaign.
fn workers_killed() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/lingers rough/panics --from 0 --seeds 150 --jobs 2";
    call(folder.path(), &format!("{line} --findings whole --json whole.json")).code(1);
    let campaign = command(folder.path(), &format!("{line} --json r.json"))
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut killed = 0;
    for pause in [120, 70, 110, 50, 90, 130] {
        std::thread::park_timeout(Duration::from_millis(pause));
        // If there is one worker, it repeats a lost run: to kill it as well would be a finding.
        let both = (0..200).map(|_| children(campaign.id())).find(|pids| {
            std::thread::park_timeout(Duration::from_millis(5));
            pids.len() == 2
        });
        let Some(pid) = both.and_then(|pids| rustix::process::Pid::from_raw(pids[killed % 2])) else {
            break;
        };
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
        killed += 1;
    }
    let ended = campaign.wait_with_output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert!(killed > 2, "the campaign ended before three workers were killed");
    assert!(said.contains("a worker process was killed from outside (signal: 9 (SIGKILL))"), "{said}");
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert_eq!(result(folder.path(), "r.json"), result(folder.path(), "whole.json"));
    let found = |path: &str| std::fs::read_dir(folder.path().join(path)).unwrap().count();
    assert_eq!((found("findings"), found("whole")), (1, 1), "only the run that panics");
}

/// Returns the running child processes of a process.
fn children(parent: u32) -> Vec<i32> {
    let processes = std::fs::read_dir(Path::new("/proc")).unwrap();
    let numbers = processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    let is_child = |pid: &i32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // `PID (NAME) STATE PARENT …`, where a name may hold anything.
        let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        fields.next().is_some_and(|state| state != "Z") && fields.next() == Some(&parent.to_string())
    };
    numbers.filter(is_child).collect()
}

fn all_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let stories = "rough/aborts rough/exits rough/hangs rough/overflows rough/panics rough/holds";
    call(folder.path(), &format!("fuzz {stories} --from 0 --seeds 20 --jobs 2 --timeout 2s --json r.json"))
        .code(1);
    let report = read(folder.path().join("r.json"));
    for tally in report["stories"].as_array().unwrap() {
        let holds = if tally["story"] == "rough/holds" { 20 } else { 19 };
        assert_eq!((tally["runs"].as_u64(), tally["holds"].as_u64()), (Some(20), Some(holds)), "{tally}");
        for failure in tally["failures"].as_object().unwrap().values() {
            assert_eq!(failure["seeds"], serde_json::json!([FATAL]), "{tally}");
        }
    }
    assert_eq!(std::fs::read_dir(folder.path().join("findings")).unwrap().count(), 5);
}

fn output() {
    let many = alone("fuzz rough/chatters --from 0 --seeds 10").code(0).stdout(": ok. 10 runs");
    assert!(!many.err.contains("a line"), "{}", many.err);
    // `run` shows it on stderr, so that stdout is still valid JSON.
    let one = alone("run rough/chatters --seed 1 --json").code(0);
    assert_eq!(serde_json::from_str::<Value>(&one.out).unwrap()["verdict"], "holds");
    let mut shown: Vec<&str> = one.err.lines().collect();
    shown.sort_unstable();
    assert_eq!(shown, ["a line on stderr", "half a line, "]);
}

fn closed_stderr() {
    alone("fuzz rough/mute --from 0 --seeds 100 --jobs 1").code(0).stdout(": ok. 100 runs");
    alone("fuzz rough/mixes --from 0 --seeds 20 --jobs 1")
        .code(1)
        .stdout(": FAILED. 20 runs")
        .stdout("PANIC");
    assert_eq!(alone("run rough/mixes --seed 1").code(0).err, "a line\n");
}

fn seeds_share_nothing() {
    alone("fuzz rough/leaks --from 0 --seeds 10 --jobs 1").code(0).stdout(": ok. 10 runs");
    alone("fuzz rough/writes --from 0 --seeds 3 --jobs 1").code(0).stdout(": ok. 3 runs");
}

fn read(path: std::path::PathBuf) -> Value {
    serde_json::from_str(
        &std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())),
    )
    .unwrap()
}
