//! Starts and kills the host processes that make up a cluster.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use stormglass_harness::internal::os::{self, Signal};
use stormglass_harness::internal::{CommandError, print_line, span};
use stormglass_sim::time::{sleep, timeout};

use super::POLL;
use crate::Server;

/// Time for the servers to start and elect leaders.
const STARTUP: Duration = Duration::from_secs(60);

/// Time for which a server is suspended: longer than its clients wait for a reply.
const SUSPENSION: Duration = Duration::from_secs(1);

/// The exit code for invalid arguments, such as a directory that has lost its data.
const USAGE: i32 = 64;

/// A process that is killed when this is dropped.
pub(super) struct Process(Child);

impl Process {
    pub(super) async fn wait(&mut self) -> Result<ExitStatus, CommandError> {
        loop {
            if let Some(status) = self.0.try_wait()? {
                return Ok(status);
            }
            sleep(POLL).await;
        }
    }

    /// Asks the process to end. A load then ends and writes its history.
    pub(super) fn interrupt(&self) {
        self.signal(Signal::Interrupt);
    }

    fn signal(&self, signal: Signal) {
        // It may have ended already.
        _ = os::send_signal(&self.0, signal);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// The processes of a cluster, and the directory in which they run.
pub(super) struct Processes {
    pub(super) directory: PathBuf,
    pub(super) environment: Vec<(&'static str, String)>,
    /// The running servers, in the order in which they were started.
    pub(super) servers: Vec<(Server, Process)>,
}

impl Processes {
    /// Returns a call of this program in the cluster's directory.
    pub(super) fn command(&self, line: &str) -> io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(line.split(' ')).current_dir(&self.directory).stdin(Stdio::null());
        command.envs(self.environment.iter().cloned());
        Ok(command)
    }

    /// Starts a process whose output goes to NAME.out and NAME.err.
    pub(super) fn spawn(&self, name: &str, line: &str) -> io::Result<Process> {
        let file = |end: &str| {
            File::options().create(true).append(true).open(self.directory.join(format!("{name}.{end}")))
        };
        self.command(line)?.stdout(file("out")?).stderr(file("err")?).spawn().map(Process)
    }

    pub(super) fn start(&mut self, server: Server) -> io::Result<()> {
        let process = self.spawn(&server.name, &server.line)?;
        self.servers.push((server, process));
        Ok(())
    }

    /// Kills the server that was started first.
    pub(super) fn kill_next(&mut self) -> Server {
        let (server, process) = self.servers.remove(0);
        drop(process);
        server
    }

    /// Returns how a server ended, if it has ended by itself.
    pub(super) fn end_of(&mut self, name: &str) -> io::Result<Option<ExitStatus>> {
        let server = self.servers.iter_mut().find(|(server, _)| server.name == name);
        server.map_or(Ok(None), |(_, process)| process.0.try_wait())
    }

    /// Suspends the server that was started first for so long that its clients send their requests again.
    pub(super) async fn suspend_next(&mut self) -> io::Result<()> {
        let (server, process) = &self.servers[0];
        process.signal(Signal::Stop);
        let suspended = print_line(&format!("suspended {}", server.name));
        sleep(SUSPENSION).await;
        process.signal(Signal::Continue);
        suspended
    }

    /// Forgets the server that was started last, and returns its name, if it has refused its arguments.
    pub(super) fn take_refusing(&mut self) -> io::Result<Option<String>> {
        let Some((_, process)) = self.servers.last_mut() else { return Ok(None) };
        let has_refused = process.0.try_wait()?.and_then(|status| status.code()) == Some(USAGE);
        Ok(self.servers.pop_if(|_| has_refused).map(|(server, _)| server.name))
    }

    /// Returns an error if any server has exited.
    pub(super) fn all_run(&mut self) -> Result<(), CommandError> {
        self.none_has_ended(|_, _| true)
    }

    /// Returns an error if a server has exited unsuccessfully. A successful exit is allowed, since workers exit when
    /// their job is done. The process named `job` is skipped, because the caller handles its exit status.
    pub(super) fn none_has_failed(&mut self, job: &str) -> Result<(), CommandError> {
        self.none_has_ended(|server, status| server.name != job && !status.success())
    }

    fn none_has_ended(&mut self, counts: impl Fn(&Server, ExitStatus) -> bool) -> Result<(), CommandError> {
        for at in 0..self.servers.len() {
            let (server, process) = &mut self.servers[at];
            if let Some(status) = process.0.try_wait()?.filter(|status| counts(server, *status)) {
                let name = server.name.clone();
                let reason = self.last_error(&name);
                return Err(CommandError::Internal(format!("{name} ended by itself, {status}: {reason}")));
            }
        }
        Ok(())
    }

    /// Repeats a client command until it succeeds.
    pub(super) async fn until_done(&mut self, line: &str) -> Result<(), CommandError> {
        let attempts = async {
            loop {
                self.all_run()?;
                if self.spawn("client", line)?.wait().await?.success() {
                    return Ok(());
                }
                sleep(POLL).await;
            }
        };
        match timeout(STARTUP, attempts).await {
            Ok(result) => result,
            Err(_) => {
                let reason = self.last_line("client.out", "");
                Err(CommandError::Internal(format!("`{line}` failed for {}: {reason}", span(STARTUP))))
            }
        }
    }

    /// Returns the last line that a process printed to stderr.
    pub(super) fn last_error(&self, name: &str) -> String {
        self.last_line(&format!("{name}.err"), "")
    }

    /// Returns the last line of a file that contains `text` and more than white space.
    pub(super) fn last_line(&self, file: &str, text: &str) -> String {
        let content = fs::read_to_string(self.directory.join(file)).unwrap_or_default();
        content
            .lines()
            .rfind(|line| line.contains(text) && !line.trim().is_empty())
            .unwrap_or_default()
            .to_owned()
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_a_worker_that_ends_with_an_error_has_failed() {
        let directory = tempfile::tempdir().unwrap();
        let mut processes = Processes {
            directory: directory.path().to_owned(),
            environment: Vec::new(),
            servers: Vec::new(),
        };
        let mut end = |name: &str, code: u8| {
            let mut child = Command::new("sh").args(["-c", &format!("exit {code}")]).spawn().unwrap();
            child.wait().unwrap();
            let server = Server { name: name.to_owned(), line: String::new(), is_in_memory: false };
            processes.servers.push((server, Process(child)));
            processes.none_has_failed("job").map_err(|error| error.to_string())
        };
        assert_eq!(end("job", 3), Ok(()));
        assert_eq!(end("worker-1", 0), Ok(()));
        assert!(end("worker-2", 70).is_err_and(|text| text.starts_with("worker-2 ended by itself")));
    }
}
