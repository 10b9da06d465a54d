//! Properties of verdicts over a matrix of broken and correct stores: no rule against false alarms erases evidence.

use super::setups::Bench;
use crate::shell::{Finished, has};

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
    edition: u32,
    /// Further keys of its `[[node]]`.
    node: &'static str,
}

const fn cell(sabotage: &'static str, faults: &'static str) -> Cell {
    Cell { sabotage, faults, edition: 3, node: "" }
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
        let Cell { sabotage, faults, edition, node } = self;
        let story = format!(
            "edition = {edition}\n\
             [[node]]\nname = 'db'\nready = 'listening'\nrun = ['./store', 'serve']\n\
             env.SABOTAGE = '{sabotage}'\n{environment}\n{node}\n\
             [[client]]\nname = 'c'\ncount = 2\nadapter = ['./store', 'adapt', '{{address of db}}']\n\
             [workload]\nsteady = true\n[check]\nmodel = 'kv'\n[faults]\nafter = '1s'\n{faults}"
        );
        // Faults strike during the setup only if they may begin at once.
        let story = if faults == EARLY_CRASHES { story.replace("after = '1s'", "") } else { story };
        bench.0.write("s.toml", story);
        bench.0.call(&format!("fuzz s.toml --from 1 --seeds {seeds} --jobs 1 --fail-fast"))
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

pub(super) fn a_later_edition_never_silently_passes_what_an_earlier_one_rejects() {
    let Some(bench) = Bench::new() else { return };
    let after_disk_errors = [
        "none",
        "heals-after-disk-error",
        "refuses-after-disk-error",
        "hangs-after-disk-error",
        "forgets-after-disk-error",
        "aborts-after-disk-error",
        "segfaults-after-disk-error",
    ];
    let of_disks =
        after_disk_errors.into_iter().flat_map(|name| [cell(name, FULL_DISK), cell(name, FAILED_SYNC)]);
    let (mut wrong, mut rejections) = (Vec::new(), 0);
    for cell in of_disks.chain(BROKEN_BY_CRASH.into_iter().filter(|cell| cell.faults == CRASH)) {
        // Story files of edition 2 behave like those of edition 1.
        let [earlier, later] = [2, 3].map(|edition| Cell { edition, ..cell }.fuzz(&bench, "", 2));
        let is_silent = !is_rejected(&later) && !has(&later.out, RESTART_WARNING) && !has(&later.out, EXCUSE);
        rejections += usize::from(is_rejected(&earlier));
        if is_rejected(&earlier) && is_silent {
            wrong.push(format!("{} under {}:\n{}", cell.sabotage, cell.faults, later.out));
        }
    }
    assert!(rejections >= 10 && wrong.is_empty(), "{rejections} rejections\n{}", wrong.join("\n"));
}

pub(super) fn the_operator_looks_before_acting() {
    let Some(bench) = Bench::new() else { return };
    let fuzz = |cell: Cell| cell.fuzz(&bench, "", 2);
    let healed = fuzz(cell("heals-after-disk-error", FAILED_SYNC)).code(0);
    assert!(!has(&healed.out, RESTART_WARNING), "{}", healed.out);
    bench.0.call("run s.toml --seed 1 -v").code(0).stdout("0 restarts");
    fuzz(cell("forgets-after-disk-error", FAILED_SYNC)).code(1);
    fuzz(cell("refuses-after-disk-error", FAILED_SYNC)).code(0).stdout(RESTART_WARNING);
    fuzz(cell("hangs-after-disk-error", FAILED_SYNC)).code(0).stdout(RESTART_WARNING);
    fuzz(cell("none", FAILED_SYNC)).code(0).stdout(EXCUSE);
    fuzz(cell("aborts-after-disk-error", FAILED_SYNC)).code(0).stdout(EXCUSE);
    for edition in [2, 3] {
        fuzz(Cell { edition, ..supervised("segfaults-after-disk-error", FAILED_SYNC) })
            .code(1)
            .stdout("SIGSEGV");
    }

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
    let story = "edition = 3\n\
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
