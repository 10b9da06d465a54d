//! Runs the executables of a world on the real kernel.
//!
//! ```text
//! confirm ──► supervisor: pid 1 of private user, network, mount and PID namespaces; runs the world
//!               └─► each node: its own root, network, mount, PID, IPC and UTS namespaces
//!                     └─► each program: its own user namespace and session, and a seccomp filter
//! ```
//! Every process and mount of a run is inside the supervisor's namespaces, so Linux removes them all
//! when the supervisor exits. The supervisor exits when `confirm` does, even if that is killed.

mod disk;
mod driver;
mod filter;
mod netlink;
mod probes;
mod process;
mod sandbox;
mod switch;

use std::fmt::Display;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::sync::{Arc, OnceLock};

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_harness::internal::confirm::own_command;
use stormglass_harness::internal::{CommandError, CommandResult, RunResult};
use stormglass_sim::task;

use super::{Request, refusal};
use crate::story_file;

const REQUIREMENTS: &str = "`confirm` runs programs only in private user, network, mount and PID namespaces. It needs \
    Linux 5.12 or later with unprivileged user namespaces, overlayfs and veth; containers and AppArmor may forbid them";

/// Adds a description of the attempted action to an error.
trait Attempt<T> {
    fn attempt(self, what: impl Display) -> io::Result<T>;
}

impl<T, E: Into<io::Error>> Attempt<T> for Result<T, E> {
    fn attempt(self, what: impl Display) -> io::Result<T> {
        self.map_err(|error| io::Error::other(format!("cannot {what}: {}", error.into())))
    }
}

/// Starts a supervisor process in new namespaces, has it run `request` once, and returns the
/// outcome.
pub(super) fn run(request: &Request) -> Result<RunResult, CommandError> {
    let refuse = |why: String| refusal(&format!("{why}\n{REQUIREMENTS}"));
    let (channel, other_end) = UnixStream::pair()?;
    let mut command = own_command("confirm-run");
    command.stdin(OwnedFd::from(other_end)).stdout(Stdio::null());
    let supervisor = sandbox::spawn_supervisor(command).attempt("create the namespaces");
    let mut supervisor = supervisor.map_err(|error| refuse(error.to_string()))?;
    let reply = send(&channel, request).and_then(|()| receive::<Result<RunResult, String>>(&channel));
    drop(channel);
    supervisor.wait()?;
    reply.attempt("get the result of the run")?.map_err(refuse)
}

/// Runs this process as the supervisor. Standard input is a socket connected to `confirm`.
pub(crate) fn serve() -> CommandResult {
    if !sandbox::is_supervisor() {
        return Err(refusal("this subcommand is internal; use `confirm`"));
    }
    let channel = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let request = receive(&channel)?;
    std::thread::Builder::new().spawn(|| {
        // The `confirm` process sends nothing more, so this read returns when that process exits.
        _ = io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0)
    })?;
    send(&channel, &supervise(request))?;
    Ok(0)
}

fn supervise(Request { run, memory }: Request) -> Result<RunResult, String> {
    let mut request = run.request.clone();
    request.limits.memory = Some(memory);
    let story = story_file::story_of(&request)?;
    sandbox::protect_host().map_err(|error| error.to_string())?;
    let error = Arc::new(OnceLock::new());
    let slot = error.clone();
    let outcome = run.clone().perform(story, move |world| {
        let slot = slot.clone();
        world.run_executables_externally();
        let driver = driver::drive(world, run.clone());
        drop(task::spawn(async move {
            let Err(error) = driver.await;
            world.fail(slot.get_or_init(|| error.to_string()));
        }));
    });
    error.get().cloned().map_or(Ok(outcome), Err)
}

fn send(mut channel: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    channel.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

fn receive<T: DeserializeOwned>(channel: &UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(channel).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}
