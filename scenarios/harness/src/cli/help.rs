//! The first page of `--help`: the commands in groups, and examples.

use std::ffi::OsString;

use clap::Command;

/// The groups with their commands. Any other command is one of the built-in systems.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Get started", &["demo", "init", "compose", "generate"]),
    ("Run stories", &["run", "fuzz", "list", "explore", "merge", "record"]),
    ("Test without a story", &["exec", "check", "maelstrom", "cargo"]),
    ("Understand a failure", &["replay", "shrink", "confirm", "explain", "debug", "inspect", "bundle"]),
    ("Test the tests", &["determinism", "bugs", "mutants"]),
];

const STORY: &str = "A story is a test scenario: nodes, clients, faults and checks. It is a TOML file that names programs, or \
                     a\nRust function. One story and one seed give one run.";

/// Command lines, and what each does.
const EXAMPLES: [[&str; 2]; 6] = [
    ["init", "write story.toml for the application in this folder"],
    ["fuzz story.toml --seeds 100", "run a story under 100 seeds; failures go to findings/"],
    ["shrink findings/NAME.json", "keep only the faults that a failure needs"],
    ["replay findings/NAME.json --html p.html", "repeat it, and write an HTML report"],
    ["exec --seeds 500 -- ./flaky-test", "print the seeds at which a program fails"],
    ["check history.edn --model kv", "check a history from a real cluster"],
];

/// Turns `help maelstrom …` into `maelstrom help …`. That command parses its own arguments, so only
/// it can describe them.
pub(super) fn forwarded(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.starts_with(&["help".into(), "maelstrom".into()]) {
        arguments.swap(0, 1);
    }
    arguments
}

/// Replaces clap's single list of the subcommands.
pub(super) fn grouped(command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let section = |title: &str, lines: String| match lines.is_empty() {
        true => lines,
        false => format!("{style}{title}:{style:#}\n{lines}\n"),
    };
    let line = |it: &Command| format!("  {:<13}{}\n", it.get_name(), it.get_about().unwrap_or_default());
    let mut text = String::new();
    for (title, names) in GROUPS {
        text += &section(
            title,
            names.iter().filter_map(|name| command.find_subcommand(name)).map(line).collect(),
        );
    }
    let is_other =
        |it: &&Command| !it.is_hide_set() && GROUPS.iter().all(|(_, names)| !names.contains(&it.get_name()));
    text += &section("Built-in systems", command.get_subcommands().filter(is_other).map(line).collect());
    // A program without the front ends can run none of the examples.
    let examples = EXAMPLES.iter().filter(|_| command.find_subcommand("exec").is_some());
    text += &section(
        "Examples",
        examples.map(|[words, what]| format!("  stormglass {words:<41}{what}\n")).collect(),
    );
    command.help_template(format!(
        "{{about}}\n\n{STORY}\n\n{{usage-heading}} {{usage}}\n\n{text}{style}Options:{style:#}\n{{options}}{{after-help}}"
    ))
}
