//! Runs the commands of "Check a recorded history" that need Python or a real etcd cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::Test;
use crate::shell::{AS_COMMAND, Finished, finish};

pub(crate) const TESTS: &[Test] = &[
    ("recording_guide::model_programs", model_programs),
    ("recording_guide::a_real_etcd_cluster", a_real_etcd_cluster),
];

const GUIDE: &str = include_str!("../../../../docs/start/check-a-history.md");

struct Example {
    typed: &'static str,
    shown: &'static str,
}

/// Returns the guide's commands that contain `word`.
fn examples(word: &str) -> Vec<Example> {
    let sessions = GUIDE.split("```").filter_map(|block| block.strip_prefix("text\n$ ")?.split_once('\n'));
    sessions
        .filter(|(typed, _)| typed.contains(word))
        .map(|(typed, shown)| Example { typed, shown })
        .collect()
}

/// Returns a folder with the command and the examples of a clone.
fn clone() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/examples");
    fs::create_dir(folder.path().join("docs")).unwrap();
    finish(Command::new("cp").arg("-r").arg(examples).arg(folder.path().join("docs"))).code(0);
    symlink(std::env::current_exe().unwrap(), folder.path().join("stormglass")).unwrap();
    folder
}

fn shell(folder: &TempDir, line: &str) -> Finished {
    let path = format!("{}:/usr/bin:/bin:/usr/sbin", folder.path().display());
    finish(
        Command::new("sh")
            .args(["-c", line])
            .current_dir(folder)
            .env_clear()
            .env(AS_COMMAND, "1")
            .env("PATH", path),
    )
}

fn model_programs() {
    if !Path::new("/usr/bin/python3").exists() {
        return println!("SKIPPED: python3 is not installed");
    }
    let folder = clone();
    let examples = examples("--model-program");
    assert_eq!(examples.len(), 3);
    for Example { typed, shown } in examples {
        assert_eq!(shell(&folder, typed).code(1).out, shown);
    }
}

fn a_real_etcd_cluster() {
    const CONFINED: &str = "unshare -Urnpf --kill-child";
    let folder = clone();
    if shell(&folder, &format!("etcd --version && python3 -V && {CONFINED} ip link")).code != Some(0) {
        return println!("SKIPPED: this needs etcd, python3, ip and user namespaces");
    }
    let Example { typed, shown } = examples("stormglass record").remove(0);
    fs::write(folder.path().join("script"), include_str!("recording_etcd.sh")).unwrap();
    shell(&folder, &format!("{CONFINED} sh script '{typed}'")).code(0);
    let output = |name| shell(&folder, &format!("cat {name}.out"));
    output("unreachable").stdout("history.jsonl  undecided").stdout("refused").stdout("exit 3");
    shown.split(['…', '\n']).fold(output("faults"), Finished::stdout).stdout("exit 0");
    output("second").stdout("exit 0");
    output("serializable").stdout("NOT LINEARIZABLE").stdout("exit 1");
    assert_eq!(output("existing").out, "{\"output\": 77}\n".repeat(4));
}
