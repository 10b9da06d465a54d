//! The words of other tools for our commands and options.

use std::path::Path;

use clap::Command;

/// Two lists of names, separated by spaces.
struct Synonyms {
    /// Our names. The first one that exists is suggested.
    ours: &'static str,
    theirs: &'static str,
}

const fn of(ours: &'static str, theirs: &'static str) -> Synonyms {
    Synonyms { ours, theirs }
}

/// The commands of other tools that draw a run.
const DRAWING: &str = "visualize visualise view show plot render timeline";

const COMMANDS: &[Synonyms] = &[
    of("shrink", "minimize minimise min tmin cmin reduce simplify"),
    of("replay", "reproduce repro rerun repeat retry"),
    of("replay", DRAWING),
    of("fuzz", "test test-all campaign search stress soak hunt simulate sim"),
    of("check", "analyze analyse verify validate linearize linearizability lincheck"),
    of("init", "new create scaffold setup"),
    of("list", "ls stories tests scenarios"),
    of("debug", "gdb lldb attach"),
    of("inspect", "shell ssh"),
    of("explain", "why bisect triage diagnose"),
    of("explore", "exhaust model-check"),
    of("rehearse", "smoke dry-run doctor"),
    of("mutants", "mutate mutation"),
    of("merge", "combine"),
    of("bundle", "pack archive export"),
    of("generate", "completion completions man schema"),
];

const OPTIONS: &[Synonyms] = &[
    of("time shrink-time", "time-limit max-time max-total-time total-time fuzztime duration deadline for"),
    of(
        "seeds tries budget",
        "count runs iterations iters test-count tests cases num-seeds max-runs repeat attempts",
    ),
    of("budget", "max-states states"),
    of("jobs", "parallel parallelism concurrency procs test-threads"),
    of("fail-fast", "failfast bail exitfirst stop-on-failure first"),
    of("memory", "mem max-memory memory-limit rss-limit"),
    of("junit", "junitxml junit-xml junit-report xunit xml"),
    of("html", "visualize visualise visualization plot timeline"),
    of("coverage", "cov cover lcov coverprofile"),
    of("level", "consistency consistency-model consistency-models isolation"),
    of("model", "checker datatype type"),
    of("logs", "log nocapture no-capture show-output log-stderr"),
    of("findings", "artifacts artifact-prefix out-dir output-dir store"),
    of("shard", "partition"),
    of("corpus", "regressions"),
];

/// Options that name a kind of output, or a file whose extension does.
const OUTPUT_OPTIONS: &str = "format output-format message-format reporter report output out o";

fn ours(table: &[Synonyms], theirs: &str) -> impl Iterator<Item = &'static str> {
    let found = table.iter().filter(move |it| it.theirs.split(' ').any(|word| word == theirs));
    found.flat_map(|it| it.ours.split(' '))
}

/// Returns our name for a command.
pub(super) fn command(root: &Command, theirs: &str) -> Option<&'static str> {
    ours(COMMANDS, theirs).find(|name| root.find_subcommand(name).is_some())
}

/// Returns the arguments that our command needs to do what theirs does.
pub(super) fn further_arguments(theirs: &str) -> &'static [&'static str] {
    if DRAWING.split(' ').any(|word| word == theirs) { &["--html", "report.html"] } else { &[] }
}

/// Says where to find what another tool has as an option of this command.
pub(super) fn advice(command: &str, option: &str) -> Option<&'static str> {
    Some(match (command, option.trim_start_matches('-')) {
        ("fuzz" | "run", "nemesis" | "fault" | "faults" | "chaos") => {
            "the test chooses its faults, with `kinds` in [faults] of a story file, or with a `Weather` in Rust"
        }
        ("fuzz" | "run", "nodes" | "node-count" | "servers" | "replicas") => {
            "the test says how many nodes it has, with `count` in a story file. If it draws that number, \
             `--setting NAME=VALUE` fixes it"
        }
        ("list", "bugs") => {
            "`list` always names the planted bugs that each story catches, and `bugs SYSTEM` runs them"
        }
        _ => return None,
    })
}

/// Replaces an unknown option among `words` by the one that `command` has for its purpose.
pub(super) fn replace_option(command: &Command, unknown: &str, words: &[String]) -> Option<Vec<String>> {
    let mut words = words.to_vec();
    let find_option = |name: &str| command.get_arguments().find(|it| it.get_long() == Some(name));
    let at = words.iter().position(|word| word.split('=').next() == Some(unknown))?;
    if let Some(value) = words[at].split_once('=').map(|(_, value)| value.to_owned()) {
        words.insert(at + 1, value);
    }
    let theirs = unknown.trim_start_matches('-').replace('_', "-");
    if !OUTPUT_OPTIONS.split(' ').any(|it| it == theirs) {
        words[at] = format!("--{}", ours(OPTIONS, &theirs).find(|name| find_option(name).is_some())?);
        return Some(words);
    }
    // An option such as `--format json` or `--output a.xml` becomes our option for that kind of output.
    let value = words.get(at + 1)?.clone();
    let extension = Path::new(&value).extension().and_then(|it| it.to_str());
    let name = match extension.unwrap_or(&value) {
        "json" => "json",
        "xml" | "junit" => "junit",
        "md" | "markdown" => "markdown",
        "info" | "lcov" => "coverage",
        "html" | "htm" => "html",
        _ if theirs.ends_with("format") => return None,
        _ => "html",
    };
    let option = find_option(name)?;
    words[at] = format!("--{name}");
    // `--json` needs no file.
    if !option.get_action().takes_values() || extension.is_none() && name == "json" {
        words.remove(at + 1);
    } else if extension.is_none() && value == name {
        // The value was the name of a format, so suggest a placeholder such as FILE.
        words[at + 1] = option.get_value_names()?.first()?.to_string();
    }
    Some(words)
}
