//! Runs the command in a PID namespace that has no `/proc` of its own, as some sandboxes do.

use std::path::Path;
use std::process::Command;

use crate::Test;
use crate::executables::story;
use crate::shell::{AS_COMMAND, Finished, finish};

pub(crate) const TESTS: &[Test] =
    &[("pid_namespace::an_outer_proc_changes_no_result", an_outer_proc_changes_no_result)];

/// Runs a shell command with a private `/proc`, in which a wrong PID cannot name a process of the
/// host. `$0` is the command under test.
fn confined(folder: &Path, line: &str) -> Finished {
    let mut command = Command::new("sh");
    command.args(["-c", r#"unshare -Urnpf --mount-proc sh -c "$1" "$0""#]);
    finish(command.arg(std::env::current_exe().unwrap()).arg(line).env(AS_COMMAND, "1").current_dir(folder))
}

fn an_outer_proc_changes_no_result() {
    let toml = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']";
    let Some(folder) = story(toml, "x=$(seq 400000); cat /proc/$$/statm /proc/$$/maps; exit 1") else {
        return;
    };
    let folder = folder.path();
    if confined(folder, "unshare -pf true").code != Some(0) {
        return println!("SKIPPED: the test of an outer /proc needs user and PID namespaces");
    }
    let run = r#""$0" run s.toml --seed 1 --logs"#;
    let own = confined(folder, run).code(1).stderr("r-xp");
    assert_eq!(confined(folder, &format!("unshare -pf {run}")).code(1).err, own.err);

    // Workers reach the journal of recorded inputs through `/proc`.
    confined(folder, r#"unshare -pf "$0" fuzz s.toml --from 1 --seeds 1"#).code(1);
    std::fs::write(folder.join("c.sh"), "exit 0").unwrap();
    confined(folder, r#""$0" replay findings/s.toml-1.json --inputs recorded"#).code(1).stdout("exit code 1");
}
