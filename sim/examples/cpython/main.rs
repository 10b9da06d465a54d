//! Runs modules of CPython's test suite on this machine and in a world, and prints the tests that pass only on the machine.
//!
//! It needs Debian's `libpython3.11-testsuite`, `unshare` and `ip`. The arguments are modules, such as `os` and `socket`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::process::{Program, Stream};
use stormglass_sim::{Config, Seed, Sim};

const PYTHON: &str = "/usr/bin/python3";
const EACH: &str = include_str!("each.py");
const MODULES: &str = "os socket select epoll mmap fcntl threading signal subprocess time";

/// The output of a run, and why it may have ended early.
struct Run {
    output: Vec<u8>,
    end: String,
}

/// Runs tests in namespaces with only loopback, in which they cannot change the machine's name or clock.
fn on_machine(module: &str, first: usize) -> Run {
    let folder = tempfile::tempdir().expect("a folder for the tests");
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--uts", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"]);
    command.args([PYTHON, "-c", EACH, module, &first.to_string()]).current_dir(folder.path());
    let ended = command.stdin(Stdio::null()).output().expect("unshare is installed");
    Run { output: ended.stdout, end: format!("{}: {}", ended.status, String::from_utf8_lossy(&ended.stderr)) }
}

fn in_world(module: &str, first: usize) -> Run {
    let output = Rc::new(RefCell::new(Vec::new()));
    let written = output.clone();
    let program = Program::new(PYTHON).args(["-c", EACH, module, &first.to_string()]).user(0);
    let program = program.on_output(move |stream, bytes| {
        written.borrow_mut().extend(bytes.iter().filter(|_| stream == Stream::Stdout));
    });
    let config = Config { max_time: Some(Duration::from_secs(3600)), ..Config::default() };
    let outcome = Sim::with(Seed(1), config).run(|world| world.wait(world.exec("node", program)));
    let end = outcome.findings.first().map(|it| format!("{}: {:.200}", it.kind, it.message));
    Run { output: output.take(), end: end.unwrap_or_else(|| format!("{:?}", outcome.value)) }
}

/// Returns the result of each test. Starts again after a test that has ended its run.
fn results(module: &str, run: fn(&str, usize) -> Run) -> Result<BTreeMap<String, String>, String> {
    let (mut results, mut next) = (BTreeMap::new(), 0);
    loop {
        let (first, Run { output, end }) = (next, run(module, next));
        for line in String::from_utf8_lossy(&output).lines() {
            match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
                ["@start", index, test] => {
                    next = index.parse::<usize>().map_or(next, |index| index + 1);
                    results.insert(test.to_owned(), end.clone());
                }
                ["@end", test, result] => _ = results.insert(test.to_owned(), result.to_owned()),
                ["@done"] => return Ok(results),
                _ => {}
            }
        }
        if next == first {
            return Err(format!("the tests of {module} do not start: {end}"));
        }
    }
}

fn compare(modules: &[String]) -> Result<(), String> {
    let (mut all, mut passed, mut refused) = (0, 0, 0);
    for module in modules {
        let (real, simulated) = (results(module, on_machine)?, results(module, in_world)?);
        for (test, _) in real.iter().filter(|(_, result)| *result == "passed") {
            let result = simulated.get(test).map_or("not run", String::as_str);
            all += 1;
            refused += usize::from(result.starts_with("refused"));
            if result == "passed" { passed += 1 } else { println!("{test} {result}") }
        }
    }
    println!(
        "{all} tests pass on this machine; in a world {passed} of them pass and {refused} are refused by name"
    );
    Ok(())
}

fn main() -> ExitCode {
    let mut modules: Vec<String> = std::env::args().skip(1).collect();
    if modules.is_empty() {
        modules.extend(MODULES.split(' ').map(str::to_owned));
    }
    compare(&modules).inspect_err(|why| eprintln!("{why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
