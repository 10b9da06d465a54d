//! The story files and the stored files of earlier versions.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::{env, fs};

use stormglass_harness::{Finding, Verdict};
use stormglass_sim::process::{Program, check_tracing};
use tempfile::TempDir;

use crate::Test;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("released::files_open", files_open),
    ("released::files_of_format_9_replay", files_of_format_9_replay),
    ("released::stories_run", stories_run),
    ("released::known_failures_and_results_work", known_failures_and_results_work),
];

const FINDING: &str = "bad.toml-3-pos.json";

/// Returns a folder with copies of the files; `None` if these programs cannot run here.
fn copies(programs: &[&str]) -> Option<TempDir> {
    let found = programs.iter().try_for_each(|name| Program::new(name).find().map(drop));
    check_tracing().and(found).inspect_err(|why| println!("SKIPPED: released story files: {why}")).ok()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/0.2.0");
    let folder = tempfile::tempdir().unwrap();
    for file in ["stories", "findings"].into_iter().flat_map(|part| fs::read_dir(source.join(part)).unwrap())
    {
        let file = file.unwrap();
        fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
    }
    Some(folder)
}

fn files_open() {
    let Some(folder) = copies(&["/usr/bin/python3"]) else { return };
    let folder = folder.path();
    // Reading a story only looks for its programs.
    for server in ["etcd", "redis-server"] {
        symlink("/bin/false", folder.join(server)).unwrap();
    }
    let path = env::join_paths([folder, Path::new("/usr/bin"), Path::new("/bin")]).unwrap();
    for story in ["bad.toml", "etcd.toml", "postgres.toml", "redis.toml"] {
        finish(command(folder, &format!("list {story}")).env("PATH", &path)).code(0).stdout(story);
    }
    let expected = Finding::load(&folder.join(FINDING)).unwrap().expected.unwrap();
    assert_eq!((expected.seed, expected.verdict, expected.weather.len()), (3, Verdict::Safety, 3));
    assert!(expected.fall.unwrap().witness.contains("tocommit(10) is out of range"));
    // The stand-in for etcd fails, too: the replay recognises the failure, in a run with another digest.
    let replayed = finish(command(folder, &format!("replay {FINDING}")).env("PATH", &path));
    replayed.stderr("program etcd").stderr("digest was");
}

fn files_of_format_9_replay() {
    let Some(folder) = crate::executables::story("", "") else { return };
    let folder = folder.path();
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/format-9");
    let [bundle, command, finding] =
        ["lock.toml-1.min.bundle", "false-6ec6fb.exec.toml", "false-6ec6fb-1781438704.min.json"];
    for file in [bundle, "store/test.json"] {
        fs::create_dir_all(folder.join("store")).unwrap();
        fs::copy(samples.join(file), folder.join(file)).unwrap();
    }
    fs::create_dir(folder.join("findings")).unwrap();
    for file in [command, finding] {
        // The saved command names the folder in which it ran.
        let text = fs::read_to_string(samples.join(file)).unwrap();
        fs::write(
            folder.join("findings").join(file),
            text.replace("/tmp/samples/ex", folder.to_str().unwrap()),
        )
        .unwrap();
    }
    call(folder, &format!("replay findings/{finding}")).code(1).stdout("exit code 1");
    call(folder, "maelstrom with store replay maelstrom/echo:1").code(3).stdout("messages in one second");
    // The program in the bundle is for x86-64, and its story file has the key `edition`.
    if cfg!(target_arch = "x86_64") {
        call(folder, &format!("replay {bundle}")).code(1).stdout("stale lock");
    }
}

fn stories_run() {
    for (server, story) in [("/usr/bin/redis-server", "redis.toml"), ("/usr/bin/etcd", "etcd.toml")] {
        let Some(folder) = copies(&[server, "/usr/bin/python3"]) else { continue };
        let mut run = command(folder.path(), &format!("run {story} --seed 1 --timeout 5m"));
        finish(run.env("PATH", "/usr/bin")).code(0).stdout("ok after");
    }
}

fn known_failures_and_results_work() {
    let Some(folder) = crate::executables::story("", "") else { return };
    let folder = folder.path();
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/0.2.1")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), folder.join(file.file_name())).unwrap();
    }
    call(folder, "merge campaign.json").code(1);
    call(folder, "merge campaign.json --known known.txt").code(0);
    let mut cc = std::process::Command::new("cc");
    finish(cc.args("-Os -static -nostdlib -o lock-server lock-server.c".split(' ')).current_dir(folder))
        .code(0);
    call(folder, "fuzz lock.toml --from 1 --seeds 4 --known known.txt").code(0).stdout("only known failures");
}
