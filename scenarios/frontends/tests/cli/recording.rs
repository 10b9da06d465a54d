//! `record`, with an adapter that keeps its data in a folder.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::Test;
use crate::shell::{call, command};

pub(crate) const TESTS: &[Test] = &[
    ("recording::keys_are_fresh", || with_python(keys_are_fresh)),
    ("recording::a_pass_needs_evidence", || with_python(a_pass_needs_evidence)),
    ("recording::targets_are_explicit", || with_python(targets_are_explicit)),
    ("recording::a_killed_recording_is_valid", || with_python(a_killed_recording_is_valid)),
];

const KV: &str = "model = 'kv'";
const SET: &str = "workload = 'set'";
const LISTS: &str = "workload = 'txn-list-append'";
const RECORD: &str = "record s.toml --node db=store --time 2s --recovery 1ms --final-timeout 100ms";

fn with_python(test: fn()) {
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

fn read(folder: &TempDir, name: &str) -> String {
    fs::read_to_string(folder.path().join(name)).unwrap_or_default()
}

fn edited(from: &str, to: &str) -> TempDir {
    let folder = cluster(KV, "none");
    fs::write(folder.path().join("s.toml"), read(&folder, "s.toml").replace(from, to)).unwrap();
    folder
}

fn keys_are_fresh() {
    for check in [KV, SET, LISTS] {
        let folder = cluster(check, "none");
        call(folder.path(), RECORD).code(0);
        let second = call(folder.path(), RECORD).code(0);
        let suggested = second.err.lines().find_map(|line| line.split_once("later: stormglass ")).unwrap().1;
        assert_eq!(call(folder.path(), suggested).code(0).out, second.out);
        assert!(!second.out.contains("unknown outcome"), "{}", second.out);
        assert_eq!(read(&folder, "store/0"), "7\n");

        let folder = cluster(check, "ignores-keys");
        call(folder.path(), RECORD).code(64).stderr("a fresh key has data already");
        assert_eq!(read(&folder, "store/0"), "7\n");
    }
    call(cluster("workload = 'bank'", "none").path(), RECORD).code(64).stderr("could change existing data");
}

fn a_pass_needs_evidence() {
    for (check, fault, code, words) in [
        (KV, "forgets", 1, "NOT LINEARIZABLE"),
        (KV, "lies", 1, "NOT LINEARIZABLE"),
        ("model = 'kv'\nlevel = 'monotonic-reads'", "forgets", 1, "lost: "),
        (KV, "down", 3, "unavailable"),
        (KV, "read-only", 3, "no write was acknowledged"),
        (KV, "no-final", 3, "no adapter completed its final reads"),
        (SET, "no-final", 3, "no adapter completed its final reads"),
        (KV, "hangs", 0, "of unknown outcome"),
    ] {
        call(cluster(check, fault).path(), RECORD).code(code).stdout(words);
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

    let folder = edited("'none'", "'none', 'db://db:db@db:1,other:2/db', '--db', 'db={address of other}'");
    call(folder.path(), &format!("{RECORD} --node other=[::1]:9"))
        .code(0)
        .stderr("c1 connects to [::1]:9, store");
    assert_eq!(read(&folder, "arguments"), "db://db:db@store:1,[::1]:9/db --db db=[::1]:9");
}

#[expect(clippy::disallowed_methods, reason = "the test waits for real processes")]
fn eventually(holds: impl Fn() -> bool) -> bool {
    (0..3000).inspect(|_| std::thread::sleep(Duration::from_millis(10))).any(|_| holds())
}

fn a_killed_recording_is_valid() {
    for (check, options, signal) in
        [(KV, "--model kv", Signal::KILL), (LISTS, "--workload txn-list-append", Signal::TERM)]
    {
        let folder = cluster(check, "hangs");
        let mut command = command(folder.path(), "record s.toml --node db=store --time 10m --out h");
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        let hangs = eventually(|| read(&folder, "pid").ends_with('\n'));
        kill_process(Pid::from_child(&child), signal).unwrap();
        child.wait().unwrap();
        assert!(hangs);
        call(folder.path(), &format!("check h {options}")).code(0).stdout("of unknown outcome");
        let adapter = format!("/proc/{}/cwd", read(&folder, "pid").trim());
        assert!(eventually(|| !Path::new(&adapter).exists()), "the adapter still runs");
    }
}
