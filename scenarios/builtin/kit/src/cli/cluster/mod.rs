//! `stormglass cluster`: runs all servers of a system on the host, kills some of them under load,
//! and checks the clients' history. For a system that runs jobs, it checks the job's output.

mod processes;

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use clap::Args;
use processes::Processes;
use stormglass_harness::internal::{CommandError, Stopwatch, duration, interrupt, os, print_line, span};
use stormglass_sim::real;
use stormglass_sim::time::{sleep, timeout};

use super::CommandResult;
use crate::{Deployment, JobCheck, Server, System};

/// Time between two checks whether a process has ended.
const POLL: Duration = Duration::from_millis(20);

/// Time until a killed server is started again.
const DOWNTIME: Duration = Duration::from_millis(300);

/// Time in which a server that has lost the only copy of its data is expected to refuse to start.
const REFUSAL: Duration = Duration::from_secs(5);

/// A correct history with fewer answers for each client is undecided. Clients wait for a dead server longer than the
/// load lasts, so each has a last answer even if the system was down all the time.
const MIN_ANSWERS: u64 = 3;

/// Name of the file with the history of the load.
const HISTORY: &str = "history.jsonl";

#[derive(Args)]
pub(crate) struct Cluster {
    /// Name of the system; `stormglass systems` lists them
    #[arg(value_name = "SYSTEM")]
    system: String,
    /// Time for which the clients work [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    time: Option<Duration>,
    /// Number of clients [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    clients: Option<u64>,
    /// Time between two kills. The servers are killed in turn, and started again; servers that keep their data in
    /// memory are suspended instead [default: 2s for most systems]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    kill_every: Option<Duration>,
    /// Delete the data directory of each killed server, to see that a replicated system survives that, and
    /// that the check finds the lost writes of a single server. The servers of twopc, vmft and memcache get it back when they
    /// have refused to start. The output and the checkpoint of a job, such as that of mapreduce, are not deleted
    #[arg(long)]
    lose_data: bool,
    /// New directory for data, logs and history; by default a temporary one, which is deleted if the history
    /// is correct
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    #[arg(skip)]
    has_only_copies: bool,
}

impl Cluster {
    pub(crate) fn execute(mut self, systems: &[System]) -> CommandResult {
        if cfg!(windows) {
            // It suspends and interrupts its processes with signals.
            return Err(CommandError::usage(os::needs_unix("`cluster`").to_string()));
        }
        let able = systems.iter().filter_map(|system| Some((system.name, system.cluster?)));
        let Some((_, deploy)) = able.clone().find(|(name, _)| *name == self.system) else {
            let names: Vec<&str> = able.map(|(name, _)| name).collect();
            let text = format!("`{}` cannot run as a cluster; these can: {}", self.system, names.join(", "));
            return Err(CommandError::usage(text));
        };
        let (directory, temporary) = match &self.data {
            Some(path) => (empty_directory(path)?, None),
            None => {
                // Deleted when it is dropped.
                let temporary = tempfile::tempdir()?;
                (temporary.path().to_owned(), Some(temporary))
            }
        };
        let mut deployment = Deployment::default();
        deploy(&mut deployment)?;
        if deployment.job_check.is_some() && (self.time.is_some() || self.clients.is_some()) {
            let text = format!("`{}` runs one job to its end, without --time and --clients", self.system);
            return Err(CommandError::usage(text));
        }
        self.kill_every = self.kill_every.or(deployment.kill_every);
        self.has_only_copies = deployment.has_only_copies;
        deployment.release_ports();
        for (name, content) in &deployment.files {
            fs::write(directory.join(name), content)?;
        }
        let environment = std::mem::take(&mut deployment.environment);
        let processes = Processes { directory: directory.clone(), environment, servers: Vec::new() };
        let Some(code) = real::block_on(self.run(deployment, processes))?? else {
            // The servers have been killed, and there is no result to keep.
            drop(temporary);
            interrupt::end_if_caught();
            return Ok(3);
        };
        if code != 0 {
            temporary.map(tempfile::TempDir::keep);
            print_line(&format!("data, logs and the history are in {}", directory.display()))?;
        }
        Ok(code)
    }

    fn kill_every(&self) -> Duration {
        self.kill_every.unwrap_or(Duration::from_secs(2))
    }

    /// Starts the servers, and runs the job or the load. Returns `None` if a signal ends the run, except during the
    /// load, whose history is then still checked.
    async fn run(
        &self,
        deployment: Deployment,
        mut processes: Processes,
    ) -> Result<Option<u8>, CommandError> {
        interrupt::listen();
        let Deployment { servers, setup, changes, load, model, job_check, is_job_repeatable, .. } =
            deployment;
        let count = servers.len();
        let noun = if count == 1 { "server" } else { "servers" };
        print_line(&format!("{count} {noun} of {}", self.system))?;
        for server in servers {
            processes.start(server)?;
        }
        if let Some(check) = job_check {
            return interrupt::until(self.run_job(processes, check, is_job_repeatable)).await.transpose();
        }
        for line in &setup {
            if interrupt::until(processes.until_done(line)).await.transpose()?.is_none() {
                return Ok(None);
            }
        }
        self.run_load(processes, &load, &changes, model).await.map(Some)
    }

    /// Runs the load while the servers are killed in turn, and checks the history.
    async fn run_load(
        &self,
        mut processes: Processes,
        load: &str,
        changes: &[String],
        model: &str,
    ) -> CommandResult {
        let (clients, time) = (self.clients.unwrap_or(4), self.time.unwrap_or(Duration::from_secs(10)));
        print_line(&format!("{clients} clients for {}", span(time)))?;
        let time = time.as_millis();
        let line = format!("{load} --clients {clients} --time {time}ms --history {HISTORY}");
        let mut load = processes.spawn("load", &line)?;
        let disturbed = async {
            stormglass_sim::select! {
                loaded = load.wait() => loaded,
                error = self.disturb(&mut processes, changes) => Err(error),
            }
        };
        let loaded = match interrupt::until(disturbed).await {
            Some(Ok(status)) => Ok(status),
            // After a hang-up, a print may fail before the signal arrives. The load must still write its history.
            ended => {
                load.interrupt();
                let loaded = load.wait().await;
                ended.unwrap_or(loaded)
            }
        };
        match loaded?.code() {
            Some(0) => {}
            // No operation was answered.
            Some(3) => {
                print_line("undecided: no operation was answered")?;
                return Ok(3);
            }
            _ => return Err(CommandError::Internal(processes.last_error("load"))),
        }
        let summary = processes.last_line("load.out", "operations of");
        print_line(&summary)?;
        let answered: u64 = summary.split(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
        let mut check = processes.command(&format!("check {HISTORY} --model {model}"))?;
        let code = check.status()?.code().and_then(|code| u8::try_from(code).ok());
        if code == Some(0) && answered < MIN_ANSWERS * clients {
            let operations = if answered == 1 { "operation was" } else { "operations were" };
            print_line(&format!(
                "undecided: only {answered} {operations} answered, fewer than {MIN_ANSWERS} for each client; \
                 raise --time or --kill-every"
            ))?;
            return Ok(3);
        }
        code.ok_or_else(|| CommandError::Internal("the check was killed".to_owned()))
    }

    /// Kills and restarts each process of a job once, since a job whose workers keep dying would not end, and checks the
    /// output when the first process has ended. A job that `is_repeatable` first runs once more, after all kills.
    async fn run_job(&self, mut processes: Processes, check: JobCheck, is_repeatable: bool) -> CommandResult {
        let Server { name: main, line, .. } = processes.servers[0].0.clone();
        let (mut clock, mut kills) = (Stopwatch::start(), processes.servers.len());
        let mut status = loop {
            sleep(POLL).await;
            if let Some(status) = processes.end_of(&main)? {
                break status;
            }
            processes.none_has_failed(&main)?;
            if kills > 0 && clock.elapsed() >= self.kill_every() {
                self.restart_next(&mut processes).await?;
                (clock, kills) = (Stopwatch::start(), kills - 1);
            }
        };
        if status.success() && is_repeatable {
            processes.servers.retain(|(server, _)| server.name != main);
            // The servers that were not killed yet come first. `kills` also counts the job, if it was never killed.
            for _ in 0..kills.min(processes.servers.len()) {
                self.restart_next(&mut processes).await?;
            }
            print_line("running the job again, to check that the restarted servers catch up")?;
            status = processes.spawn(&main, &line)?.wait().await?;
            processes.none_has_failed(&main)?;
        } else if status.success() && kills > 0 {
            let total = processes.servers.len();
            print_line(&format!("the job ended after {} of {total} planned kills", total - kills))?;
        }
        match status.code() {
            Some(0) => {}
            // The job gave up waiting for a server.
            Some(3) => {
                print_line(&format!("undecided: {}", processes.last_line(&format!("{main}.out"), "")))?;
                return Ok(3);
            }
            _ => return Err(CommandError::Internal(processes.last_error(&main))),
        }
        let (text, code) = match check(&processes.directory)? {
            Ok(right) => (right, 0),
            Err(wrong) => (wrong, 1),
        };
        print_line(&text)?;
        Ok(code)
    }

    /// Kills and restarts servers and makes the changes, in turn, until the caller stops it. Returns only an
    /// error.
    async fn disturb(&self, processes: &mut Processes, changes: &[String]) -> CommandError {
        let mut changes = changes.iter().cycle();
        loop {
            if let Err(error) = self.disturb_once(processes, changes.next()).await {
                return error;
            }
        }
    }

    async fn disturb_once(
        &self,
        processes: &mut Processes,
        change: Option<&String>,
    ) -> Result<(), CommandError> {
        let clock = Stopwatch::start();
        while clock.elapsed() < self.kill_every() {
            sleep(POLL).await;
            if self.lose_data
                && let Some(name) = processes.take_refusing()?
            {
                print_line(&format!(
                    "{name} refuses to start without its data, so no other server is killed"
                ))?;
                loop {
                    sleep(POLL).await;
                    processes.all_run()?;
                }
            }
            processes.all_run()?;
        }
        if processes.servers[0].0.is_in_memory && !self.lose_data {
            return Ok(processes.suspend_next().await?);
        }
        self.restart_next(processes).await?;
        if let Some(line) = change {
            processes.spawn("client", line)?.wait().await?;
            print_line(&format!("{line}: {}", processes.last_line("client.out", "")))?;
        }
        Ok(())
    }

    /// Kills the server that runs longest, and starts it again.
    async fn restart_next(&self, processes: &mut Processes) -> Result<(), CommandError> {
        let server = processes.kill_next();
        print_line(&format!("killed {}", server.name))?;
        let data = processes.directory.join(&server.name);
        if self.lose_data && data.exists() {
            if self.has_only_copies {
                return restart_unmounted(processes, server).await;
            }
            fs::remove_dir_all(data)?;
        }
        sleep(DOWNTIME).await;
        processes.start(server)?;
        Ok(())
    }
}

/// Starts a server without its directory. If the server refuses to start, restores the directory and starts it again.
async fn restart_unmounted(processes: &mut Processes, server: Server) -> Result<(), CommandError> {
    let data = processes.directory.join(&server.name);
    let unmounted = data.with_extension("unmounted");
    fs::rename(&data, &unmounted)?;
    sleep(DOWNTIME).await;
    processes.start(server.clone())?;
    let refusal = async {
        while processes.take_refusing()?.is_none() {
            sleep(POLL).await;
        }
        io::Result::Ok(())
    };
    let Ok(refused) = timeout(REFUSAL, refusal).await else { return Ok(fs::remove_dir_all(unmounted)?) };
    refused?;
    print_line(&format!("{} refuses to start without its data, and gets it back", server.name))?;
    fs::rename(unmounted, data)?;
    Ok(processes.start(server)?)
}

/// Creates a directory, and fails if it holds anything.
fn empty_directory(path: &Path) -> Result<PathBuf, CommandError> {
    let wrong = |error: io::Error| CommandError::usage(format!("--data {}: {error}", path.display()));
    fs::create_dir_all(path).map_err(wrong)?;
    if fs::read_dir(path).map_err(wrong)?.next().is_some() {
        let text = format!("--data {}: it is not empty; name a new directory", path.display());
        return Err(CommandError::usage(text));
    }
    Ok(std::path::absolute(path)?)
}
