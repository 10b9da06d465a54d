//! The places where a probe runs. Each returns the lines that it has said, and how it has ended if it has not returned.

use std::future::Future;
use std::os::unix::process::ExitStatusExt;
use std::panic::AssertUnwindSafe;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{env, fs, io};

use stormglass_sim::fs::Disk;
use stormglass_sim::process::{Program, check_tracing};
use stormglass_sim::{Config, Seed, Sim, World, guard, time};

use crate::probe::{Probe, Transcript, skip};

/// If this environment variable is set, a probe's test only runs the probe and prints its output.
const SERVE: &str = "STORMGLASS_RUN_PROBE";
/// Sets the number of random sequences of each subject.
pub(crate) const SEQUENCES: &str = "STORMGLASS_SEQUENCES";
const PREFIX: &str = "probe> ";
/// The real time after which a probe counts as stuck. Long enough for the busiest machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// One test at a time forks: what another thread has locked would stay locked in the fork.
fn alone() -> MutexGuard<'static, ()> {
    static ONE_TEST: Mutex<()> = Mutex::new(());
    ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes this program an executable that runs one probe, if it was started for that.
pub(crate) fn serve(probe: Probe) {
    let Some(place) = env::var_os(SERVE) else { return };
    let transcript = Transcript(Box::new(|line| println!("\n{PREFIX}{line}")));
    // The probe has a process in which no other thread takes its signals.
    let child = call!(fork()).expect("a process") as libc::pid_t;
    if child == 0 {
        let result = std::panic::catch_unwind(AssertUnwindSafe(|| probe.run(&transcript)));
        std::process::exit(result.is_err().into());
    }
    if place == "machine" {
        std::thread::spawn(move || {
            std::thread::sleep(TIMEOUT);
            call!(kill(child, libc::SIGKILL))
        });
    }
    let mut status = 0;
    call!(waitpid(child, &raw mut status, 0)).expect("its end");
    let status = ExitStatus::from_raw(status);
    status.signal().into_iter().for_each(|signal| transcript.0(format!("signal {signal}")));
    std::process::exit(status.code().unwrap_or(0));
}

/// Returns the arguments with which this program runs the test of a probe.
fn arguments(probe: Probe) -> [&'static str; 3] {
    ["--exact", probe.name.split_once("::").expect("the name of the program").1, "--nocapture"]
}

/// Runs a probe on Linux itself, in an empty folder.
pub(crate) fn machine(probe: Probe) -> Vec<String> {
    machine_behind(&[], probe)
}

/// Runs a command to its end.
pub(crate) fn output(command: &mut Command) -> io::Result<Output> {
    let child = {
        let _alone = alone();
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    };
    child?.wait_with_output()
}

/// Runs a probe on Linux itself, with the words of `launcher` before its command.
pub(crate) fn machine_behind(launcher: &[&str], probe: Probe) -> Vec<String> {
    let folder = tempfile::tempdir().expect("a scratch folder");
    let program = env::current_exe().expect("the path of the program");
    let mut words = launcher.iter().map(AsRef::as_ref).chain([program.as_os_str()]);
    let mut command = Command::new(words.next().expect("a program"));
    command.args(words).args(arguments(probe)).env(SERVE, "machine").current_dir(&folder);
    let output = output(&mut command).expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let said = text.lines().filter_map(|line| line.strip_prefix(PREFIX)).map(str::to_owned);
    let failure = format!("{}: {:?}", output.status, String::from_utf8_lossy(&output.stderr));
    said.chain((!output.status.success()).then_some(failure)).collect()
}

/// A way into the simulated kernel, and what a probe has said there.
pub(crate) struct Run {
    pub(crate) entrance: &'static str,
    pub(crate) lines: Vec<String>,
}

/// Runs a probe as a linked process and, if the host allows tracing, as an executable.
pub(crate) fn worlds(probe: Probe) -> Vec<Run> {
    worlds_with(probe, |_| {})
}

/// Does the same on a disk that `prepare` has set up.
pub(crate) fn worlds_with(probe: Probe, prepare: fn(&mut Disk)) -> Vec<Run> {
    let linked = Run { entrance: "a linked process", lines: linked_with(probe, 1, prepare) };
    [linked].into_iter().chain(traced_with(probe, prepare)).collect()
}

/// Runs a probe as an executable, if the host allows it.
pub(crate) fn traced(probe: Probe) -> Vec<Run> {
    traced_with(probe, |_| {})
}

fn traced_with(probe: Probe, prepare: fn(&mut Disk)) -> Vec<Run> {
    static CAN_TRACE: LazyLock<bool> = LazyLock::new(|| {
        let _alone = alone();
        check_tracing().inspect_err(|why| skip("the probes as executables", why)).is_ok()
    });
    Vec::from_iter(CAN_TRACE.then(|| Run { entrance: "an executable", lines: executable(probe, 1, prepare) }))
}

/// Runs a probe as an executable in a world, in an empty folder.
fn executable(probe: Probe, seed: u64, prepare: fn(&mut Disk)) -> Vec<String> {
    let mut program = Program::new(env::current_exe().expect("the path of the program"));
    for (name, value) in env::vars_os().filter(|(name, _)| name == SEQUENCES) {
        program = program.env(name, value);
    }
    let program = program.args(arguments(probe)).env(SERVE, "world").current_dir("/stormglass-scratch");
    in_world(seed, |world, lines| async move {
        let said = lines.clone();
        let program = program.on_line(move |_, line| {
            String::from_utf8_lossy(line)
                .strip_prefix(PREFIX)
                .into_iter()
                .for_each(|it| said.push(it.to_owned()));
        });
        let node = world.exec("node", program);
        world.disk(node, prepare);
        world.wait(node).await;
        world.errors().into_iter().for_each(|error| lines.push(error));
    })
}

/// Runs a probe as a process that is linked into the test, in an empty folder.
pub(crate) fn linked(probe: Probe, seed: u64) -> Vec<String> {
    linked_with(probe, seed, |_| {})
}

fn linked_with(probe: Probe, seed: u64, prepare: fn(&mut Disk)) -> Vec<String> {
    in_world(seed, |world, lines| async move {
        let said = lines.clone();
        let node = world.process("node", move || {
            fs::create_dir("/scratch").and_then(|()| env::set_current_dir("/scratch")).expect("a folder");
            probe.run(&said.transcript());
        });
        world.disk(node, prepare);
        for doubling in 0..20 {
            if world.is_up(node) {
                time::sleep(Duration::from_millis(10 << doubling)).await;
            }
        }
        for error in world.errors() {
            lines.push(error.find("signal ").map_or(&*error, |start| &error[start..]).to_owned());
        }
    })
}

/// What the processes of a world have said.
#[derive(Clone, Default)]
pub(crate) struct Lines(Arc<Mutex<Vec<String>>>);

impl Lines {
    fn push(&self, line: String) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }

    pub(crate) fn transcript(&self) -> Transcript {
        let lines = self.clone();
        Transcript(Box::new(move |line| lines.push(line)))
    }
}

/// Runs a world in a fork. Its findings follow what was said.
pub(crate) fn in_world<F: Future<Output = ()>>(
    seed: u64,
    test: impl FnOnce(World, Lines) -> F,
) -> Vec<String> {
    in_fork(|| {
        let (lines, config) = (Lines::default(), Config { max_time: None, ..Config::default() });
        let outcome = Sim::with(Seed(seed), config).run(|world| test(world, lines.clone()));
        outcome.findings.iter().for_each(|finding| lines.push(format!("finding: {finding}")));
        lines.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    })
}

pub(crate) fn in_fork(lines: impl FnOnce() -> Vec<String>) -> Vec<String> {
    let _alone = alone();
    match guard::in_fork(TIMEOUT, || lines().join("\0").into_bytes()) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).split('\0').map(str::to_owned).collect(),
        Err(error) => vec![format!("the simulator has failed: {error}")],
    }
}
