//! Stories in TOML files, and `exec`. The programs are shell scripts, and Redis if it is installed.
#![expect(clippy::disallowed_methods, reason = "tests wait for real processes")]

use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};

use stormglass::sim::process::{Program, check_tracing};
use tempfile::TempDir;

use crate::Test;
use crate::shell::{Finished, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("executables::a_file_is_a_story", a_file_is_a_story),
    ("executables::a_script_finds_a_readable_program", a_script_finds_a_readable_program),
    ("executables::a_wrong_file_is_named", a_wrong_file_is_named),
    ("executables::a_program_that_fails_is_a_failure", a_program_that_fails_is_a_failure),
    ("executables::a_node_with_restart_starts_again", a_node_with_restart_starts_again),
    ("executables::printed_operations_are_checked", printed_operations_are_checked),
    ("executables::a_finding_knows_its_programs", a_finding_knows_its_programs),
    ("executables::parts_must_have_the_same_programs", parts_must_have_the_same_programs),
    ("executables::exec_finds_and_repeats_a_seed", exec_finds_and_repeats_a_seed),
    ("executables::a_second_run_names_what_differs", a_second_run_names_what_differs),
    ("executables::no_program_outlives_a_killed_command", no_program_outlives_a_killed_command),
    ("executables::redis_keeps_writes_only_if_it_syncs", redis_keeps_writes_only_if_it_syncs),
];

const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";

/// Exits with 1 in about half of the seeds.
const COIN: &str = "n=$(od -An -N1 -tu1 /dev/urandom); echo drew $n; [ $n -lt 128 ]";

/// Returns a folder with `s.toml` and `c.sh`; `None` where executables cannot run.
pub(crate) fn story(toml: &str, script: &str) -> Option<TempDir> {
    story_as_written(&with_named_faults(toml), script)
}

/// Turns the default faults off in a story that names none, since most tests are about something else.
pub(crate) fn with_named_faults(toml: &str) -> String {
    let names_faults = toml.contains("[faults") || toml.contains("faults.") || toml.contains("faults =");
    if names_faults { toml.to_owned() } else { format!("{toml}\n[faults]\nkinds = []\n") }
}

pub(crate) fn story_as_written(toml: &str, script: &str) -> Option<TempDir> {
    check_tracing().inspect_err(|why| println!("SKIPPED: {why}")).ok()?;
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("s.toml"), toml).unwrap();
    fs::write(folder.path().join("c.sh"), script).unwrap();
    Some(folder)
}

pub(crate) fn run(toml: &str, script: &str) -> Option<Finished> {
    story(toml, script).map(|folder| call(folder.path(), "run s.toml --seed 1 --logs -v"))
}

fn a_file_is_a_story() {
    let toml = "[[client]]\nname = 'c'\ncount = 2\nrun = ['sh', 'c.sh', '{name}', '${name}']\n\
                env = { N = '{index}' }\nfiles = { '/etc/c.conf' = 'conf/{name}', lib = 'conf' }";
    let Some(folder) = story(toml, "sleep 60; echo $1 $2 $N $(cat /etc/c.conf) *; ls lib >made") else {
        return;
    };
    let folder = folder.path();
    fs::create_dir(folder.join("conf")).unwrap();
    fs::write(folder.join("conf/c1"), "one").unwrap();
    fs::write(folder.join("conf/c2"), "two").unwrap();
    let first = call(folder, "run s.toml --seed 1 --logs --trace t.jsonl").code(0).stdout("ok after 60");
    let first = first.stderr("c1: c1 ${name} 1 one c.sh lib\n").stderr("c2: c2 ${name} 2 two c.sh lib\n");
    assert!(!folder.join("made").exists());
    assert_eq!(call(folder, "run ./s.toml --seed 1").out, first.out, "the new trace changes nothing");
    call(folder, "determinism s.toml --seeds 2").code(0).stdout("no difference");
    call(folder, "list s.toml").code(0).stdout("every client exits with 0");
}

fn a_wrong_file_is_named() {
    for (toml, expected) in [
        ("", "s.toml: a story needs a [[node]] or a [[client]]"),
        (
            "[[node]]\nname = 'n'\nrun = ['no-such-program']",
            "[[node]] `n`: there is no program 'no-such-program'",
        ),
        ("[[node]]\nname = 'n'\nrun = []", "`run` needs a program"),
        ("[[node]]\nname = 'a b'\nrun = ['sh']", "a name is a host name"),
        ("[[node]]\nname = 'n'\nrun = ['sh']\ncount = 0", "`count` must be from 1"),
        ("[[node]]\nname = 'n'\nrun = ['sh']\nfiles = { a = 'gone' }", "cannot copy"),
        (
            "[[node]]\nname = 'n'\nrun = ['sh']\nfile = {}",
            "s.toml:4: unknown key `file`, did you mean `files`?",
        ),
        (&CLIENT.repeat(2), "two nodes or clients are called `c`"),
        (
            &["a", "b", "c", "d", "e", "f"]
                .map(|name| format!("[[node]]\nname = '{name}'\ncount = 100\nrun = ['sh']\n"))
                .concat(),
            "at most 500 nodes and clients",
        ),
    ] {
        run(toml, "").map(|ran| ran.code(64).stderr(expected));
    }
}

fn a_program_that_fails_is_a_failure() {
    let Some(ran) = run(CLIENT, "printf 'no \\033[2J luck\\n'; exit 3") else { return };
    ran.code(1)
        .stdout("FAILED: c ended with exit code 3 after")
        .stdout("\n  | no \\u{1b}[2J luck")
        .stdout("replay s.toml:1");
    let node = CLIENT.replace("client", "node");
    run(&node, "kill -SEGV $$").unwrap().code(1).stdout("c ended by itself with signal 11");
    run(&format!("{node}[faults]"), "sleep 100").unwrap().code(0).stdout("ok after 20 s");
    run(&format!("deadline = '5s'\n{CLIENT}"), "sleep 60").unwrap().code(2).stdout("c has not finished");
    run(&format!("{CLIENT}[faults]"), "sleep 2").unwrap().code(0).stdout("ok after 2");
}

fn a_node_with_restart_starts_again() {
    let toml = format!("{}restart = '3s'", CLIENT.replace("client", "node"));
    let Some(ran) = run(&toml, "echo x >>starts; wc -l <starts; exit 1") else { return };
    // The node restarts every 3 s for 20 s of storm and recovery, plus the 2-minute deadline: 47 starts.
    assert!(!ran.code(3).stderr("c: 47\n").err.contains("c: 48"));
}

fn printed_operations_are_checked() {
    let toml = format!("{CLIENT}[check]\nmodel = 'kv'");
    let (put, get) = (r#"{"op":"put","key":"x","value":1}"#, r#"{"op":"get","key":"x"}"#);
    let (done, found, missing) = (r#"{"return":true}"#, r#"{"output":1}"#, r#"{"output":null}"#);
    let whole = r#"{"client":"c","op":"put","key":"x","value":1,"call":7,"return":9}"#;
    let (failed, unknown) = (r#"{"type":"fail"}"#, r#"{"error":"timeout"}"#);
    let [invoked, read] = [r#""invoke","value":null"#, r#""ok","value":1"#]
        .map(|rest| format!(r#"{{"f":"get","key":"x","type":{rest}}}"#));
    let timed_out = r#"{"op":"put","key":"x","value":1,"type":"info"}"#;
    let other = r#"{"process":2,"op":"get","key":"x","output":1}"#;
    let cases: [(&[&str], i32, &str); 23] = [
        (&[put, done, get, r#"{"output":7,"error":""}"#], 1, "NOT LINEARIZABLE"),
        (&[put, r#"{"error":false}"#, get, r#"{"output":null,"error":"<nil>"}"#], 1, "NOT LINEARIZABLE"),
        (&[put, done, get, r#"{"op":"get","key":"x","value":7}"#], 70, "write what it returned as"),
        (&[get, r#"{"op":"get","key":"x","output":7,"return":null}"#], 70, "has not returned"),
        (&[put, done, get, unknown], 3, "UNDECIDED: no read was answered"),
        (&[put, unknown, &invoked, &read], 3, "no write was acknowledged"),
        (&[put, failed, &invoked, &read], 1, "NOT LINEARIZABLE"),
        (&[whole, &read], 0, "ok after"),
        (&[&read, whole], 1, "NOT LINEARIZABLE"),
        (&[other, timed_out], 3, "no write was acknowledged"),
        (&[whole, put], 70, "has printed only answers"),
        (&[&format!("{whole}\n{read}")], 70, "flush stdout"),
        (&[r#"{"type":"done"}"#], 70, "expected \"invoke\""),
        (&[put, "a remark", done, get, found], 0, "ok after"),
        (&[put, whole, get, found], 0, "ok after"),
        (&[put, get, missing, get, found], 3, "no write was acknowledged"),
        (&[put, done, get, missing], 1, "NOT LINEARIZABLE"),
        (&[put], 3, "no operation returned"),
        (&[done], 70, "an answer without a call"),
        (&[get, whole], 70, "not of the client's latest call"),
        (&[put, r#"{"retrun":true}"#], 70, "expected a call"),
        (&[get, done], 70, "\n  expected \"output\""),
        (&[&format!("{put}\n{done}")], 70, "flush stdout"),
    ];
    for (lines, code, expected) in cases {
        let script: String = lines.iter().map(|line| format!("echo '{line}'\n")).collect();
        run(&toml, &script).map(|ran| ran.code(code).stdout(expected));
    }
}

fn first_finding(folder: &Path) -> String {
    let names = fs::read_dir(folder.join("findings")).unwrap().map(|entry| entry.unwrap().file_name());
    format!("findings/{}", names.min().unwrap().display())
}

fn a_finding_knows_its_programs() {
    let Some(folder) = story(CLIENT, COIN) else { return };
    let folder = folder.path();
    call(folder, "fuzz s.toml --from 1 --seeds 12").code(1).stdout("replay s.toml:");
    let finding = first_finding(folder);
    assert!(fs::read_to_string(folder.join(&finding)).unwrap().contains("\"program sh\": "));
    assert_eq!(call(folder, &format!("replay {finding}")).code(1).err, "");
    assert_eq!(call(&folder.join("findings"), &format!("replay ../{finding}")).code(1).err, "");
    call(folder, &format!("shrink {finding} --budget 10")).code(1).stdout("shrunk:");
    call(folder, &format!("explain {finding} --moments 2 --futures 2")).stdout("probability of this failure");
    fs::write(folder.join("c.sh"), "true").unwrap();
    call(folder, &format!("replay {finding}")).code(0).stderr("was written: the file c.sh\n");
}

fn parts_must_have_the_same_programs() {
    let Some(folder) = story(CLIENT, "true") else { return };
    let folder = folder.path();
    let part =
        |n| call(folder, &format!("fuzz s.toml --from 1 --seeds 4 --shard {n}/2 --json {n}.json")).code(0);
    _ = [1, 2].map(part);
    call(folder, "merge 1.json 2.json").code(0).stdout("s.toml");
    fs::write(folder.join("c.sh"), ":").unwrap();
    part(2);
    call(folder, "merge 1.json 2.json").code(64).stderr("different story files or programs");
}

fn exec_finds_and_repeats_a_seed() {
    let Some(folder) = story("", COIN) else { return };
    let folder = folder.path();
    let all = call(folder, "exec --seeds 12 --from 1 -- sh c.sh").code(1).stdout("  | drew ");
    let failed: Vec<&str> =
        all.out.split_once("(seeds ").unwrap().1.split_once(')').unwrap().0.split(", ").collect();
    for seed in (1..=12).map(|seed| seed.to_string()) {
        let one = call(folder, &format!("exec --seed {seed} -- sh c.sh"));
        assert!(one.code(failed.contains(&seed.as_str()).into()).out.starts_with("drew "));
    }
    let script = "sleep 60; echo $A; echo b >&2; echo c >made";
    let ran = finish(command(folder, "exec --seed 1 --env A=a -- sh -c").arg(script));
    assert_eq!(ran.code(0).stderr("b\n").stderr("passed after 60").out, "a\n");
    assert!(!folder.join("made").exists());
    let late = finish(command(folder, "exec --seeds 1 --from 5 --deadline 1s -- sh -c").arg("sleep 2"));
    late.code(2).stdout("exec --seed 5 --deadline=1s -- sh -c 'sleep 2'");
    call(folder, "exec -- ./gone").code(64).stderr("cannot run");
}

fn a_script_finds_a_readable_program() {
    let installation = tempfile::tempdir().unwrap();
    let root = installation.path().display();
    for file in ["new/bin/tool", "old/bin/tool", "old/bin/other"].map(|it| installation.path().join(it)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::copy("/bin/sh", file).unwrap();
    }
    let path = format!("/usr/bin:/bin:{root}/new/bin:{root}/old/bin");
    for (entries, code) in [
        ("'$PATH/tool', '$PATH/other'", 0),
        ("", 1),
        ("'$PATH/none'", 64),
        ("'$PATH/other', '$PATH/tool'", 64),
    ] {
        let Some(folder) = story(&format!("{CLIENT}readable = [{entries}]"), "tool -c true") else { return };
        finish(command(folder.path(), "run s.toml --seed 1").env("PATH", &path)).code(code);
    }
}

/// A constantly changing host file serves as the source of nondeterminism, because a shell script
/// cannot execute `rdrand`.
fn a_second_run_names_what_differs() {
    let toml = format!("{CLIENT}readable = ['now']");
    let Some(folder) = story(&toml, "") else { return };
    let folder = &folder.path().canonicalize().unwrap();
    let (now, is_over) = (folder.join("now"), AtomicBool::new(false));
    fs::write(folder.join("c.sh"), format!("cat {}", now.display())).unwrap();
    let file = fs::File::create(&now).unwrap();
    let ran = thread::scope(|scope| {
        scope.spawn(|| {
            for count in (0_u64..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                file.write_all_at(format!("{count:020}").as_bytes(), 0).unwrap();
                thread::sleep(Duration::from_micros(100));
            }
        });
        let ran =
            ["fuzz s.toml --from 1 --seeds 1", "exec --seeds 1 -- cat now"].map(|line| call(folder, line));
        is_over.store(true, Ordering::Relaxed);
        ran
    });
    _ = ran.map(|ran| {
        ran.code(70).stderr("two different runs, first in cat on ").stderr("/now\n").stderr("called write(")
    });
}

fn no_program_outlives_a_killed_command() {
    let Some(folder) = story("", "") else { return };
    let folder = folder.path().canonicalize().unwrap();
    let mut started = command(&folder, "exec --seed 1 --deadline 8000h -- sh -c");
    started.arg("sleep 9000h & echo ready; while :; do sleep 1; done");
    let mut child = started.stdout(Stdio::piped()).spawn().unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let is_ours = |entry: &fs::DirEntry| fs::read_link(entry.path().join("cwd")).is_ok_and(|it| it == folder);
    let running = || fs::read_dir("/proc").unwrap().flatten().filter(is_ours).count();
    assert!(running() >= 4, "the command, its worker and two programs");
    child.kill().and_then(|()| child.wait()).unwrap();
    let has_ended = (0..6000).inspect(|_| thread::sleep(Duration::from_millis(10))).any(|_| running() == 0);
    assert!(has_ended);
}

/// The example of the guide. `cargo xtask ci` says when it is skipped.
fn redis_keeps_writes_only_if_it_syncs() {
    if ["/usr/bin/redis-server", "/usr/bin/python3"].iter().any(|path| Program::new(path).find().is_err()) {
        return println!("SKIPPED: Debian's redis-server and python3 are not installed");
    }
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/examples/servers");
    let toml = fs::read_to_string(examples.join("redis.toml")).unwrap();
    let Some(folder) = story(&toml, "") else { return };
    let folder = folder.path();
    fs::copy(examples.join("redis_client.py"), folder.join("redis_client.py")).unwrap();
    let fuzz = |line: &str| finish(command(folder, line).env("PATH", "/usr/bin"));
    // One kind at a time: after a crash Redis serves what it has not synced, which a power loss can then take.
    fs::write(folder.join("s.toml"), toml.replace(", \"power-losses\"", "")).unwrap();
    fuzz("fuzz s.toml --from 1 --seeds 2 --timeout 5m").code(0);
    let toml = toml.replace("\"crashes\", ", "");
    fs::write(folder.join("s.toml"), &toml).unwrap();
    let mut held = 0;
    for seed in 1..=4 {
        let ran = fuzz(&format!("run s.toml --seed {seed} --timeout 5m"));
        // Redis refuses a log whose unsynced end has become zeros.
        let is_refused = ran.out.contains("Bad file format reading the append only file");
        held += u32::from(!is_refused && !ran.out.contains("tested nothing"));
        ran.code(is_refused.into());
    }
    assert!(held > 0, "no seed has checked the data after a power loss");
    fs::write(folder.join("s.toml"), toml.replace("\"always\"]", "\"everysec\"]")).unwrap();
    fuzz("fuzz s.toml --from 1 --seeds 8 --timeout 5m").code(1).stdout("NOT LINEARIZABLE");
}
