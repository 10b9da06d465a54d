//! The output that the guides show.

use std::env;
use std::path::Path;
use std::process::Command;

use super::{bare, blocks, guides, root};

#[test]
fn check_commands_print_what_the_guides_show() {
    let program = env!("CARGO_BIN_EXE_stormglass");
    let mut seen = 0;
    // The README checks a history that its earlier commands write, and has a test of its own in `builds.rs`.
    for (name, guide) in guides().into_iter().filter(|(name, _)| name != "README.md") {
        for block in blocks(&guide, "console") {
            for part in block.split("$ ").filter(|part| part.starts_with("stormglass check ")) {
                seen += 1;
                let (typed, shown) = part.split_once('\n').expect("a command and its output");
                let mut words = typed.split_whitespace().skip(1);
                let ran = Command::new(program)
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

/// Returns whether the lines of `shown` are among those of `output`, in their order. `…` stands for any lines, and a line is
/// compared up to its first path or time of the reader's machine.
fn contains_in_order(output: &str, shown: &str) -> bool {
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    // Names are longer here than in the guide, so a line may be wrapped.
    let pairs = output.lines().zip(output.lines().skip(1).chain([""]));
    let mut lines = pairs.flat_map(|(line, next)| [words(line), words(&format!("{line} {next}"))]);
    shown.lines().map(words).filter(|line| !line.is_empty() && line != "…").all(|line| {
        match ["tests/", "file://", "took …"].iter().find_map(|path| line.split_once(path)) {
            Some((start, _)) => lines.any(|other| other.starts_with(start)),
            None => lines.any(|other| other == line),
        }
    })
}

/// Removes the package, profile and features of this build from a printed command, since the reader has others.
fn without_build_options(line: &str) -> String {
    match (line.split_once("cargo test "), line.split_once(" --test ")) {
        (Some((start, _)), Some((_, end))) => format!("{start}cargo test --test {end}"),
        _ => line.to_owned(),
    }
}

/// Runs the `cargo test` commands of a part of a guide, whose test program `name` is `module` here. Compares their output with the
/// guide, and returns how many there are.
fn test_program(part: &str, name: &str, module: &str, folder: &Path) -> usize {
    let spellings = [
        (format!("{name}/"), format!("guides/{module}/")),
        (format!("/{name}."), format!("/guides.{module}.")),
        (format!("--test {name}"), "--test guides".to_owned()),
        ("test every".to_owned(), format!("test {module}::every")),
    ];
    let commands = blocks(part, "console").into_iter().flat_map(|block| block.split("$ ").skip(1));
    let commands =
        commands.filter(|command| command.lines().next().is_some_and(|it| it.contains("cargo test")));
    let commands = commands.inspect(|command| {
        let command =
            spellings.iter().fold(command.to_string(), |text, (there, here)| text.replace(there, here));
        let (typed, shown) = command.split_once('\n').expect("a command and its output");
        let mut program = Command::new(env::current_exe().expect("it has a path"));
        program
            .env_remove("STORMGLASS_SEED")
            .env_remove("RUST_BACKTRACE")
            .envs(typed.split(' ').next().and_then(|word| word.split_once('=')));
        match typed.split_once(" -- ") {
            // Which finding is printed first depends on the number of processes.
            Some((_, words)) if words.contains("fuzz --") => {
                program.args(words.split(' ')).args(["--jobs=1", &format!("guides/{module}/")])
            }
            Some((_, words)) => program.args(words.split(' ')),
            None => program.args(["--ignored", &format!("{module}::")]),
        };
        let ran = program.env("NO_COLOR", "1").current_dir(folder).output().expect("starts");
        let output = String::from_utf8_lossy(&ran.stdout);
        let output = output.lines().map(without_build_options).collect::<Vec<_>>().join("\n");
        assert!(
            contains_in_order(&output, shown),
            "{typed}\n{output}{}",
            String::from_utf8_lossy(&ran.stderr)
        );
    });
    commands.count()
}

#[test]
#[cfg(target_os = "linux")]
fn test_programs_print_what_the_guides_show() {
    let guides = guides();
    let guide = |file: &str| {
        let found = guides.iter().find(|(name, _)| name.ends_with(file));
        &found.expect("it is there").1
    };
    let folder = tempfile::tempdir().expect("a folder");
    assert_eq!(test_program(guide("/stories.md"), "counted_once", "counted_once", folder.path()), 2);
    for (file, name, commands) in [("first-test.md", "counted_once", 2), ("models.md", "numbers", 4)] {
        let (before, after) = guide(file).split_once("## Fix it").expect("a section with the fix");
        let seen = test_program(before, name, name, folder.path());
        assert_eq!(seen + test_program(after, name, &format!("{name}_fixed"), folder.path()), commands);
    }
}

#[test]
#[cfg(feature = "kv")]
fn the_commands_for_a_failure_print_what_the_guide_shows() {
    let guides = guides();
    let (_, guide) = guides.iter().find(|(name, _)| name.ends_with("/debugging.md")).expect("it is there");
    let folder = tempfile::tempdir().expect("a folder");
    let commands =
        blocks(guide, "console").into_iter().filter_map(|block| block.strip_prefix("$ stormglass "));
    let commands: Vec<_> =
        commands.filter_map(|it| it.split_once('\n')).filter(|(_, shown)| !shown.is_empty()).collect();
    assert!(!commands.is_empty());
    for (typed, shown) in commands {
        let mut program = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        program.args(typed.split(' ')).env("NO_COLOR", "1").env_remove("CARGO").current_dir(&folder);
        let output = String::from_utf8(program.output().expect("starts").stdout).expect("text");
        assert!(contains_in_order(&output, shown), "{typed}\n{output}");
    }
}
