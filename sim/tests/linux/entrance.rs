//! The places where a probe runs. Each returns the lines that it has said, and how it has ended if it has not returned.

use std::future::Future;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};
use std::ptr::null_mut;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{env, fs, io};

use stormglass_sim::{Config, Seed, Sim, World, guard, time};

use crate::probe::{Probe, Transcript};

/// With this variable, the test of a probe only runs it and prints what it says.
const SERVE: &str = "STORMGLASS_RUN_PROBE";
const PREFIX: &str = "probe> ";
/// The real time after which a probe counts as stuck. Long enough for the busiest machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// One test at a time forks: what another thread has locked would stay locked in the fork.
fn alone() -> MutexGuard<'static, ()> {
    static ONE_TEST: Mutex<()> = Mutex::new(());
    ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes this program an executable that runs one probe, if it was started for that.
pub(crate) fn serve(probe: Probe) {
    if env::var_os(SERVE).is_some() {
        std::thread::spawn(|| {
            std::thread::sleep(PATIENCE);
            std::process::exit(2);
        });
        // The other threads still block all signals.
        set_mask(0).expect("a valid mask");
        probe.run(&Transcript(Box::new(|line| println!("\n{PREFIX}{line}"))));
        std::process::exit(0);
    }
}

fn set_mask(byte: u8) -> io::Result<()> {
    let mask = [u64::from_ne_bytes([byte; 8]); 16];
    let result = call!(sigprocmask(libc::SIG_SETMASK, mask.as_ptr().cast(), null_mut()));
    result.map(drop).map_err(|errno| io::Error::from_raw_os_error(errno.0))
}

/// Runs a probe on Linux itself, in an empty folder.
pub(crate) fn machine(probe: Probe) -> Vec<String> {
    let folder = tempfile::tempdir().expect("a scratch folder");
    let (_, test) = probe.name.split_once("::").expect("the name of the program");
    let mut command = Command::new(env::current_exe().expect("the path of the program"));
    command.args(["--exact", test, "--nocapture"]).env(SERVE, "1").current_dir(&folder);
    // SAFETY: `sigprocmask` may be called between `fork` and `exec`.
    unsafe { command.pre_exec(|| set_mask(0xff)) };
    let child = {
        let _alone = alone();
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    };
    let output = child.and_then(|child| child.wait_with_output()).expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let said = text.lines().filter_map(|line| line.strip_prefix(PREFIX)).map(str::to_owned);
    let end = match output.status.signal() {
        Some(signal) => Some(format!("signal {signal}")),
        None if output.status.success() => None,
        None => Some(format!("{}: {:?}", output.status, String::from_utf8_lossy(&output.stderr))),
    };
    said.chain(end).collect()
}

/// Runs a probe as a process that is linked into the test, in an empty folder.
pub(crate) fn linked(probe: Probe, seed: u64) -> Vec<String> {
    in_world(seed, |world, lines| async move {
        let said = lines.clone();
        let node = world.process("node", move || {
            fs::create_dir("/scratch").and_then(|()| env::set_current_dir("/scratch")).expect("a folder");
            probe.run(&said.transcript());
        });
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
    let _alone = alone();
    let said = guard::in_fork(PATIENCE, || {
        let (lines, config) = (Lines::default(), Config { max_time: None, ..Config::default() });
        let outcome = Sim::with(Seed(seed), config).run(|world| test(world, lines.clone()));
        outcome.findings.iter().for_each(|finding| lines.push(format!("finding: {finding}")));
        lines.0.lock().unwrap_or_else(PoisonError::into_inner).join("\0").into_bytes()
    });
    match said {
        Ok(bytes) => String::from_utf8_lossy(&bytes).split('\0').map(str::to_owned).collect(),
        Err(error) => vec![format!("the simulator has failed: {error}")],
    }
}
