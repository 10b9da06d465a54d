//! The first page of `--help`: the commands in groups, and examples.

use std::ffi::OsString;

use clap::Command;

use crate::support::WIDTH;

/// The groups with their commands. Any other command is one of the built-in systems.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Get started", &["demo", "init", "compose", "generate"]),
    ("Run stories", &["run", "fuzz", "rehearse", "list", "explore", "merge", "record"]),
    ("Test without a story", &["exec", "check", "maelstrom", "cargo"]),
    ("Understand a failure", &["replay", "shrink", "confirm", "explain", "debug", "inspect", "bundle"]),
    ("Test the tests", &["determinism", "bugs", "mutants"]),
];

const STORY: &str = "\
A story is a test scenario: nodes, clients, faults and checks. It is a TOML file, a Rust function,
or built in, such as raft/swarm. A story and a seed give one run. A finding is a failed run in a
file. Commands take a run as STORY --seed N [--bug NAME], as STORY:SEED[:BUG], or as a finding.";

const EXAMPLES: &str = "  Replay a seed, and understand a failure
    stormglass replay raft --seed 42 --logs
    stormglass replay story.toml:42 --html report.html
    stormglass shrink findings/NAME.json
  Fuzz, here or in CI. Findings go to findings/
    stormglass fuzz raft/swarm --seeds 100 --from 0 --jobs 4 --fail-fast
    stormglass fuzz story.toml --time 10m --junit junit.xml --json result.json
    stormglass fuzz story.toml --seeds 1000 --from nightly-17 --shard 1/4 --findings out
    stormglass merge part1.json part2.json --junit junit.xml
    stormglass exec --seeds 500 -- ./flaky-test
  Check a history: one that a run exported, or one from a real cluster
    stormglass run raft --seed 42 --history history.jsonl
    stormglass check history.jsonl
    stormglass check jepsen.edn --model cas-register --html report.html
    stormglass check ops.jsonl --model kv --level sequential
";

const COMMAND_EXAMPLES: [[&str; 2]; 3] = [
    ["run", "  stormglass run story.toml\n  stormglass run raft --seed 42 --logs"],
    [
        "replay",
        "  stormglass replay story.toml --seed 42\n  stormglass replay findings/NAME.json --html report.html",
    ],
    ["shrink", "  stormglass shrink findings/NAME.json\n  stormglass shrink story.toml:42 -o small.json"],
];

/// Turns `help maelstrom …` into `maelstrom help …`, because that command parses its own arguments.
pub(super) fn forwarded(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.starts_with(&["help".into(), "maelstrom".into()]) {
        arguments.swap(0, 1);
    }
    arguments
}

/// Replaces clap's single list of the subcommands.
pub(super) fn grouped(mut command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let section = |title: &str, lines: String| {
        if lines.is_empty() { lines } else { format!("{style}{title}:{style:#}\n{lines}\n") }
    };
    let line = |it: &Command| format!("  {:<13}{}\n", it.get_name(), it.get_about().unwrap_or_default());
    let mut text = String::new();
    for (title, names) in GROUPS {
        let commands = names.iter().filter_map(|name| command.find_subcommand(name));
        text += &section(title, commands.map(line).collect());
    }
    let is_other =
        |it: &&Command| !it.is_hide_set() && GROUPS.iter().all(|(_, names)| !names.contains(&it.get_name()));
    text += &section("Built-in systems", command.get_subcommands().filter(is_other).map(line).collect());
    // A program without the front ends can run none of the examples.
    if command.find_subcommand("exec").is_some() {
        text += &section("Examples", EXAMPLES.to_owned());
        for [name, lines] in COMMAND_EXAMPLES {
            command = command
                .mut_subcommand(name, |it| it.after_help(format!("{style}Examples:{style:#}\n{lines}")));
        }
    }
    command.max_term_width(WIDTH).help_template(format!(
        "{{about}}\n\n{STORY}\n\n{{usage-heading}} {{usage}}\n\n{text}{style}Options:{style:#}\n{{options}}{{after-help}}"
    ))
}
