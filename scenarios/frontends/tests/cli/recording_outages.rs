//! `record` with three servers of which a part does not recover, and with correct clusters that look similar.

use std::fs;
use std::process::Stdio;

use rustix::process::Signal;

use crate::Test;
use crate::recording::{eventually, read, signal, with_python};
use crate::shell::{Finished, RemarkKind, call, command};

pub(crate) const TESTS: &[Test] = &[
    ("recording_outages::refusing", || with_python(|| outages("refuses"))),
    ("recording_outages::closing", || with_python(|| outages("closes"))),
    ("recording_outages::hanging", || with_python(|| outages("hangs"))),
    ("recording_outages::missing_evidence", || with_python(missing_evidence)),
    ("recording_outages::look_alikes_pass", || with_python(look_alikes_pass)),
];

const LOST_SERVER: &str = "recovered and address == 'c'";

/// A cluster whose operations fail under a condition of `recording_outages.py`.
#[derive(Clone, Copy)]
struct Cluster {
    condition: &'static str,
    symptom: &'static str,
    is_idle: bool,
    policy: &'static str,
}

fn refusing(condition: &'static str) -> Cluster {
    Cluster { condition, symptom: "refuses", is_idle: false, policy: "auto" }
}

impl Cluster {
    /// Records until the history has enough operations. Returns the result, on which `record` and `check` agree.
    fn record(self) -> Finished {
        let Cluster { condition, symptom, is_idle, policy } = self;
        let folder = tempfile::tempdir().unwrap();
        let timeout = if symptom == "hangs" { "500ms" } else { "1m" };
        let story = format!(
            "[[node]]\nname = 'db'\ncount = 3\nrun = ['not-installed']\nidle = {is_idle}\n\
             [[client]]\nname = 'c'\ncount = 3\nrate = 200\nop-timeout = '{timeout}'\n\
             adapter = ['/usr/bin/python3', '-S', 'db.py', 'db{{index}}', {condition:?}, '{symptom}']\n\
             [check]\nmodel = 'kv'\npartial-outages = '{policy}'"
        );
        fs::write(folder.path().join("s.toml"), story).unwrap();
        fs::write(folder.path().join("db.py"), include_str!("recording_outages.py")).unwrap();
        let line =
            "record s.toml --node db1=a,db2=b,db3=c --out h --time 10m --recovery 0s --final-timeout 50ms";
        let child =
            command(folder.path(), line).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let has_worked = eventually(|| read(&folder, "h").lines().count() > 400);
        signal(&child, Signal::TERM);
        let recorded = child.wait_with_output().unwrap();
        assert!(has_worked, "{}", read(&folder, "h"));
        let checked = call(folder.path(), "check h --model kv").code(recorded.status.code().unwrap());
        assert_eq!(checked.out, String::from_utf8_lossy(&recorded.stdout));
        checked
    }
}

fn outages(symptom: &'static str) {
    for (condition, words) in [
        (LOST_SERVER, "c did not recover"),
        ("recovered and write and op['key'] % 1000 == 2", "a key cannot be written"),
        ("recovered and write and op['key'] % 4 == 2", "a key cannot be written"),
    ] {
        let policy = if condition == LOST_SERVER { "fail" } else { "auto" };
        Cluster { symptom, policy, ..refusing(condition) }.record().code(3).stdout(words);
    }
}

fn missing_evidence() {
    refusing("address != 'a'")
        .record()
        .code(3)
        .stdout("b and c never answered")
        .stdout("at b (c2): 0 answered");
    refusing("recovered and write").record().code(3).stdout("no write was acknowledged after the recovery");
    refusing("recovered and write and address == 'b'").record().code(3).stdout("b did not recover");
    Cluster { policy: "fail", ..refusing("address == 'b' and (recovered or count < 4)") }
        .record()
        .code(3)
        .stdout("b did not recover");
    refusing("'final' in op and address == 'b'").record().code(3).stdout("but not all final reads");
}

fn look_alikes_pass() {
    let read_only_followers = refusing("write and address != 'a'");
    let former_leader = refusing("write and address != ('b' if recovered else 'a')");
    let standby = Cluster { is_idle: true, symptom: "closes", ..refusing("address == 'c'") };
    let promoted_standby = Cluster { is_idle: true, ..refusing("address != ('b' if recovered else 'a')") };
    for cluster in [read_only_followers, former_leader, standby, promoted_standby] {
        let result = Cluster { policy: "fail", ..cluster }.record().code(0);
        assert!(!result.out.contains("warning"), "{}", result.out);
    }
    let undeclared_standby = refusing("address == 'c'");
    Cluster { policy: "warn", ..undeclared_standby }.record().code(0).stdout("warning: c never answered");
    undeclared_standby.record().code(3);
    Cluster { policy: "warn", ..refusing(LOST_SERVER) }
        .record()
        .remark(RemarkKind::DeclaredOutage)
        .remark(RemarkKind::FinalReadsUnfinished);
    let write_once = refusing("write and (values or address != 'a')");
    Cluster { policy: "warn", ..write_once }.record().code(0).stdout("warning: a key cannot be written");
    write_once.record().code(3);
}
