//! The output that the guides show.

use std::path::{Path, PathBuf};
use std::{env, fs};

use super::{bare, blocks, guides, root};

#[test]
fn check_commands_print_what_the_guides_show() {
    let program = env!("CARGO_BIN_EXE_stormglass");
    let mut seen = 0;
    for (name, guide) in guides() {
        for block in blocks(&guide, "console") {
            for part in block.split("$ ").filter(|part| part.starts_with("stormglass check ")) {
                seen += 1;
                let (typed, shown) = part.split_once('\n').expect("a command and its output");
                let mut words = typed.split_whitespace().skip(1);
                let ran = std::process::Command::new(program)
                    .args(words.by_ref().take_while(|word| !word.starts_with(';')))
                    .env("NO_COLOR", "1")
                    .env_remove("CARGO")
                    .current_dir(root())
                    .output()
                    .expect("starts");
                let output = format!(
                    "{}{}",
                    String::from_utf8_lossy(&ran.stdout),
                    String::from_utf8_lossy(&ran.stderr)
                );
                assert_eq!(bare(&output), bare(shown), "{name}: {typed}");
            }
        }
    }
    assert!(seen >= 3, "{seen} commands");
}

/// Returns the path of an example of this package if it is built and not older than its sources: `--test guides` alone builds none.
fn example(name: &str) -> Option<PathBuf> {
    let built = env::current_exe().ok()?.parent()?.parent()?.join("examples").join(name);
    let since = |path: &Path| fs::metadata(path).and_then(|data| data.modified()).ok();
    let sources = fs::read_to_string(built.with_extension("d")).ok()?;
    let mut sources = sources.split_once(": ")?.1.split_whitespace().map(Path::new);
    let at = since(&built)?;
    sources.all(|source| since(source).is_some_and(|changed| changed <= at)).then_some(built)
}

/// Returns whether the lines of `shown` are among those of `output`, in their order; `…` stands for any lines.
fn contains_in_order(output: &str, shown: &str) -> bool {
    let mut lines = output.lines().map(str::trim);
    shown
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && *line != "…")
        .all(|line| lines.any(|other| other == line))
}

/// Runs the commands of a guide's story program, which is `example` here, compares their output with the guide, and returns how many there are.
fn story_program(part: &str, example: &str, program: &Path, folder: &Path) -> usize {
    let commands = blocks(part, "console").into_iter().flat_map(|block| block.split("$ ").skip(1));
    let commands = commands.filter_map(|command| command.strip_prefix("cargo run --example stories -- "));
    let commands = commands.inspect(|command| {
        let (words, shown) = command.split_once('\n').expect("a command and its output");
        // Which finding is printed first depends on the number of processes.
        let alone = words.starts_with("fuzz").then_some("--jobs=1");
        let ran = std::process::Command::new(program)
            .args(words.split_whitespace().chain(alone))
            .env("NO_COLOR", "1")
            .env("CARGO", "cargo")
            .current_dir(folder)
            .output()
            .expect("starts");
        let output = String::from_utf8_lossy(&ran.stdout)
            .replace(&format!("--example {example} "), "--example stories ");
        assert!(contains_in_order(&output, shown), "{words}\n{output}");
    });
    commands.count()
}

#[test]
fn story_programs_print_what_the_guides_show() {
    let names = ["turnstile", "numbers", "numbers_fixed"];
    let [Some(turnstile), Some(numbers), Some(fixed)] = names.map(example) else {
        assert!(env::var_os("STORMGLASS_CI_RUNNING").is_none(), "CI builds the examples");
        eprintln!("not tested: the examples are not built, or older than their sources");
        return;
    };
    let guides = guides();
    let guide = |file: &str| {
        let found = guides.iter().find(|(name, _)| name.ends_with(file));
        &found.expect("it is there").1
    };
    let folder = tempfile::tempdir().expect("a folder");
    let seen = story_program(guide("stories.md"), names[0], &turnstile, folder.path());
    assert_eq!(seen, 2, "commands");
    let (before, after) = guide("models.md").split_once("## Fix it").expect("a section with the fix");
    let seen = story_program(before, names[1], &numbers, folder.path());
    assert_eq!(seen + story_program(after, names[2], &fixed, folder.path()), 4, "commands");
}
