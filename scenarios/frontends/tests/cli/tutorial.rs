//! Follows the tutorials for applications and adapters: applies their edits, runs their commands and compares the output.
//! Also runs the README's example of a real server.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use crate::Test;
use crate::executables::story;
use crate::shell::{AS_COMMAND, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("tutorial::its_commands_work", its_commands_work),
    ("tutorial::the_adapter_finds_the_bug", the_adapter_finds_the_bug),
    ("tutorial::sentinel_loses_writes", sentinel_loses_writes),
];

/// The finding name and failure id printed in the tutorial. The test substitutes the actual ones,
/// which depend on the host's Python.
const SHOWN_FINDING: &str = "story.toml-2";
const SHOWN_ID: &str = "783b395b2b";

struct Reader<'a> {
    folder: &'a Path,
    seed: String,
    id: String,
}

impl Reader<'_> {
    /// Applies a diff in which added lines replace the removed line before them.
    fn edit(&self, diff: &str) {
        let (name, lines) = diff.trim_start_matches("--- ").split_once('\n').unwrap();
        let mut text = fs::read_to_string(self.folder.join(name)).unwrap();
        let mut position = 0;
        for line in lines.split_inclusive('\n') {
            match line.split_at(1) {
                ("-", old) => {
                    position = text.find(old).expect(old);
                    text.replace_range(position..position + old.len(), "");
                }
                ("+", new) => {
                    text.insert_str(position, new);
                    position += new.len();
                }
                (_, context) => assert!(text.contains(context), "{context}"),
            }
        }
        fs::write(self.folder.join(name), text).unwrap();
    }

    fn with_own_names(&self, text: &str) -> String {
        text.replace(SHOWN_FINDING, &format!("story.toml-{}", self.seed)).replace(SHOWN_ID, &self.id)
    }

    /// Runs the tutorial's command `typed`, adjusted to need as few runs as possible, and checks
    /// that it prints `shown`. In `shown`, `…` matches any text.
    fn run(&mut self, typed: &str, shown: &str) {
        let seed = self.seed.split('-').next().unwrap();
        let line = self
            .with_own_names(typed)
            .replace("--fail-fast", "--fail-fast -j1")
            .replace(" shrink ", " shrink --budget 1 ")
            .replace("--from 1 --seeds 30 --known", &format!("--from {seed} --seeds 1 --known"))
            .replace("--time 10m", "--tries 1")
            .replace("--seeds 30 --corpus corpus", "--from 1 --seeds 1");
        let mut shell = Command::new("sh");
        shell.args(["-c", &line]).current_dir(self.folder).env_clear().env(AS_COMMAND, "1");
        shell.env("PATH", format!("{}:/usr/bin:/bin", self.folder.display()));
        let ran = finish(shell.env("STORMGLASS_CACHE", self.folder.join("cache")));
        let shows_bug = ["--fail-fast", " shrink ", "--html"].iter().any(|word| typed.contains(word));
        let mut ran = ran.code(shows_bug.into());
        if typed.contains("--fail-fast") {
            let between =
                |start, end| ran.out.split_once(start).unwrap().1.split(end).next().unwrap().to_owned();
            self.seed = between("saved as findings/story.toml-", ".json");
            self.id = between("  id ", ",");
        }
        for part in self.with_own_names(shown).split(['…', '\n']) {
            ran = ran.stdout(part.trim());
        }
    }
}

fn its_commands_work() {
    if !Path::new("/usr/bin/python3").exists() {
        return println!("SKIPPED: python3 is not installed");
    }
    let Some(folder) = story("", "") else { return };
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    finish(Command::new("cp").arg("-r").arg(docs.join("examples/orders/.")).arg(folder.path())).code(0);
    symlink(std::env::current_exe().unwrap(), folder.path().join("stormglass")).unwrap();
    let mut reader = Reader { folder: folder.path(), seed: String::new(), id: String::new() };
    for block in fs::read_to_string(docs.join("start/application.md")).unwrap().split("```") {
        match block.split_once('\n') {
            Some(("diff", diff)) => reader.edit(diff),
            Some(("console", session)) => {
                for (typed, shown) in session.split("$ ").filter_map(|part| part.split_once('\n')) {
                    reader.run(typed, shown);
                }
            }
            Some(("yaml", workflow)) => {
                let mut steps = workflow.lines().filter_map(|line| line.trim().strip_prefix("- run: "));
                reader.run(steps.find(|step| step.starts_with("stormglass")).unwrap(), "result: ok");
            }
            _ => {}
        }
    }
    assert!(fs::read_to_string(folder.path().join("report.html")).unwrap().contains("done more than once"));
}

fn the_adapter_finds_the_bug() {
    if !Path::new("/usr/bin/python3").exists() {
        return println!("SKIPPED: python3 is not installed");
    }
    let Some(folder) = story("", "") else { return };
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    fs::copy(docs.join("examples/adapter/server.py"), folder.path().join("server.py")).unwrap();
    symlink(std::env::current_exe().unwrap(), folder.path().join("stormglass")).unwrap();
    let mut reader = Reader { folder: folder.path(), seed: String::new(), id: String::new() };
    for block in fs::read_to_string(docs.join("start/adapter.md")).unwrap().split("```") {
        match block.split_once('\n') {
            Some(("python", code)) => fs::write(folder.path().join("adapter.py"), code).unwrap(),
            Some(("toml", story)) => fs::write(folder.path().join("story.toml"), story).unwrap(),
            Some(("diff", diff)) => reader.edit(diff),
            Some(("console", session)) => {
                for (typed, shown) in session.split("$ ").filter_map(|part| part.split_once('\n')) {
                    reader.run(typed, shown);
                }
            }
            _ => {}
        }
    }
    assert!(!reader.id.is_empty(), "no command has found the bug");
}

fn sentinel_loses_writes() {
    if !["/usr/bin/redis-server", "/usr/bin/python3"].iter().all(|path| Path::new(path).exists()) {
        return println!("SKIPPED: Debian's redis-server and python3 are not installed");
    }
    let Some(folder) = story("", "") else { return };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    symlink(root.join("docs"), folder.path().join("docs")).unwrap();
    let readme = fs::read_to_string(root.join("README.md")).unwrap();
    let [line] =
        Vec::from_iter(readme.lines().filter_map(|line| line.strip_prefix("~/.cargo/bin/stormglass ")))[..]
    else {
        panic!("the README has one command without its output")
    };
    finish(command(folder.path(), line).env("PATH", "/usr/bin"))
        .code(1)
        .stdout("NOT LINEARIZABLE")
        .stdout(" lost");
    let files = fs::read_dir(folder.path().join("findings")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let finding = names.filter(|name| name.ends_with(".json")).min().unwrap();
    finish(command(folder.path(), &format!("shrink findings/{finding} --budget 2")).env("PATH", "/usr/bin"))
        .code(1)
        .stdout("  shrunk:  ");
}
