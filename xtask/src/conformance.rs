//! `cargo xtask conformance DIR`: checks recorded histories whose verdicts are known.
//!
//! Every `expected.tsv` below DIR lists files in its folder or below, one per line, tab-separated, after a line
//! with the names of the columns. Each file is given to `stormglass check`, and the columns say what it must answer:
//!
//! | columns besides `file` | expected |
//! | --- | --- |
//! | `model`, `flags`, `expected` | the verdict in its JSON output |
//! | `arguments`, `exit code` | the exit code |
//! | `workload`, `verdict …` | `valid`, `invalid` or `unknown` |
//! | `model`, `verdict` | `ok` or `illegal`; `model` may be missing for folders whose name says it |

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::ci::now;
use crate::program;

/// Check recorded histories and compare with the expected verdicts
#[derive(clap::Args)]
pub(crate) struct Conformance {
    /// The folder with the histories, at any depth. Default: the one in STORMGLASS_HISTORIES
    dir: Option<PathBuf>,
    /// The command `stormglass`. Default: build it
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// States that the search may explore for one history
    #[arg(long)]
    states: Option<u64>,
}

/// The environment variable that names a folder of histories for CI.
const FOLDER: &str = "STORMGLASS_HISTORIES";

/// The test histories in which no operation succeeded. Porcupine and Knossos call them linearizable,
/// whereas `check` gives no verdict.
const WITHOUT_OPERATIONS: [&str; 5] = [
    "etcd/etcd_095.log",
    "cas-register/good/mongodb-v0-ack-rollback-.edn",
    "cas-register/good/mongodb-v0-ack-rollback-9.edn",
    "cas-register/good/mongodb-v0-ack-rollback-10.edn",
    "cas-register/good/mongodb-v0-ack-rollback-11.edn",
];

/// Checks the histories that the environment names, if it does.
pub(crate) fn beside_the_repository() -> Result<(), String> {
    Conformance { dir: None, program: None, states: None }.run()
}

/// One line of an `expected.tsv`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Expected {
    file: PathBuf,
    by: By,
    verdict: String,
}

/// How a file is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct By {
    arguments: Vec<String>,
    answer: Answer,
}

/// The part of the command's answer that a list has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Verdict,
    ExitCode,
    /// The exit code in Jepsen's words.
    Validity,
    /// The exit code in Porcupine's words.
    Legality,
}

/// The result of one history.
struct Found {
    verdict: String,
    decided_by: String,
    took: Duration,
}

impl Conformance {
    pub(crate) fn run(&self) -> Result<(), String> {
        let Some(dir) = self.dir.clone().or_else(|| env::var_os(FOLDER).map(PathBuf::from)) else {
            println!("  SKIPPED: no history was checked, since no folder is given and {FOLDER} names none");
            return Ok(());
        };
        let mut lists = Vec::new();
        find(&dir, &mut lists)?;
        lists.sort();
        let all = lists.iter().map(|list| read(list)).collect::<Result<Vec<_>, _>>()?.concat();
        if all.is_empty() {
            return Err(format!("SKIPPED: no expected.tsv below {} lists a history", dir.display()));
        }
        let command = self.program.clone().map_or_else(program::build_debug, Ok)?;
        println!("{:<52} {:>16} {:>16}  {:<28} {:>10}", "file", "verdict", "expected", "", "ms");
        let (mut total, mut wrong) = (Duration::ZERO, Vec::new());
        for expected in &all {
            let name = expected.file.strip_prefix(&dir).unwrap_or(&expected.file).display().to_string();
            let found = self.check(expected, &command)?;
            let (verdict, wanted) = (&found.verdict, &expected.verdict);
            let ms = found.took.as_secs_f64() * 1000.0;
            println!("{name:<52} {verdict:>16} {wanted:>16}  {:<28} {ms:>10.3}", found.decided_by);
            total += found.took;
            if verdict == "undecided" && WITHOUT_OPERATIONS.iter().any(|file| expected.file.ends_with(file)) {
                println!(
                    "  known difference: no operation took place in {name}, so there is nothing to check"
                );
            } else if verdict != wanted {
                wrong.push(format!("{name}: {verdict}, and not {wanted}"));
            }
        }
        println!("{} histories, checked in {:.1} ms", all.len(), total.as_secs_f64() * 1000.0);
        match wrong.is_empty() {
            true => Ok(()),
            false => Err(format!("{} differ:\n{}", wrong.len(), wrong.join("\n"))),
        }
    }

    /// Checks a file as a user would.
    fn check(&self, expected: &Expected, command: &Path) -> Result<Found, String> {
        let By { arguments, answer } = &expected.by;
        let budget = self.states.filter(|_| *answer == Answer::Legality);
        let start = now();
        let output = Command::new(command)
            .args(["check", "--json"])
            .args(arguments)
            .args(budget.map(|states| format!("--budget={states}")))
            .arg(&expected.file)
            .output()
            .map_err(|error| format!("{}: {error}", command.display()))?;
        let took = start.elapsed();
        let results: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let verdict = match (answer, output.status.code()) {
            (Answer::ExitCode, Some(code)) => code.to_string(),
            (Answer::Validity, Some(0)) => "valid".to_owned(),
            (Answer::Validity, Some(1)) => "invalid".to_owned(),
            (Answer::Validity, Some(3)) => "unknown".to_owned(),
            (Answer::Legality, Some(0)) => "ok".to_owned(),
            (Answer::Legality, Some(1)) => "illegal".to_owned(),
            _ => results[0]["verdict"].as_str().unwrap_or("no result").to_owned(),
        };
        let ways = results[0]["decided_by"].as_object();
        let ways = ways.map(|ways| ways.keys().cloned().collect::<Vec<_>>().join(", "));
        Ok(Found { verdict, decided_by: ways.unwrap_or_default(), took })
    }
}

fn find(dir: &Path, lists: &mut Vec<PathBuf>) -> Result<(), String> {
    let entries = fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    for entry in entries {
        let path = entry.map_err(|error| format!("{}: {error}", dir.display()))?.path();
        if path.is_dir() {
            find(&path, lists)?;
        } else if path.file_name().is_some_and(|name| name == "expected.tsv") {
            lists.push(path);
        }
    }
    Ok(())
}

fn read(list: &Path) -> Result<Vec<Expected>, String> {
    let name = list.display();
    let text = fs::read_to_string(list).map_err(|error| format!("{name}: {error}"))?;
    let folder = list.parent().unwrap_or(Path::new(""));
    let all = parse(&text, folder).map_err(|error| format!("{name}:{error}"))?;
    if all.is_empty() {
        println!("SKIPPED: {name} has no rows with a verdict or an exit code");
    }
    Ok(all)
}

/// Parses a list; an error begins with the number of its line.
fn parse(text: &str, folder: &Path) -> Result<Vec<Expected>, String> {
    let mut lines = text.lines().enumerate();
    let columns: Vec<&str> = lines.next().map(|(_, line)| line.split('\t').collect()).unwrap_or_default();
    let column = |name: &str| columns.iter().position(|column| *column == name);
    let Some(file) = column("file") else { return Err("1: expected a column named file".to_owned()) };
    let verdict = columns.iter().position(|column| column.starts_with("verdict"));
    let Some(verdict) = column("exit code").or(verdict).or(column("expected")) else {
        // A list of another kind, for people.
        return Ok(Vec::new());
    };
    let mut all = Vec::new();
    for (index, line) in lines.filter(|(_, line)| !line.is_empty()) {
        let fields: Vec<&str> = line.split('\t').collect();
        let field = |column: usize| fields.get(column).copied().unwrap_or_default();
        let (file, verdict) = (field(file), field(verdict));
        let by = by(file, |name| column(name).map(field));
        let by = by.ok_or_else(|| format!("{}: expected a model, or a file below etcd or kv", index + 1))?;
        let known: &[&str] = match by.answer {
            Answer::Legality => &["ok", "illegal"],
            Answer::Verdict => &["linearizable", "not_linearizable", "holds", "violated"],
            Answer::ExitCode => &["0", "1", "3", "64"],
            Answer::Validity => &["valid", "invalid", "unknown"],
        };
        if !known.contains(&verdict) {
            let known = known.join(" or ");
            return Err(format!("{}: expected the verdict {known}; it is {verdict:?}", index + 1));
        }
        all.push(Expected { file: folder.join(file), by, verdict: verdict.to_owned() });
    }
    Ok(all)
}

/// Returns how a row is checked, by its fields; `None` if it lacks a model.
fn by<'a>(file: &str, field: impl Fn(&str) -> Option<&'a str>) -> Option<By> {
    let command = |line: &str, answer| {
        Some(By { arguments: line.split_whitespace().map(str::to_owned).collect(), answer })
    };
    if let Some(arguments) = field("arguments") {
        return command(arguments, Answer::ExitCode);
    }
    if let Some(workload) = field("workload") {
        return command(
            &format!("--workload {workload} {}", field("flags").unwrap_or_default()),
            Answer::Validity,
        );
    }
    let model = match field("model") {
        Some(model) => model,
        None if file.starts_with("etcd/") => "cas-register",
        None if file.starts_with("kv/") => "kv-lab",
        None => return None,
    };
    match field("flags") {
        Some(flags) => command(&format!("--model {model} {flags}"), Answer::Verdict),
        // These verdicts are Porcupine's, whose model assumes that a failed compare-and-set did compare.
        None => {
            let model = if model == "kv-lab" { "kv --missing-is-empty" } else { model };
            command(&format!("--model {model} --failed-cas compared"), Answer::Legality)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read() {
        let text = "file\tmodel\tverdict\na.jsonl\tkv\tok\n\nb.jsonl\tset\tillegal\n";
        let all = parse(text, Path::new("x")).unwrap();
        let read: Vec<_> = all.iter().map(|e| (e.file.to_str().unwrap(), e.verdict.as_str())).collect();
        assert_eq!(read, [("x/a.jsonl", "ok"), ("x/b.jsonl", "illegal")]);
        for (text, line, answer) in [
            (text, "--model kv --failed-cas compared", Answer::Legality),
            (
                "file\tmodel\tflags\texpected\na\tkv\t--initial 0\tviolated\n",
                "--model kv --initial 0",
                Answer::Verdict,
            ),
            ("file\targuments\texit code\twhy\na\t--model kv\t64\t\n", "--model kv", Answer::ExitCode),
            ("file\tworkload\tverdict of Maelstrom\na\techo\tinvalid\n", "--workload echo", Answer::Validity),
        ] {
            let arguments = line.split(' ').map(str::to_owned).collect();
            assert_eq!(parse(text, Path::new("")).unwrap()[0].by, By { arguments, answer });
        }
    }

    #[test]
    fn a_list_that_cannot_be_read_names_the_line() {
        let error = |text| parse(text, Path::new("")).unwrap_err();
        assert!(error("name\tverdict\n").starts_with("1: "));
        assert!(error("file\tmodel\tverdict\na\tkv\tok\nb\tkv\tgood\n").starts_with("3: "));
        assert!(error("file\tverdict\nsomewhere/a\tok\n").starts_with("2: "));
        assert!(error("file\tmodel\tflags\texpected\na\tkv\t\tok\n").starts_with("2: "));
    }

    #[test]
    fn a_wrong_expectation_is_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        // `true` and `false` stand in for a command that accepts or rejects the history.
        let run = |rows: &str, program: &str| {
            fs::write(folder.path().join("expected.tsv"), format!("file\tmodel\tverdict\n{rows}")).unwrap();
            Conformance { dir: Some(folder.path().into()), program: Some(program.into()), states: None }.run()
        };
        assert!(run("", "true").unwrap_err().starts_with("SKIPPED"));
        assert_eq!(run("a\tkv\tok", "true"), Ok(()));
        assert_eq!(run("a\tkv\tillegal", "false"), Ok(()));
        assert!(run("a\tkv\tok", "false").unwrap_err().contains("a: illegal, and not ok"));
        // The shell finds no script named `check`, so its exit code is not a verdict.
        assert!(run("a\tkv\tillegal", "sh").unwrap_err().contains("a: no result, and not illegal"));
    }
}
