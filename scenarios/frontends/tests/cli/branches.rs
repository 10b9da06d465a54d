//! Tests that a run which is resumed from a snapshot equals the same seed run from time 0.
#![expect(clippy::disallowed_methods, reason = "tests wait for real processes")]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};
use stormglass::internal::Recipe;
use stormglass::sim::process::Program;

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command};

pub(crate) const TESTS: &[Test] = &[
    ("branches::no_branch_sees_the_memory_of_another", no_branch_sees_the_memory_of_another),
    ("branches::branches_have_their_own_stalls", branches_have_their_own_stalls),
    ("branches::a_block_of_seeds_has_one_start", a_block_of_seeds_has_one_start),
    ("branches::a_short_campaign_has_several_starts", a_short_campaign_has_several_starts),
    ("branches::overrides_branch_from_the_latest_snapshot", overrides_branch_from_the_latest_snapshot),
    ("branches::a_killed_snapshot_changes_no_outcome", a_killed_snapshot_changes_no_outcome),
    ("branches::no_snapshot_outlives_its_worker", no_snapshot_outlives_its_worker),
    ("branches::most_seeds_prolong_naps_while_a_node_is_idle", most_seeds_prolong_naps_while_a_node_is_idle),
    ("branches::a_throttled_node_is_named", a_throttled_node_is_named),
];

const STORY: &str = "seeds_per_start = 32\n[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = 'ready'\n\
                     [[client]]\nname = 'c'\nrun = ['sleep', '1']\n[faults]\nkinds = ['pauses']\nstorm = '1s'\nafter = '0s'\n";
const DICE: &str = "while :; do echo ready $(od -An -N4 -tu4 /dev/urandom); sleep 0.5; done";

/// A worker process, to which the test is the campaign.
struct Worker {
    child: Child,
    answers: BufReader<ChildStdout>,
    /// The children that it had before its first run.
    helpers: Vec<String>,
}

struct Ran {
    outcome: Value,
    /// The seconds that a snapshot has saved.
    saved: f64,
}

impl Worker {
    fn start(folder: &Path) -> Worker {
        let mut command = command(folder, "worker");
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut answers = BufReader::new(child.stdout.take().unwrap());
        assert!((&mut answers).lines().any(|line| line.unwrap().ends_with("ready")));
        let mut worker = Worker { child, answers, helpers: Vec::new() };
        worker.helpers = worker.children();
        worker
    }

    /// Runs the story with these `fields` of its recipe. The key `decisions` names the file for them.
    fn run(&mut self, mut fields: Value, may_branch: bool) -> Ran {
        let mut request = Recipe::of_seed("s.toml", 0, None).request().branching(may_branch);
        let fields = fields.as_object_mut().unwrap();
        request.outputs.decisions = fields.remove("decisions").map(|file| file.as_str().unwrap().into());
        let mut request = json!(request);
        request["recipe"].as_object_mut().unwrap().append(fields);
        writeln!(self.child.stdin.as_ref().unwrap(), "{request}").unwrap();
        let mut saved = 0.0;
        loop {
            let line = (&mut self.answers).lines().next().unwrap().unwrap();
            match line.find(['[', '{']).map(|at| serde_json::from_str(&line[at..]).unwrap()) {
                Some(Value::Array(mut answer)) => return Ran { outcome: answer.remove(1), saved },
                Some(costs) => saved = costs["saved"].as_f64().unwrap(),
                None => {}
            }
        }
    }

    /// Runs a unit as a branch and alone, and expects the same.
    fn compare(&mut self, unit: Value) -> Ran {
        let branch = self.run(unit.clone(), true);
        assert_eq!(branch.outcome["verdict"], "holds", "{}", branch.outcome);
        assert_eq!(branch.outcome, self.run(unit, false).outcome);
        branch
    }

    /// Returns the pids of its children, also of those that have ended, but not that of its fork server.
    fn children(&self) -> Vec<String> {
        let pids =
            fs::read_dir("/proc").unwrap().flatten().filter_map(|it| it.file_name().into_string().ok());
        let pids = pids.filter(|pid| !self.helpers.contains(pid));
        pids.filter(|pid| status(pid).contains(&format!("PPid:\t{}\n", self.child.id()))).collect()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        _ = self.child.kill().and(self.child.wait());
    }
}

fn status(pid: &str) -> String {
    fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default()
}

fn python_story(script: &str) -> Option<tempfile::TempDir> {
    Program::new("/usr/bin/python3").find().inspect_err(|why| println!("SKIPPED: {why}")).ok()?;
    story(&STORY.replace("'sh'", "'/usr/bin/python3'"), script)
}

fn no_branch_sees_the_memory_of_another() {
    let Some(folder) = python_story(include_str!("memories.py")) else { return };
    let mut worker = Worker::start(folder.path());
    for (seed, schedule) in ["random", "pos", "pctcp3", "random"].into_iter().enumerate() {
        let ran = worker.compare(json!({"seed": seed, "schedule": schedule}));
        assert_eq!(ran.saved > 0.0, seed > 0);
    }
}

fn branches_have_their_own_stalls() {
    let script = "import _thread, time
def work():
    while True: sorted(map(str, range(20))), time.sleep(0.05)
_thread.start_new_thread(work, ())
time.sleep(0.1)
print('ready', flush=True)
work()";
    let Some(folder) = python_story(script) else { return };
    let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
    fs::write(folder.path().join("s.toml"), read("s.toml").replace("ready =", "processors = 2\nready ="))
        .unwrap();
    let mut worker = Worker::start(folder.path());
    let [one, other] = [0, 1].map(|seed| {
        let branch = worker.run(json!({"seed": seed}), true);
        assert_eq!(branch.saved > 0.0, seed > 0);
        assert_eq!(branch.outcome, worker.run(json!({"seed": seed, "decisions": "all"}), false).outcome);
        let is_breakpoint = |text: &&str| text.starts_with("switches/") && text.contains('@');
        BTreeSet::from_iter(read("all").split('"').filter(is_breakpoint).map(str::to_owned))
    });
    assert!(
        !one.is_disjoint(&other) && !one.is_subset(&other) && !other.is_subset(&one),
        "{one:?} {other:?}"
    );
}

fn a_short_campaign_has_several_starts() {
    let Some(folder) = story(&STORY.replace("seeds_per_start = 32", ""), DICE) else { return };
    call(folder.path(), "fuzz s.toml --from 0 --seeds 11 --jobs 1 -v")
        .stdout("from 8 boot snapshots")
        .stderr("in 3 of the runs");
}

fn a_block_of_seeds_has_one_start() {
    let Some(folder) = story(&STORY.replace("= 32", "= 3"), DICE) else { return };
    let numbers = |seed: u64| {
        let ran = call(folder.path(), &format!("run s.toml --seed {seed} --logs"));
        Vec::from_iter(
            (ran.out + &ran.err).lines().filter_map(|line| Some(line.split_once("ready ")?.1.to_owned())),
        )
    };
    let [earlier, first, last] = [2, 3, 5].map(numbers);
    assert!(
        earlier[0] != first[0] && first[0] == last[0] && first.get(1) != last.get(1),
        "{first:?} {last:?}"
    );
    call(folder.path(), "fuzz s.toml --from 0 --seeds 6 --jobs 1 -v")
        .stderr("in 4 of the runs")
        .stderr("db (od)");
}

fn overrides_branch_from_the_latest_snapshot() {
    let Some(folder) = story(&STORY.replace("'1'", "'40'"), DICE) else { return };
    let mut worker = Worker::start(folder.path());
    worker.run(json!({"seed": 1, "decisions": "all"}), false);
    let all = fs::read_to_string(folder.path().join("all")).unwrap().lines().count();
    let mut redraw = |after: usize, salt: u64| {
        worker.compare(json!({"seed": 1, "overrides": {"redraws": [{"after": after, "salt": salt}]}}))
    };
    let runs = [redraw(all - 50, 0), redraw(all - 50, 1), redraw(all / 2, 0), redraw(0, 0)];
    let [first, late, from_ready, from_zero] = runs.each_ref().map(|ran| ran.saved);
    assert!(first + from_zero == 0.0 && 0.0 < from_ready && from_ready < late, "{from_ready} {late}");
    assert_eq!(BTreeSet::from(runs.map(|ran| ran.outcome["digest"].to_string())).len(), 4);
}

fn a_killed_snapshot_changes_no_outcome() {
    let Some(folder) = story(STORY, DICE) else { return };
    let mut worker = Worker::start(folder.path());
    worker.run(json!({"seed": 0}), true);
    let kill = format!("kill -9 {}", worker.children()[0]);
    assert!(std::process::Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    assert!(worker.compare(json!({"seed": 1})).saved == 0.0);
}

fn no_snapshot_outlives_its_worker() {
    let Some(folder) = story(STORY, DICE) else { return };
    let mut worker = Worker::start(folder.path());
    let [first, second] = [0, 1].map(|seed| {
        worker.run(json!({"seed": seed}), true);
        worker.children()
    });
    assert!(!first.is_empty() && first == second, "a branch has left processes: {first:?} {second:?}");
    drop(worker);
    let is_gone = |pid: &String| status(pid).is_empty() || status(pid).contains("(zombie)");
    assert!((0..1000).any(|_| {
        thread::sleep(Duration::from_millis(10));
        first.iter().all(is_gone)
    }));
}

fn most_seeds_prolong_naps_while_a_node_is_idle() {
    let script = "import ctypes, os, _thread, time
libc = ctypes.CDLL(None)
def millis(*call):
    began = time.monotonic()
    libc.syscall(*call)
    return round((time.monotonic() - began) * 1000)
nap = lambda nanos=20000: millis(35, (ctypes.c_long * 2)(0, nanos), None)
poll = lambda timeout: millis(281, libc.epoll_create(1), bytes(16), 1, timeout, None)
_thread.start_new_thread(time.sleep, (99,))
print('ready', flush=True)
time.sleep(0.05)
idle = poll(9), nap(), nap(3000), poll(1), poll(9)
_thread.start_new_thread(lambda: (time.sleep(0.001), os.read(os.pipe()[0], 1)), ())
print('naps', *idle, nap(), nap(), flush=True)
time.sleep(99)";
    let Some(folder) = python_story(script) else { return };
    let mut runs = (0..60).map(|seed| call(folder.path(), &format!("run s.toml --seed {seed} --logs")));
    for naps in ["naps 9 10 0 2 13 1 0", "naps 9 0 0 1 9 0 0"] {
        assert!(runs.any(|ran| (ran.out + &ran.err).contains(naps)), "{naps}");
    }
    set_timing(folder.path(), "workarounds = ['jvm', 'python']");
    for seed in 0..3 {
        let ran = call(folder.path(), &format!("run s.toml --seed {seed} --logs"));
        assert!(!(ran.out + &ran.err).contains("naps 9 10"));
    }
}

fn set_timing(folder: &Path, keys: &str) {
    let story = STORY.replace("'sh'", "'/usr/bin/python3'");
    fs::write(folder.join("s.toml"), format!("{story}[timing]\n{keys}\n")).unwrap();
}

fn a_throttled_node_is_named() {
    let script = "import select, time
began = time.monotonic()
for _ in range(1000): select.select([], [], [], 0)
assert time.monotonic() - began < 0.5
print('ready', flush=True)
time.sleep(99)";
    let Some(folder) = python_story(script) else { return };
    let report = |keys| {
        set_timing(folder.path(), keys);
        let ran = call(folder.path(), "run s.toml --seed 1");
        ran.out + &ran.err
    };
    let on = report("");
    assert!(on.contains("AssertionError") && on.contains("slowed db because it was busy"), "{on}");
    let off = report("throttle = false\nworkarounds = false");
    assert!(
        !off.contains("AssertionError") && !off.contains("slowed db") && off.contains("faults:"),
        "{off}"
    );
    let wrong = report("workarounds = ['ruby']");
    assert!(wrong.contains("s.toml:14") && wrong.contains("\"jvm\""), "{wrong}");
}
