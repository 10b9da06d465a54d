//! Tests that a known failure hides no other bug, and that an id stays the same after unrelated changes.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use stormglass::Story;

use crate::Test;
use crate::executables::story;
use crate::shell::{AS_COMMAND, Finished, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("two_ids::all_other_bugs_may_be_known", all_other_bugs_may_be_known),
    ("two_ids::an_old_line_is_answered_with_its_replacements", an_old_line_is_answered_with_its_replacements),
    ("two_ids::refused_calls_differ", refused_calls_differ),
];

mod before {
    include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/two_ids/before/src/bugs.rs"));
}

mod after {
    include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/two_ids/after/src/bugs.rs"));
}

/// Panics within std, like `timeout`.
fn lease(seconds: u64) -> Duration {
    Duration::ZERO - Duration::from_secs(seconds)
}

fn timeout(seconds: u64) -> Duration {
    Duration::from_secs(1) - Duration::from_secs(seconds)
}

/// Returns the stories of these tests, if `AS_COMMAND` names a bug in the form `before:BUG` or `after:BUG`.
pub(crate) fn stories() -> Option<Vec<Story>> {
    let choice = std::env::var(AS_COMMAND).ok()?;
    let (version, bug) = choice.split_once(':')?;
    let run = if version == "before" { before::run } else { after::run };
    let bug: &str = bug.to_owned().leak();
    let refuses = |stage: stormglass::Stage| async move {
        let starts_program = stage.seed().0.is_multiple_of(2);
        let node = stage.world().process("db", move || {
            if starts_program {
                _ = std::process::Command::new("true").status();
            } else {
                #[cfg(target_os = "linux")]
                let _ = rustix::thread::set_thread_groups(&[]);
            }
        });
        stage.world().wait(node).await;
    };
    Some(vec![
        Story::new("rust/bug", "It has a bug", move |stage| async move { run(bug, stage.seed().0) }),
        Story::new("rust/refused", "Its calls are refused", refuses),
    ])
}

#[derive(Clone, Copy, Debug)]
enum Bug {
    /// A name in `bugs.rs`.
    Rust(&'static str),
    /// The script of a node of a story file.
    Server(&'static str),
    Client(&'static str),
    /// The script that `exec` runs.
    Program(&'static str),
    /// The script of `--check`.
    Check(&'static str),
    /// The script under `--faults`, and its check.
    Sweep(&'static str, &'static str),
}

use Bug::{Check, Client, Program, Rust, Server, Sweep};

const WHOLE: &str = "read l <f; case $l in old|new) ;; *) echo the file is empty; exit 1; esac";
const CHATTY: &str = "echo checking; test -e f";
const LOUD: &str = "echo the content is wrong >&2; exit 1";
const MOCHA: &str =
    "  0 passing (1ms)\n  1 failing\n  1) pays:\n     AssertionError: expected 1 to equal 2\n      at f";

/// Groups of bugs that look alike. A sweep costs as much as ten other bugs, so there are few.
const BUGS: &[&[Bug]] = &[
    &[Rust("balance"), Rust("members")],
    &[Rust("first"), Rust("second"), Rust("twin")],
    &[Rust("sender"), Rust("receiver")],
    &[Rust("lease"), Rust("timeout")],
    &[Rust("phase-1"), Rust("phase-2")],
    &[Server("echo log $n is short >&2; exit 1"), Server("echo log $n is long >&2; exit 1")],
    &[Client("echo the balance is $n; exit 1"), Client("echo the stock is $n; exit 1")],
    &[Client("ls none 2>/dev/null || exit 1"), Client("ls other 2>/dev/null || exit 1")],
    &[
        Client("echo the index is short >&2; echo see the manual >&2; exit 1"),
        Client("echo the journal is short >&2; echo see the manual >&2; exit 1"),
    ],
    &[
        Client("echo log is short; echo see the manual; exit 1"),
        Client("echo log is long; echo see the manual; exit 1"),
    ],
    &[
        Client("[ $moved ] && echo starting >&2; echo index: error: bad header >&2; exit 1"),
        Client("echo journal: error: bad header >&2; exit 1"),
    ],
    // These imitate the panics of an executable in Rust, and then the report of Mocha.
    &[
        Program(
            "echo \"thread 'main' panicked at a.rs:$((1 + moved)):10:\nattempt to add with overflow\"; exit 101",
        ),
        Program(
            "echo \"thread 'main' panicked at a.rs:$((2 + moved)):10:\nattempt to add with overflow\"; exit 101",
        ),
    ],
    &[
        Client("echo \"thread 'main' panicked at a.rs:$((1 + moved)):10:\nnot yet implemented\"; exit 101"),
        Client("echo \"thread 'main' panicked at a.rs:$((2 + moved)):10:\nnot yet implemented\"; exit 101"),
    ],
    &[
        Client("echo \"$MOCHA (/story/a.js:$((1 + moved)):1)\"; exit 1"),
        Client("echo \"$MOCHA (/story/a.js:$((2 + moved)):1)\"; exit 1"),
    ],
    &[Program("echo working in $PWD; exit 1"), Program("echo Info is missing; exit 1")],
    &[
        Program("echo error: $PWD/index is lost >&2; exit 1"),
        Program("echo error: $PWD/journal is lost >&2; exit 1"),
    ],
    &[
        Check("echo $PWD/f is lost; echo see the manual; exit 1"),
        Check("echo $PWD/f is torn; echo see the manual; exit 1"),
        Check("echo debug symbols are lost >&2; exit 1"),
    ],
    &[Check("echo [index] $n entries; exit 1"), Check("echo [journal] $n entries; exit 1")],
    &[Check("echo /tmp/x$n/index is missing; exit 1"), Check("echo /tmp/x$n/journal is missing; exit 1")],
    &[Check("echo \"'index' is missing\"; exit 1"), Check("echo \"'journal' is missing\"; exit 1")],
    &[Check("echo sha256 mismatch; exit 1"), Check("echo crc32 mismatch; exit 1")],
    &[Check("echo comparing $(mktemp ./XXXXXXXXXX); date -d @${n}000000; printf wrong >&2; exit 1")],
    &[Check("echo $(date -d @${n}000000) is late; exit 1")],
    &[Check("echo $n | tr 0-9 a-j | diff - /dev/null || { echo the content differs >&2; exit 1; }")],
    &[
        Check("ls index || { echo the check has failed; exit 1; }"),
        Check("ls journal || { echo the check has failed; exit 1; }"),
    ],
    &[Check("echo index is lost; kill -ABRT $$"), Check("echo journal is lost; kill -ABRT $$")],
    &[
        Check("echo not ok 1 - files; echo index is lost; echo 1..1; exit 1"),
        Check("echo not ok 1 - files; echo journal is lost; echo 1..1; exit 1"),
    ],
    &[Check("(grep -q index$n $PWD/a.rs; exit 1)"), Check("(grep -q index$n $PWD/a.js; exit 1)")],
    &[Check("echo checking; cat a.rs | grep -q index"), Check("echo checking; cat a.js | grep -q index")],
    &[Check("[ \"$(cat a.rs)\" = new ]"), Check("[ \"$(cat a.js)\" = new ]")],
    &[Sweep("rm f && true >f", CHATTY), Sweep("mv f t && true >f", CHATTY)],
    &[
        Sweep("set -e; echo new >t; mv t f; exec sync .", WHOLE),
        Sweep("echo new >t; sync t || exit 1; exec mv t f", WHOLE),
    ],
];

/// Earlier versions gave these ids to every bare `assert_eq!` of `bugs.rs`, and to every check without an error.
const OLD_IDS: [&str; 2] = ["efe65cfe6b", "75c65995be"];

impl Bug {
    /// Tests the bug in a new folder. With `is_edited`, its lines have moved, and it gets another seed.
    fn test(self, is_edited: bool, known: &BTreeSet<String>) -> Option<Finished> {
        let (table, script, check) = match self {
            Rust(_) => ("", "", ""),
            Server(script) => ("node", script, ""),
            Client(script) | Program(script) => ("client", script, ""),
            Check(check) => ("", "", check),
            Sweep(script, check) => ("", script, check),
        };
        let (seed, edit) = if is_edited { (78, "moved=1\n") } else { (3, "") };
        let written = |script| format!("{edit}n={seed}\nMOCHA='{MOCHA}'\n{script}\n");
        let folder = story(&format!("[[{table}]]\nname = 'db'\nrun = ['sh', 'c.sh']"), &written(script))?;
        let folder = folder.path();
        fs::write(folder.join("check.sh"), written(check)).unwrap();
        fs::write(folder.join("a.rs"), format!("{edit}fn a() {{ x + 1; }}\nfn b() {{ x + 1; }}")).unwrap();
        fs::write(folder.join("a.js"), format!("{edit}equal(paid, 2);\nequal(sent, 2);")).unwrap();
        let (name, line, rest): (_, _, &[&str]) = match self {
            Rust(_) => ("rust/bug", "fuzz rust/bug --seeds 1", &[]),
            Server(_) | Client(_) => ("s.toml", "fuzz s.toml --seeds 1", &[]),
            Program(_) => ("exec", "exec --seeds 1 --shrink-time 0", &["--", "sh", "c.sh"]),
            Check(_) => {
                ("exec", "exec --seeds 1 --shrink-time 0", &["--check", ". ./check.sh", "--", "true"])
            }
            Sweep(..) => (
                "exec",
                "exec --faults --shrink-time 0",
                &["--setup", "echo old >f", "--check", ". ./check.sh", "--", "sh", "c.sh"],
            ),
        };
        let lines: String = known.iter().flat_map(|id| [id, " ", name, ": it is open\n"]).collect();
        fs::write(folder.join("known"), lines).unwrap();
        let mut line = command(folder, &format!("{line} --from {seed} --jobs 1 --known known"));
        if let Rust(bug) = self {
            line.env(AS_COMMAND, format!("{}:{bug}", if is_edited { "after" } else { "before" }));
        }
        Some(finish(line.args(rest)))
    }
}

/// Returns the ids in a summary.
fn ids(ran: &Finished) -> BTreeSet<String> {
    let ids = ran.out.lines().filter_map(|line| line.strip_prefix("    id ")?.get(..10));
    ids.map(str::to_owned).collect()
}

fn all_other_bugs_may_be_known() {
    let mut all: Vec<BTreeSet<String>> = Vec::new();
    let mut firsts = Vec::new();
    for group in BUGS {
        firsts.push((group[0], all.len()));
        for bug in *group {
            // Each bug must fail although all earlier ones are known.
            let Some(ran) = bug.test(false, &all.iter().flatten().cloned().collect()) else { return };
            assert_eq!(ran.code, Some(1), "{bug:?}:\n{}", ran.out);
            all.push(ids(&ran));
        }
    }
    // The bugs of a group differ in one detail, so the first shows what an edit does to the ids of all.
    for (bug, index) in firsts {
        let others = all[..index].iter().chain(&all[index + 1..]).flatten().cloned().collect();
        let ran = bug.test(true, &others).unwrap();
        assert!(ran.code == Some(1) && ids(&ran) == all[index], "{bug:?} had {:?}:\n{}", all[index], ran.out);
        let ran = ran.stdout(&format!("; {} distinct failure", all[index].len()));
        if matches!(bug, Sweep(_, CHATTY)) {
            ran.stdout("it printed no reason");
        }
    }
}

fn an_old_line_is_answered_with_its_replacements() {
    for (bug, old) in [Rust("balance"), Check("echo log lines are lost >&2; exit 1")].into_iter().zip(OLD_IDS)
    {
        let Some(ran) = bug.test(false, &[old.to_owned()].into()) else { return };
        let new = ids(&ran);
        new.iter().fold(ran.code(1), |ran, id| {
            ran.stdout(&format!("the id {old} does not tell causes apart; if {id} is the same bug"))
        });
        bug.test(true, &new).unwrap().code(0).stdout("only known failures");
    }
    Check("exit 1").test(false, &BTreeSet::new()).unwrap().code(1).stdout("it printed no reason");
    let silent = Sweep("rm f && true >f", "test -e f").test(false, &[OLD_IDS[1].to_owned()].into()).unwrap();
    // Its power losses strike at two sites.
    silent.code(1).stdout("does not tell causes apart").stdout("; 4 distinct failures");
    // A failure without a fault is not the one that an earlier sweep has listed with the same message.
    let listed = ids(&Check(LOUD).test(false, &BTreeSet::new()).unwrap());
    assert!(ids(&Sweep("echo new >f", LOUD).test(false, &listed).unwrap().code(1)).is_disjoint(&listed));
}

fn refused_calls_differ() {
    if !stormglass_sim::guard::COVERED {
        return println!("SKIPPED: this platform has no linked processes");
    }
    let folder = tempfile::tempdir().unwrap();
    let mut line = command(folder.path(), "fuzz rust/refused --from 1 --seeds 4 --jobs 1");
    let ran = finish(line.env(AS_COMMAND, "before:")).code(70);
    assert_eq!(ids(&ran.stdout("4 failed; 2 distinct failures")).len(), 2);
}
