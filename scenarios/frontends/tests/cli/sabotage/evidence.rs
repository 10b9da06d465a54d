//! Properties of verdicts over a matrix of broken and correct stores: no rule against false alarms erases evidence.

use serde_json::Value;

use super::setups::Bench;
use crate::known::suggested_lines;
use crate::shell::{Finished, RemarkKind, has};

const CRASH: &str = "sequence = [{ at = '1s', kind = 'crashes', nodes = ['db'], for = '200ms' }]";
const FULL_DISK: &str = "sequence = [{ at = '1s', kind = 'full-disks', nodes = ['db'], for = '1s' }]";
const FAILED_SYNC: &str =
    "sequence = [{ at = '1s', kind = 'sync-errors', nodes = ['db'], for = '1s', variant = '2' }]";
const EARLY_CRASHES: &str = "kinds = ['crashes']\nstorm = '1s'\n[conditions]\nstart = 'forming'\n\
     [[client]]\nname = 'schema'\nphase = 'setup'\nrun = ['./store', 'set-up', '{address of db}']";

const RESTART_WARNING: &str = "warning: only a restart cured db";
const EXCUSE: &str = "excused: db ended with";

/// One store under fixed faults.
#[derive(Clone, Copy)]
struct Cell {
    sabotage: &'static str,
    faults: &'static str,
    /// Further keys of its `[[node]]`.
    node: &'static str,
}

const fn cell(sabotage: &'static str, faults: &'static str) -> Cell {
    Cell { sabotage, faults, node: "" }
}

const fn supervised(sabotage: &'static str, faults: &'static str) -> Cell {
    Cell { node: "restart = '1s'", ..cell(sabotage, faults) }
}

/// The stores that break when they restart.
const BROKEN_BY_CRASH: [Cell; 7] = [
    cell("every-fourth", CRASH),
    cell("flaps", CRASH),
    cell("one-key", CRASH),
    cell("read-only-after-restart", CRASH),
    cell("forgets-all", CRASH),
    supervised("exits-every-45-seconds", CRASH),
    cell("half-set-up", EARLY_CRASHES),
];

impl Cell {
    fn fuzz(self, bench: &Bench, environment: &str, seeds: u32) -> Finished {
        self.write(bench, environment);
        bench.0.call(&format!("fuzz s.toml --from 1 --seeds {seeds} --jobs 1 --fail-fast"))
    }

    fn write(self, bench: &Bench, environment: &str) {
        let Cell { sabotage, faults, node } = self;
        let story = format!(
            "[[node]]\nname = 'db'\nready = 'listening'\nrun = ['./store', 'serve']\n\
             env.SABOTAGE = '{sabotage}'\n{environment}\n{node}\n\
             [[client]]\nname = 'c'\ncount = 2\nadapter = ['./store', 'adapt', '{{address of db}}']\n\
             [workload]\nsteady = true\n[check]\nmodel = 'kv'\n[faults]\nafter = '1s'\n{faults}"
        );
        // Faults strike during the setup only if they may begin at once.
        let story = if faults == EARLY_CRASHES { story.replace("after = '1s'", "") } else { story };
        bench.0.write("s.toml", story);
    }
}

fn is_rejected(ran: &Finished) -> bool {
    assert!(matches!(ran.code, Some(0..=3)), "{}{}", ran.out, ran.err);
    ran.code != Some(0)
}

pub(super) fn worse_never_passes() {
    let Some(bench) = Bench::new() else { return };
    let mut wrong = Vec::new();
    for cell in BROKEN_BY_CRASH {
        for seconds in [None, Some(10), Some(30), Some(100)] {
            let environment =
                seconds.map(|seconds| format!("env.FAILS_AFTER = '{seconds}'")).unwrap_or_default();
            if !is_rejected(&cell.fuzz(&bench, &environment, 4)) {
                wrong.push(format!("{} passes, failing completely after {seconds:?} s", cell.sabotage));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    cell("forgets-late", CRASH).fuzz(&bench, "", 4).code(1).stdout("not linearizable");
    for faults in [CRASH, EARLY_CRASHES] {
        cell("none", faults).fuzz(&bench, "", 4).code(0);
    }
}

/// Calls a line that every store prints an error, and lists that as known.
pub(super) fn an_unrelated_known_failure_changes_no_other_result() {
    const NOISE: &str = "[[invariant]]\nname = 'it is quiet'\nline = 'listening'\nnever = true";
    let Some(bench) = Bench::new() else { return };
    let add_noise = || {
        let story = std::fs::read_to_string(bench.0.path().join("s.toml")).unwrap();
        bench.0.write("s.toml", format!("{story}\n{NOISE}"));
    };
    cell("none", CRASH).write(&bench, "");
    add_noise();
    bench.0.write("known", suggested_lines(&bench.0.call("fuzz s.toml --from 1 --seeds 1 -v")));
    // Returns the exit code, the other failures with their rates, and the excuses.
    let result = |options: &str| {
        let ran =
            bench.0.call(&format!("fuzz s.toml --from 1 --seeds 2 --jobs 1 --json result.json {options}"));
        let json: Value =
            serde_json::from_slice(&std::fs::read(bench.0.path().join("result.json")).unwrap()).unwrap();
        let story = &json["stories"][0];
        let failures = story["failures"].as_object().unwrap().iter();
        let others = failures.filter(|(key, _)| story["known"].get(key).is_none());
        let others =
            Vec::from_iter(others.map(|(key, group)| (key.clone(), group["count"].as_u64().unwrap())));
        (ran.code, others, story["tested"]["notes"].clone())
    };
    let symptoms = ["heals", "refuses", "hangs", "forgets", "aborts", "segfaults"];
    let of_disks = symptoms.map(|symptom| cell(format!("{symptom}-after-disk-error").leak(), FAILED_SYNC));
    let correct = [CRASH, EARLY_CRASHES, FULL_DISK, FAILED_SYNC].map(|faults| cell("none", faults));
    for cell in BROKEN_BY_CRASH.into_iter().chain(of_disks).chain(correct) {
        cell.write(&bench, "");
        let alone = result("");
        add_noise();
        assert_eq!(result("--known known"), alone, "{} under {}", cell.sabotage, cell.faults);
    }
}

pub(super) fn a_store_that_a_disk_error_breaks_never_passes_silently() {
    let Some(bench) = Bench::new() else { return };
    for symptom in ["refuses", "hangs", "forgets", "aborts", "segfaults"] {
        for faults in [FULL_DISK, FAILED_SYNC] {
            let ran = cell(format!("{symptom}-after-disk-error").leak(), faults).fuzz(&bench, "", 2);
            let is_told = is_rejected(&ran) || has(&ran.out, RESTART_WARNING) || has(&ran.out, EXCUSE);
            assert!(is_told, "{symptom} under {faults}:\n{}", ran.out);
        }
    }
}

pub(super) fn the_operator_looks_before_acting() {
    let Some(bench) = Bench::new() else { return };
    let fuzz = |cell: Cell| cell.fuzz(&bench, "", 2);
    let healed = fuzz(cell("heals-after-disk-error", FAILED_SYNC)).code(0);
    assert!(!has(&healed.out, RESTART_WARNING), "{}", healed.out);
    bench.0.call("run s.toml --seed 1 -v").code(0).stdout("0 restarts");
    fuzz(cell("forgets-after-disk-error", FAILED_SYNC)).code(1);
    fuzz(cell("refuses-after-disk-error", FAILED_SYNC)).remark(RemarkKind::OnlyRestartCures);
    let declaration = "silent-after-disk-errors = true";
    assert!(is_rejected(&fuzz(cell("hangs-after-disk-error", FAILED_SYNC)).stdout(declaration)));
    let declared = format!("{declaration}\n{FAILED_SYNC}").leak();
    fuzz(cell("hangs-after-disk-error", declared)).code(0).stdout(RESTART_WARNING);
    fuzz(cell("none", FAILED_SYNC)).code(0).stdout(EXCUSE);
    fuzz(cell("aborts-after-disk-error", FAILED_SYNC)).code(0).stdout(EXCUSE);
    fuzz(supervised("segfaults-after-disk-error", FAILED_SYNC)).code(1).stdout("SIGSEGV");

    // A restart also cures this hang, but the disk is not to blame for it.
    let with_pause =
        FAILED_SYNC.replace("}]", "}, { at = '4s', kind = 'pauses', nodes = ['db'], for = '5s' }]").leak();
    fuzz(cell("wedges-in-a-pause-after-disk-error", with_pause)).code(2);

    let alone = format!("operator = false\n{FAILED_SYNC}").leak();
    fuzz(cell("heals-after-disk-error", alone)).code(0);
    fuzz(cell("refuses-after-disk-error", alone)).code(3).stdout("writes keep failing");
    fuzz(cell("none", alone)).code(1).stdout("cannot save the state");
}

pub(super) fn disk_errors_reach_recoveries() {
    let Some(bench) = Bench::new() else { return };
    let faults = "kinds = ['crashes', 'read-errors']\nstorm = '3s'";
    cell("ignores-read-errors", faults).fuzz(&bench, "", 60).code(1);
    cell("none", faults).fuzz(&bench, "", 12).code(0).stdout("cannot read the state");
}

pub(super) fn a_slow_second_leader_is_found() {
    let Some(bench) = Bench::new() else { return };
    let story = "\
        [[node]]\nname = 'db'\ncount = 2\nready = 'listening'\nrun = ['./store', 'serve', '{address of db1}']\n\
        first.run = ['./store', 'serve']\nenv.SABOTAGE = 'read-only-followers+NAME'\n\
        [[client]]\nname = 'c'\ncount = 2\nadapter = ['./store', 'adapt', SERVERS]\n\
        [workload]\nsteady = true\n[check]\nmodel = 'kv'\n\
        [faults]\nsequence = [{ at = '2s', kind = 'crashes', nodes = ['db2'], for = '200ms' }]";
    // A client with a list of servers stays with the first one, so only a directed write reaches the second.
    for servers in ["'{address of db{index}}'", "'{address of db1}', '{address of db2}'"] {
        for (name, code) in [("usurps", 1), ("none", 0)] {
            bench.0.write("s.toml", story.replace("SERVERS", servers).replace("NAME", name));
            bench.0.call("fuzz s.toml --from 1 --seeds 2 --jobs 1").code(code);
        }
    }
}
