//! `cargo xtask cpython` runs CPython's system call tests on the host and under `stormglass exec`,
//! and compares the results.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::bench::target_directory;
use crate::program;

const PYTHON: &str = "/usr/bin/python3";
const EACH: &str = include_str!("each.py");
const MODULES: [&str; 10] =
    ["os", "socket", "select", "epoll", "mmap", "fcntl", "threading", "signal", "subprocess", "time"];

/// Runs a command with only loopback, as the user of a node, so that it cannot change the host's name or clock.
const ISOLATED: &str =
    "ip link set lo up && exec timeout 15m unshare --map-user=1000 --map-group=1000 \"$@\"";

const PASSED: &str = "passed";
const REFUSED: &str = "refused";

/// The tests that pass only on the host: on each line a part of their names, a tab and the reason.
const KNOWN: &str = include_str!("differences.tsv");

/// Run CPython's tests on the host and in a world, and print those that pass only on the host
///
/// It needs Debian's libpython3.11-testsuite, unshare and ip. It fails unless the differences are exactly those of
/// `xtask/src/cpython/differences.tsv`.
#[derive(clap::Args)]
pub(crate) struct Cpython {
    /// Modules of the suite
    #[arg(default_values = MODULES)]
    modules: Vec<String>,
    /// Use this `stormglass` instead of building one
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The result of each test, by its name.
type Results = BTreeMap<String, String>;

impl Cpython {
    pub(crate) fn run(&self) -> Result<(), String> {
        let stormglass = program::small(self.program.as_deref())?;
        let folder = target_directory().join("cpython");
        let on_machine = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--net", "--uts", "sh", "-c", ISOLATED, "sh"]);
            command
        };
        let in_world = || {
            let mut command = Command::new(&stormglass);
            command
                .args(["exec", "--seed", "1", "--processors", "1", "--max-stall", "0", "--"])
                .env("NO_COLOR", "1");
            command
        };
        let known = KNOWN.lines().filter_map(|line| line.split_once('\t')).collect();
        let mut comparison = Comparison::default();
        for module in &self.modules {
            comparison.add(
                &results(module, &folder, on_machine)?,
                &results(module, &folder, in_world)?,
                &known,
            );
        }
        let Comparison { all, passed, surprises } = comparison;
        println!("{all} tests pass on the host, and {passed} of them in a world");
        match all {
            0 => Err("no test passes on the host".to_owned()),
            _ if surprises.is_empty() => Ok(()),
            _ => Err(format!("not as differences.tsv says:\n{}", surprises.join("\n"))),
        }
    }
}

#[derive(Default)]
struct Comparison {
    /// The number of tests that pass on the host, and of those that also pass in a world.
    all: usize,
    passed: usize,
    surprises: Vec<String>,
}

impl Comparison {
    fn add(&mut self, real: &Results, simulated: &Results, known: &BTreeMap<&str, &str>) {
        for (test, _) in real.iter().filter(|(_, result)| *result == PASSED) {
            let result = simulated.get(test).map_or("not run", String::as_str);
            self.all += 1;
            self.passed += usize::from(result == PASSED);
            match (result == PASSED, known.iter().find(|(part, _)| test.contains(*part))) {
                (true, None) => {}
                (false, Some((_, reason))) => println!("{test}: {reason}"),
                _ => self.surprises.push(format!("{test} {result}")),
            }
        }
    }
}

/// Runs the tests of a module in an empty folder. Starts again after a test that has ended its run.
fn results(module: &str, folder: &Path, runner: impl Fn() -> Command) -> Result<Results, String> {
    let (mut results, mut first) = (Results::new(), 0);
    loop {
        _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let mut command = runner();
        command
            .args([PYTHON, "-c", EACH, module, &first.to_string()])
            .current_dir(folder)
            .stdin(Stdio::null());
        let ended =
            command.output().map_err(|error| format!("{}: {error}", command.get_program().display()))?;
        let stderr = String::from_utf8_lossy(&ended.stderr);
        let last_line = stderr.lines().next_back().unwrap_or_default().trim();
        let end = match stderr.contains(" REFUSED ") {
            true => format!("{REFUSED}: {last_line}"),
            false => format!("{}: {last_line}", ended.status),
        };
        match read(&String::from_utf8_lossy(&ended.stdout), &end, &mut results) {
            Progress::Done => return Ok(results),
            Progress::EndedIn(index) => first = index + 1,
            Progress::NotStarted => return Err(format!("the tests of {module} do not start: {end}")),
        }
    }
}

#[derive(Debug, PartialEq)]
enum Progress {
    NotStarted,
    EndedIn(usize),
    Done,
}

/// Adds the results in the output of `each.py`. A test that has not finished gets `end`.
fn read(output: &str, end: &str, results: &mut Results) -> Progress {
    let mut progress = Progress::NotStarted;
    for line in output.lines() {
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["@start", index, test] => {
                progress = index.parse().map_or(progress, Progress::EndedIn);
                results.insert(test.to_owned(), end.to_owned());
            }
            ["@end", test, result] => _ = results.insert(test.to_owned(), result.to_owned()),
            ["@done"] => return Progress::Done,
            _ => {}
        }
    }
    progress
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_differences_are_accepted() {
        let results = |failed: &[&str]| -> Results {
            let result = |test| if failed.contains(&test) { "failed" } else { PASSED };
            ["same", "listed", "fixed", "new"].map(|test| (test.to_owned(), result(test).to_owned())).into()
        };
        let mut comparison = Comparison::default();
        comparison.add(&results(&[]), &results(&["listed", "new"]), &[("listed", ""), ("fixed", "")].into());
        assert_eq!(comparison.surprises, ["fixed passed", "new failed"]);
    }

    #[test]
    fn a_test_that_ends_its_run_has_not_passed() {
        let mut results = Results::new();
        let progress = read("@start 0 a\n@end a passed\nnoise\n@start 1 b\n", "refused: x", &mut results);
        assert_eq!(progress, Progress::EndedIn(1));
        assert_eq!(Vec::from_iter(results.values()), ["passed", "refused: x"]);
    }
}
