//! `cargo xtask cpython`: CPython's tests of system calls, on this machine and under `stormglass exec`.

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

/// Runs a command with only loopback, as the user of a node, so that it cannot change the machine's name or clock.
const ISOLATED: &str =
    "ip link set lo up && exec timeout 15m unshare --map-user=1000 --map-group=1000 \"$@\"";

const PASSED: &str = "passed";
const REFUSED: &str = "refused";

/// Run CPython's tests on this machine and in a world, and print those that pass only on the machine
///
/// It needs Debian's libpython3.11-testsuite, unshare and ip. It fails if fewer than 90 % pass in a world.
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
            command.args(["exec", "--seed", "1", "--processors", "1", "--"]).env("NO_COLOR", "1");
            command
        };
        let (mut all, mut passed, mut refused) = (0, 0, 0);
        for module in &self.modules {
            let (real, simulated) =
                (results(module, &folder, on_machine)?, results(module, &folder, in_world)?);
            for test in real.iter().filter(|(_, result)| *result == PASSED).map(|(test, _)| test) {
                let result = simulated.get(test).map_or("not run", String::as_str);
                all += 1;
                refused += usize::from(result.starts_with(REFUSED));
                if result == PASSED { passed += 1 } else { println!("{test} {result}") }
            }
        }
        println!(
            "{all} tests pass on this machine. In a world {passed} of them pass, {refused} are refused by name, and {} \
             fail or skip themselves",
            all - passed - refused
        );
        if all == 0 || passed * 10 < all * 9 { Err("fewer than 90 % pass".to_owned()) } else { Ok(()) }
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
    fn a_test_that_ends_its_run_has_not_passed() {
        let mut results = Results::new();
        let progress = read("@start 0 a\n@end a passed\nnoise\n@start 1 b\n", "refused: x", &mut results);
        assert_eq!(progress, Progress::EndedIn(1));
        assert_eq!(Vec::from_iter(results.values()), ["passed", "refused: x"]);
    }
}
