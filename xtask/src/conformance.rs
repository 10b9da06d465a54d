//! `cargo xtask conformance DIR`: checks recorded histories whose verdicts are known.
//!
//! Every `expected.tsv` below DIR lists files in its folder or below, one per line, tab-separated, after a line
//! with the names of the columns. The columns say how a list is checked:
//!
//! | columns besides `file` | checked by | expected |
//! | --- | --- | --- |
//! | `model`, `flags`, `expected` | `stormglass check` | the verdict of its `--json` |
//! | `arguments`, `exit code` | `stormglass check` | the exit code |
//! | `workload`, `verdict …` | `stormglass check --workload` | `valid`, `invalid` or `unknown` |
//! | `model`, `verdict` | the library | `ok` or `illegal`; `model` may be missing for folders whose name says it |

use std::env;
use std::fs;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use stormglass_checker::format::{FailedCas, Options, fields::Lines};
use stormglass_checker::models::{
    cas_register, counter, kv, lock, queue, register, set, stack, versioned_kv,
};
use stormglass_checker::{Budget, Paths, Verdict, check_by};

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
    #[arg(long, default_value_t = Budget::default().states)]
    states: u64,
}

/// The environment variable that names a folder of histories for CI.
const FOLDER: &str = "STORMGLASS_HISTORIES";

/// The Knossos test histories in which no operation succeeded. Knossos calls them linearizable,
/// whereas `check` gives no verdict.
const WITHOUT_OPERATIONS: [&str; 4] = [
    "cas-register/good/mongodb-v0-ack-rollback-.edn",
    "cas-register/good/mongodb-v0-ack-rollback-9.edn",
    "cas-register/good/mongodb-v0-ack-rollback-10.edn",
    "cas-register/good/mongodb-v0-ack-rollback-11.edn",
];

/// Checks the histories that the environment names, if it does.
pub(crate) fn beside_the_repository() -> Result<(), String> {
    Conformance { dir: None, program: None, states: Budget::default().states }.run()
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
enum By {
    Library { model: String },
    Command { arguments: Vec<String>, answer: Answer },
}

/// The part of the command's answer that a list has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Verdict,
    ExitCode,
    /// The exit code in Jepsen's words.
    Validity,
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
        let needs_command = all.iter().any(|expected| matches!(expected.by, By::Command { .. }));
        let command = match &self.program {
            None if needs_command => program::build_debug()?,
            given => given.clone().unwrap_or_default(),
        };
        println!("{:<52} {:>16} {:>16}  {:<28} {:>10}", "file", "verdict", "expected", "", "ms");
        let (mut total, mut wrong) = (Duration::ZERO, Vec::new());
        for expected in &all {
            let name = expected.file.strip_prefix(&dir).unwrap_or(&expected.file).display().to_string();
            let found = self.check(expected, &command)?;
            let (verdict, wanted) = (&found.verdict, &expected.verdict);
            let ms = found.took.as_secs_f64() * 1000.0;
            println!("{name:<52} {verdict:>16} {wanted:>16}  {:<28} {ms:>10.3}", found.decided_by);
            total += found.took;
            if verdict == "unreadable" && WITHOUT_OPERATIONS.iter().any(|file| expected.file.ends_with(file))
            {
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

    fn check(&self, expected: &Expected, command: &Path) -> Result<Found, String> {
        let model = match &expected.by {
            By::Command { arguments, answer } => {
                return by_command(command, &expected.file, arguments, *answer);
            }
            By::Library { model } => model,
        };
        match model.as_str() {
            "register" => self.check_as(&register::Register, expected),
            "cas-register" => self.check_as(&cas_register::CasRegister, expected),
            "kv" => self.check_as(&kv::Kv::default(), expected),
            "kv-lab" => self.check_as(&kv::Kv::lab(), expected),
            "versioned-kv" => self.check_as(&versioned_kv::VersionedKv, expected),
            "set" => self.check_as(&set::Set, expected),
            "counter" => self.check_as(&counter::Counter, expected),
            "queue" => self.check_as(&queue::Queue, expected),
            "stack" => self.check_as(&stack::Stack, expected),
            "lock" => self.check_as(&lock::Lock, expected),
            unknown => Err(format!("{}: there is no model \"{unknown}\"", expected.file.display())),
        }
    }

    fn check_as<M: Lines>(&self, model: &M, expected: &Expected) -> Result<Found, String> {
        let name = expected.file.display().to_string();
        let file = fs::File::open(&expected.file).map_err(|error| format!("{name}: {error}"))?;
        let mut options = Options::default();
        // The verdicts of these lists are Porcupine's, whose model takes a failed compare-and-set for one
        // that compared.
        options.failed_cas = FailedCas::Compared;
        let imported = options.read::<M>(&name, BufReader::new(file)).map_err(|error| error.to_string())?;
        let budget = Budget { states: self.states, ..Budget::default() };
        let start = now();
        let found = check_by(model, &imported.history.operations, budget, Paths::All);
        let verdict = match found.verdict {
            Verdict::Linearizable { .. } => "ok",
            Verdict::NotLinearizable(_) => "illegal",
            Verdict::Undecided { .. } => "undecided",
        };
        Ok(Found { verdict: verdict.to_owned(), decided_by: found.to_string(), took: start.elapsed() })
    }
}

/// Checks a file as a user would.
fn by_command(command: &Path, file: &Path, arguments: &[String], answer: Answer) -> Result<Found, String> {
    let start = now();
    let output = Command::new(command)
        .args(["check", "--json"])
        .args(arguments)
        .arg(file)
        .output()
        .map_err(|error| format!("{}: {error}", command.display()))?;
    let took = start.elapsed();
    let results: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let verdict = match (answer, output.status.code()) {
        (Answer::ExitCode, Some(code)) => code.to_string(),
        (Answer::Validity, Some(0)) => "valid".to_owned(),
        (Answer::Validity, Some(1)) => "invalid".to_owned(),
        (Answer::Validity, Some(3)) => "unknown".to_owned(),
        _ => results[0]["verdict"].as_str().unwrap_or("no result").to_owned(),
    };
    let ways = results[0]["decided_by"].as_object();
    let ways = ways.map(|ways| ways.keys().cloned().collect::<Vec<_>>().join(", "));
    Ok(Found { verdict, decided_by: ways.unwrap_or_default(), took })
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
        let known: &[&str] = match by {
            By::Library { .. } => &["ok", "illegal"],
            By::Command { answer: Answer::Verdict, .. } => {
                &["linearizable", "not_linearizable", "holds", "violated"]
            }
            By::Command { answer: Answer::ExitCode, .. } => &["0", "1", "3", "64"],
            By::Command { answer: Answer::Validity, .. } => &["valid", "invalid", "unknown"],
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
        Some(By::Command { arguments: line.split_whitespace().map(str::to_owned).collect(), answer })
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
        None => Some(By::Library { model: model.to_owned() }),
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
        assert_eq!(all[1].by, By::Library { model: "set".to_owned() });
        for (text, line, answer) in [
            (
                "file\tmodel\tflags\texpected\na\tkv\t--initial 0\tviolated\n",
                "--model kv --initial 0",
                Answer::Verdict,
            ),
            ("file\targuments\texit code\twhy\na\t--model kv\t64\t\n", "--model kv", Answer::ExitCode),
            ("file\tworkload\tverdict of Maelstrom\na\techo\tinvalid\n", "--workload echo", Answer::Validity),
        ] {
            let arguments = line.split(' ').map(str::to_owned).collect();
            assert_eq!(parse(text, Path::new("")).unwrap()[0].by, By::Command { arguments, answer });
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
        let dir = std::env::temp_dir().join(format!("conformance-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("expected.tsv"), "file\tmodel\tverdict\n").unwrap();
        let empty = Conformance { dir: Some(dir.clone()), program: None, states: 0 }.run();
        assert!(empty.unwrap_err().starts_with("SKIPPED"));
        let line = "{\"client\":0,\"op\":\"get\",\"key\":\"k\",\"output\":\"1\",\"call\":1,\"return\":2}\n";
        fs::write(dir.join("a.jsonl"), line).unwrap();
        let run = |verdict: &str, states: u64| {
            fs::write(dir.join("expected.tsv"), format!("file\tmodel\tverdict\na.jsonl\tkv\t{verdict}\n"))
                .unwrap();
            Conformance { dir: Some(dir.clone()), program: None, states }.run()
        };
        assert_eq!(run("illegal", 1000), Ok(()));
        assert!(run("ok", 1000).unwrap_err().contains("a.jsonl: illegal, and not ok"));
        // The value is written twice, so only the search can decide.
        let put = "{\"client\":0,\"op\":\"put\",\"key\":\"k\",\"value\":\"1\",\"call\":0,\"return\":2}\n";
        fs::write(dir.join("a.jsonl"), [put, put, line].concat()).unwrap();
        assert_eq!(run("ok", 1000), Ok(()));
        assert!(run("ok", 0).unwrap_err().contains("a.jsonl: undecided, and not ok"));
        fs::remove_dir_all(&dir).unwrap();
    }
}
