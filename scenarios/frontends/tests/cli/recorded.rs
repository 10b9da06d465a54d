//! The recorded inputs of findings.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use stormglass::sim::process::Program;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("recorded::a_changed_machine_changes_no_replay", a_changed_machine_changes_no_replay),
    ("recorded::the_finding_of_another_failure_is_kept", the_finding_of_another_failure_is_kept),
    ("recorded::a_trace_that_cannot_be_saved_hides_nothing", a_trace_that_cannot_be_saved_hides_nothing),
    ("recorded::a_fix_is_tried", a_fix_is_tried),
    ("recorded::contents_are_stored_once_and_verified", contents_are_stored_once_and_verified),
    ("recorded::branches_record_what_they_read", branches_record_what_they_read),
    ("recorded::a_story_may_be_edited_during_its_campaign", a_story_may_be_edited_during_its_campaign),
    ("recorded::exec_and_debug_need_no_program", exec_and_debug_need_no_program),
];

pub(crate) const FINDING: &str = "findings/s.toml-1.json";
pub(crate) const FUZZ: &str = "fuzz s.toml --from 1 --seeds 1 --schedule random --jobs 1";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\nreadable = ['data']\n";

/// Returns a folder with a story whose client fails after it has looked at `data` in every way.
fn reading(more: &str) -> Option<TempDir> {
    let folder = story(&format!("{CLIENT}{more}"), "")?;
    let data = folder.path().canonicalize().unwrap().join("data");
    fs::create_dir(&data).unwrap();
    fs::write(data.join("code"), "3").unwrap();
    fs::write(data.join(OsStr::from_bytes(b"caf\xe9\x1b")), "private").unwrap();
    symlink("code", data.join("link")).unwrap();
    let script = "ls -l --full-time; cat * later /proc/self/maps; exit $(cat link)";
    fs::write(folder.path().join("c.sh"), format!("cd {}; {script}", data.display())).unwrap();
    Some(folder)
}

/// Returns such a folder with [`FINDING`].
pub(crate) fn found() -> Option<TempDir> {
    reading("").inspect(|folder| _ = call(folder.path(), FUZZ).code(1).stdout("exit code 3"))
}

/// Lets git track all files of a folder, so that none is private.
pub(crate) fn track(folder: &Path) {
    for words in [["init", "-q"], ["add", "-A"]] {
        assert!(
            std::process::Command::new("git").args(words).current_dir(folder).status().unwrap().success()
        );
    }
}

fn stored(folder: &Path, content: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(folder.join("findings/stormglass-inputs")).unwrap().map(|it| it.unwrap().path());
    all.filter(|path| fs::read(path).unwrap() == content.as_bytes()).collect()
}

fn a_changed_machine_changes_no_replay() {
    let Some(folder) = found() else { return };
    let (folder, replay) = (folder.path(), format!("replay {FINDING}"));
    let first = call(folder, &replay).code(1).stdout("inputs:  as recorded");
    assert_eq!(first.err, "");
    fs::write(folder.join("data/later"), "4").unwrap();
    fs::remove_file(folder.join("data/link")).unwrap();
    symlink("later", folder.join("data/link")).unwrap();
    fs::set_permissions(folder.join("data/code"), fs::Permissions::from_mode(0o700)).unwrap();
    let again = call(folder, &replay).code(1).stderr("using the recorded inputs");
    assert_eq!(again.stderr("data/code, ").stderr("data/later, ").stderr("data/link\n").out, first.out);
    call(folder, &format!("{replay} --inputs current"))
        .code(1)
        .stdout("exit code 4")
        .stderr("using the current");

    fs::remove_dir_all(folder.join("data")).unwrap();
    _ = ["s.toml", "c.sh"].map(|name| fs::remove_file(folder.join(name)).unwrap());
    assert_eq!(finish(command(folder, &replay).env("PATH", "/nowhere")).code(1).out, first.out);
    call(folder, &format!("shrink {FINDING} --budget 3 -o small/f.json")).code(1);
    fs::remove_dir_all(folder.join("findings")).unwrap();
    call(folder, "replay small/f.json").code(1).stdout("exit code 3");
}

fn a_fix_is_tried() {
    let Some(folder) = found() else { return };
    let (folder, replay) = (folder.path(), format!("replay {FINDING}"));
    fs::write(folder.join("data/code"), "0").unwrap();
    call(folder, &replay)
        .code(0)
        .stderr("using the current")
        .stderr("data/code\n")
        .stdout("not seen in 18 runs; it failed in 8 of 8 before");
    call(folder, &format!("{replay} --inputs recorded")).code(1).stderr("data/code\n");
    call(folder, "replay s.toml:1 --inputs recorded").code(64).stderr("has no recorded inputs");

    fs::write(folder.join("data/code"), "3").unwrap();
    fs::create_dir(folder.join("new")).unwrap();
    fs::copy("/bin/true", folder.join("new/sh")).unwrap();
    finish(command(folder, &replay).env("PATH", folder.join("new"))).code(0).stderr("the program sh\n");
}

fn contents_are_stored_once_and_verified() {
    let Some(folder) = reading("") else { return };
    let (folder, replay) = (folder.path(), format!("replay {FINDING}"));
    track(folder);
    fs::set_permissions(folder.join("data/code"), fs::Permissions::from_mode(0o600)).unwrap();
    call(folder, &FUZZ.replace("seeds 1", "seeds 3")).code(1);
    let [copy] = &stored(folder, "3")[..] else { panic!("three findings share one copy") };
    assert_eq!(fs::metadata(copy).unwrap().mode() & 0o777, 0o600);
    fs::write(copy, "0").unwrap();
    call(folder, &replay).code(64).stderr("data/code (stormglass-inputs/").stderr("damaged");
    call(folder, FUZZ).code(1);
    call(folder, &replay).code(1);

    fs::remove_dir_all(folder.join("findings/stormglass-inputs")).unwrap();
    call(folder, &replay).code(1).stderr("lacks the recorded ones");
    fs::write(folder.join("data/later"), "").unwrap();
    call(folder, &replay).code(70).stderr("here the run repeats").stderr("no recorded inputs were used");
}

const NODE: &str = "[[node]]\nname = 'n'\nrun = ['sh', '-c', 'echo up; sleep 99']\nready = 'up'";

fn branches_record_what_they_read() {
    let Some(folder) = reading(&format!("phase = 'final'\n{NODE}")) else { return };
    let folder = folder.path();
    let toml = fs::read_to_string(folder.join("s.toml")).unwrap();
    fs::write(folder.join("s.toml"), format!("seeds_per_start = 8\n{toml}")).unwrap();
    call(folder, &FUZZ.replace("seeds 1", "seeds 3")).code(1);
    fs::remove_dir_all(folder.join("data")).unwrap();
    for seed in 1..=3 {
        call(folder, &format!("replay findings/s.toml-{seed}.json")).code(1).stdout("exit code 3");
    }
}

fn a_story_may_be_edited_during_its_campaign() {
    // Edit the script from `model-program`, the only program in a run that can write to the host.
    let toml = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n[check]\nmodel-program = 'echo edited >c.sh'";
    let script = r#"echo '{"op":"get","key":"x"}'; echo '{"output":1}'"#;
    let Some(folder) = story(toml, script) else { return };
    track(folder.path());
    let ran = call(folder.path(), FUZZ);
    assert_eq!(fs::read_to_string(folder.path().join("c.sh")).unwrap(), "edited\n", "{}", ran.err);
    assert_eq!(stored(folder.path(), script).len(), 1);
}

fn exec_and_debug_need_no_program() {
    let Some(folder) = story("", "kill -SEGV $$") else { return };
    let folder = folder.path();
    fs::copy("/bin/sh", folder.join("own")).unwrap();
    let ran = call(folder, "exec --seeds 1 --shrink-time 1ms -- ./own c.sh").code(1);
    let finding = ran.out.split_whitespace().find(|word| word.ends_with(".json")).unwrap();
    _ = ["own", "c.sh"].map(|name| fs::remove_file(folder.join(name)).unwrap());
    call(folder, &format!("replay {finding}")).code(1).stdout("signal 11").stderr("/own");
    match Program::new("gdb").find() {
        Ok(_) => _ = call(folder, &format!("debug {finding}")).code(1).stdout("/recorded/").stdout("kill ("),
        Err(why) => println!("SKIPPED: {why}"),
    }
}

fn the_finding_of_another_failure_is_kept() {
    let Some(folder) = story("[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']", "") else { return };
    let errors = ["the index is damaged", "the journal is missing"];
    for error in [errors[0], errors[1], errors[1]] {
        fs::write(folder.path().join("c.sh"), format!("echo 'fatal: {error}' >&2; exit 1")).unwrap();
        let out = call(folder.path(), FUZZ).code(1).out;
        let saved = out.split_whitespace().find(|word| word.starts_with("findings/")).unwrap();
        assert!(fs::read_to_string(folder.path().join(saved)).unwrap().contains(error), "{out}");
        call(folder.path(), "shrink s.toml:1 --schedule random --budget 1").code(1);
    }
    let names = fs::read_dir(folder.path().join("findings")).unwrap().map(|entry| entry.unwrap().path());
    let texts = Vec::from_iter(
        names.filter(|it| it.extension() == Some("json".as_ref())).flat_map(fs::read_to_string),
    );
    assert_eq!(errors.map(|error| texts.iter().filter(|text| text.contains(error)).count()), [2, 2]);
}

fn a_trace_that_cannot_be_saved_hides_nothing() {
    let Some(folder) = story("[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']", "exit 3") else { return };
    track(folder.path());
    call(folder.path(), FUZZ).code(1);
    // Even root cannot write a file in place of a folder.
    fs::create_dir(folder.path().join(FINDING).with_extension("trace.jsonl")).unwrap();
    call(folder.path(), &format!("replay {FINDING} --json")).code(1).stderr("the trace is not saved");
    call(folder.path(), &format!("replay {FINDING}")).code(1).stdout("was reproduced");
}
