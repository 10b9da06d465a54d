//! `record`, with an adapter that keeps its data in a folder.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::Test;
use crate::shell::{AS_COMMAND, RemarkKind, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("recording::keys_are_fresh", || with_python(keys_are_fresh)),
    ("recording::foreign_data_ends_it", || with_python(foreign_data_ends_it)),
    ("recording::a_pass_needs_evidence", || with_python(a_pass_needs_evidence)),
    ("recording::targets_are_explicit", || with_python(targets_are_explicit)),
    ("recording::a_killed_recording_is_valid", || with_python(a_killed_recording_is_valid)),
    ("recording::an_adapter_that_never_starts", || with_python(an_adapter_that_never_starts)),
    ("recording::signals_stop_the_first_process", || with_python(signals_stop_the_first_process)),
    ("recording::a_signal_ends_the_check", a_signal_ends_the_check),
    ("recording::large_sets_are_rarely_read", || with_python(large_sets_are_rarely_read)),
    ("recording::examples_take_addresses", || with_python(examples_take_addresses)),
    ("recording::every_format_opens", every_format_opens),
];

const KV: &str = "model = 'kv'";
const SET: &str = "workload = 'set'";
const LISTS: &str = "workload = 'txn-list-append'";
const RECORD: &str = "record s.toml --node db=store --time 2s --recovery 0s --final-timeout 100ms";

pub(crate) fn with_python(test: fn()) {
    if Path::new("/usr/bin/python3").exists() {
        test()
    } else {
        println!("SKIPPED: python3 is not installed")
    }
}

/// Returns a folder with a story, and with a store in which the key 0 has data.
fn cluster(check: &str, fault: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let story = format!(
        "[[node]]\nname = 'db'\nrun = ['not-installed']\n[[node]]\nname = 'other'\nrun = ['not-installed']\n\
         [[client]]\nname = 'c'\ncount = 2\nrate = 100\nadapter = ['/usr/bin/python3', 'db.py', 'db', '{fault}']\n[check]\n{check}"
    );
    fs::create_dir(folder.path().join("store")).unwrap();
    for (name, text) in [("s.toml", &*story), ("db.py", include_str!("recording.py")), ("store/0", "7\n")] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

pub(crate) fn read(folder: &TempDir, name: &str) -> String {
    fs::read_to_string(folder.path().join(name)).unwrap_or_default()
}

fn edited(from: &str, to: &str) -> TempDir {
    let folder = cluster(KV, "none");
    fs::write(folder.path().join("s.toml"), read(&folder, "s.toml").replace(from, to)).unwrap();
    folder
}

/// Returns the command with which a recording says that its file is checked.
fn suggested(stderr: &str) -> &str {
    stderr.lines().find_map(|line| line.split_once("later: stormglass ")).unwrap().1
}

pub(crate) fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

fn keys_are_fresh() {
    for check in [KV, SET, LISTS] {
        let folder = cluster(check, "none");
        call(folder.path(), RECORD).code(0);
        let second = call(folder.path(), RECORD).code(0);
        assert_eq!(call(folder.path(), suggested(&second.err)).code(0).out, second.out);
        assert!(!second.out.contains("unknown outcome"), "{}", second.out);
        assert_eq!(read(&folder, "store/0"), "7\n");

        let folder = cluster(check, "ignores-keys");
        call(folder.path(), RECORD).code(64).stderr("a fresh key has data already");
        assert_eq!(read(&folder, "store/0"), "7\n");
    }
    call(cluster("workload = 'bank'", "none").path(), RECORD).code(64).stderr("could change existing data");
}

fn foreign_data_ends_it() {
    for check in [KV, LISTS, "workload = 'txn-rw-register'"] {
        let folder = cluster(check, "ten-rows");
        fs::remove_file(folder.path().join("store/0")).unwrap();
        let rows = Vec::from_iter((1..10).map(|row| format!("store/{row}")));
        rows.iter().for_each(|row| fs::write(folder.path().join(row), "7\n").unwrap());
        call(folder.path(), RECORD).code(64).stderr("a fresh key has data already");
        assert!(rows.iter().all(|row| read(&folder, row) == "7\n"), "{check}");
    }
    let another_writer = cluster(KV, "shared");
    call(another_writer.path(), &RECORD.replace("2s", "20s"))
        .code(1)
        .stdout("a value that no client has written");
}

fn a_pass_needs_evidence() {
    for (check, fault, code, words) in [
        (KV, "forgets", 1, "NOT LINEARIZABLE"),
        (KV, "lies", 1, "NOT LINEARIZABLE"),
        ("model = 'kv'\nlevel = 'monotonic-reads'", "forgets", 1, "lost: "),
        ("model = 'kv'\nlevel = 'monotonic-reads'\nallow = ['lost']", "forgets", 0, "allowed, lost: "),
        // The probes of the recovery overwrite this key.
        ("model = 'kv'\nlevel = 'read-your-writes'", "loses-a-key", 1, "NOT "),
        (KV, "down", 3, "unavailable"),
        (KV, "read-only", 3, "no write was acknowledged"),
        (KV, "no-final", 3, "no adapter completed its final reads"),
        (SET, "no-final", 3, "no adapter completed its final reads"),
        (KV, "hangs", 0, "of unknown outcome"),
    ] {
        let folder = cluster(check, fault);
        let recorded = call(folder.path(), RECORD).code(code).stdout(words);
        assert_eq!(call(folder.path(), suggested(&recorded.err)).code(code).out, recorded.out);
    }
    call(cluster(KV, "babbles").path(), RECORD).code(64).stderr("printed: {oops");
}

fn targets_are_explicit() {
    let folder = cluster(KV, "none");
    for (arguments, words) in [
        ("", "--node <NAME=ADDRESS>"),
        ("--node db=", "expected NAME=HOST"),
        ("--node bd=store", "the nodes of the story are db, other"),
        ("--node other=store", "add --node db=ADDRESS"),
        ("--node db=store,db=store", "given twice"),
        ("--node db=store --out store/0", "is not replaced"),
    ] {
        call(folder.path(), &format!("record s.toml {arguments}")).code(64).stderr(words);
    }
    assert!(!folder.path().join("arguments").exists(), "an adapter has run");
    call(edited("'db', ", "'store', ").path(), RECORD).code(64).stderr("names no node");
    call(edited("rate = 100", "on = 'db'").path(), RECORD).code(64).stderr("runs adapters on the host");

    call(folder.path(), &format!("{RECORD} --node other=spare")).remark(RemarkKind::AddressUnused);
    let folder = edited("'none'", "'none', 'db://db:db@db:1,other:2/db', '--db', 'db={address of other}'");
    call(folder.path(), &format!("{RECORD} --node other=[::1]:9"))
        .code(0)
        .stderr("c1 connects to [::1]:9, store");
    assert_eq!(read(&folder, "arguments"), "db://db:db@store:1,[::1]:9/db --db db=[::1]:9");
}

#[expect(clippy::disallowed_methods, reason = "the test waits for real processes")]
pub(crate) fn eventually(holds: impl Fn() -> bool) -> bool {
    (0..3000).inspect(|_| std::thread::sleep(Duration::from_millis(10))).any(|_| holds())
}

fn a_killed_recording_is_valid() {
    for (check, options) in
        [(KV, "--model kv"), (SET, "--workload set"), (LISTS, "--workload txn-list-append")]
    {
        let folder = cluster(check, "hangs");
        let mut command = command(folder.path(), "record s.toml --node db=store --time 10m --out h");
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        let hangs = eventually(|| read(&folder, "pid").ends_with('\n'));
        signal(&child, Signal::KILL);
        child.wait().unwrap();
        assert!(hangs);
        call(folder.path(), &format!("check h {options}"))
            .code(3)
            .stdout("was stopped before")
            .stdout("of unknown outcome");
        let adapter = format!("/proc/{}/cwd", read(&folder, "pid").trim());
        assert!(eventually(|| !Path::new(&adapter).exists()), "the adapter still runs");
    }
}

fn an_adapter_that_never_starts() {
    let folder = edited("db.py", "misspelt.py");
    for line in ["record s.toml --node db=store --time 10h --out h", "check h --model kv"] {
        call(folder.path(), line).code(3).stdout("exited at every start").stdout("misspelt.py");
    }
}

fn signals_stop_the_first_process() {
    if !Command::new("unshare").args(["-Urpf", "true"]).status().is_ok_and(|status| status.success()) {
        return println!("SKIPPED: this needs user namespaces");
    }
    for (name, code) in [("TERM", 143), ("INT", 130), ("HUP", 129)] {
        let folder = cluster(KV, "none");
        // Within the namespace, process 1 is the command.
        let script = format!(
            "(until grep -qs workload h; do sleep 0.1; done; while kill -{name} $$; do sleep 0.1; done) & \
             exec \"$0\" record s.toml --node db=store --time 1m --recovery 1m --out h"
        );
        let mut command = Command::new("unshare");
        // The tests may run as a background job, which ignores SIGINT.
        command
            .args(["-Urpf", "env", "--default-signal", "sh", "-c", &script])
            .arg(std::env::current_exe().unwrap());
        finish(command.current_dir(&folder).env(AS_COMMAND, "1")).code(code);
    }
}

fn large_sets_are_rarely_read() {
    let folder = cluster("workload = 'set-full'", "none");
    fs::write(folder.path().join("s.toml"), read(&folder, "s.toml").replace("= 100", "= 1000")).unwrap();
    let mut command =
        command(folder.path(), "record s.toml --node db=store --time 10m --recovery 0s --out h");
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let lines = |op| read(&folder, "h").matches(&format!("\"op\":\"{op}\"")).count();
    let has_grown = eventually(|| lines("add") > 2000);
    signal(&child, Signal::TERM);
    assert!(child.wait().unwrap().success() && has_grown);
    assert!(lines("read") < lines("add") / 2);
}

fn examples_take_addresses() {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/examples/servers");
    for name in ["etcd", "galera", "mongodb", "nats", "postgres", "redis", "sentinel", "zookeeper"] {
        let nodes = match name {
            "redis" => "db=a",
            "postgres" => "db1=a,db2=b",
            _ => "db1=a,db2=b,db3=c",
        };
        // The file is refused after the story was accepted, and before any adapter runs.
        call(&examples, &format!("record {name}.toml --node {nodes} --out -"))
            .code(64)
            .stderr("give --out a file");
    }
}

fn every_format_opens() {
    let folder = tempfile::tempdir().unwrap();
    let check = |text: &str, options: &str| {
        fs::write(folder.path().join("h"), text).unwrap();
        let input = fs::File::open(folder.path().join("h")).unwrap();
        finish(command(folder.path(), &format!("check - --workload set {options}")).stdin(input))
    };
    let first = include_str!("samples/recording-1.jsonl");
    check(first, "").code(0).stdout("format 1");
    let unfinished = String::from_iter(first.split_inclusive('\n').filter(|line| !line.contains("final")));
    check(&unfinished, "").code(3).stdout("was stopped before");

    let second = include_str!("samples/recording-2.jsonl");
    check(second, "").code(0).stdout("at 127.0.0.1 (c1): ");
    check(&format!("\u{feff}{}", second.replace('\n', "\r\n")), "--json").code(0).stdout("\"addresses\"");
    check(&second[..second.len() - 5], "--html h.html").code(3).stdout("was stopped before");
    assert!(read(&folder, "h.html").contains("was stopped before"));
    check(&second.replace("format 2", "format 3"), "").code(64).stderr("needs a later Stormglass");
    check(&second.repeat(2), "").code(64).stderr("expected one recording");
}

fn a_signal_ends_the_check() {
    let folder = cluster(KV, "none");
    let mut command = command(folder.path(), "record s.toml --node db=store --time 2s --recovery 0s --out h");
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    // The check opens the history again, and then waits for this pipe.
    let history = folder.path().join("h");
    assert!(eventually(|| history.exists()));
    finish(Command::new("sh").args(["-c", "mkfifo pipe && mv pipe h"]).current_dir(&folder)).code(0);
    let mut writer = Command::new("timeout");
    writer.args(["60", "sh", "-c", &format!("exec 3>h; kill {}; sleep 1", child.id())]);
    finish(writer.current_dir(&folder)).code(0);
    assert_eq!(child.wait().unwrap().code(), Some(143));
}
