//! The coordinator's process. It locks the output directory, keeps local workers running, and shows the
//! progress.

use std::cell::Cell;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use stormglass_harness::internal::{
    CommandError, CommandResult, interrupt, os, print_json, print_line, print_note,
};
use stormglass_kit::addresses::free_port;
use stormglass_mapreduce::bugs::Bugs;
use stormglass_mapreduce::coordinator::{self, CheckpointError, Error, MadeFor, Summary};
use stormglass_mapreduce::message::Input;
use stormglass_mapreduce::protocol::{Job, Policy};
use stormglass_mapreduce::spec::Probe;
use stormglass_mapreduce::store;
use stormglass_sim::rand::random_u64;
use stormglass_sim::real;
use stormglass_sim::time::Instant;

use crate::local_workers::LocalWorkers;
use crate::progress::{Bar, result};
use crate::resumption::{self, FORMAT, Resumption, format_of};
use crate::token;

/// Directory below the output directory for checkpoint, address and workers' files, until the job is done.
const UNFINISHED: &str = ".mapreduce";

/// Name of that directory while it is being removed.
const FINISHED: &str = ".mapreduce-done";

/// A job, and the options of its coordinator.
pub(crate) struct Work {
    pub(crate) job: Job,
    pub(crate) split: u64,
    pub(crate) policy: Policy,
    pub(crate) output: PathBuf,
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) workers: u32,
    pub(crate) memory: u64,
    pub(crate) json: bool,
}

impl Work {
    pub(crate) fn execute(mut self) -> CommandResult {
        let output = self.open_output()?;
        let address = self.address(&output)?;
        if output.resumes {
            print_note(format_args!("resuming the job in {}", self.output.display()));
        }
        // A token that the user has chosen is not printed, since it may be used again.
        let given = token::given();
        let stored = token::stored(&output.unfinished).map_err(|error| self.wrong(&error))?;
        let shown = if given.is_some() { format!("\"${}\"", token::VARIABLE) } else { stored.clone() };
        let token = given.unwrap_or(stored);
        real::require_token(&token);
        print_note(format_args!(
            "{} map and {} reduce tasks; add workers with: stormglass mapreduce worker --join {address} --token {shown}",
            self.job.splits.len(),
            self.job.reduces
        ));
        let start = Instant::now();
        let ended = real::block_on(self.coordinate(&output, address, &token))?;
        let summary = match ended.map(|ended| ended.and_then(|summary| self.confirm(summary))) {
            Some(Ok(summary)) => summary,
            Some(Err(error @ Error::Job(_))) => {
                // A resumed job would fail again.
                _ = fs::remove_dir_all(&output.unfinished);
                print_note(error);
                return Ok(1);
            }
            Some(Err(error @ Error::Stopped(_))) => {
                print_note(format_args!("{error}; {}", self.advice()));
                return Ok(1);
            }
            Some(Err(Error::Port { address, source })) => {
                return Err(CommandError::usage(format!("--listen {address}: {source}")));
            }
            Some(Err(Error::Store { source, .. })) => return Err(self.wrong(&source)),
            Some(Err(Error::Checkpoint(error @ CheckpointError::Io { .. }))) => {
                print_note(format_args!(
                    "the job has stopped: {error}; fix this, then repeat the command to resume the job"
                ));
                return Ok(1);
            }
            Some(Err(Error::Checkpoint(error))) => return Err(CommandError::Internal(error.to_string())),
            None => {
                print_note("interrupted; repeat the command to resume the job");
                return Ok(1);
            }
        };
        self.clean_up(&output)?;
        let result = result(&summary, start.elapsed(), &self.output);
        if self.json {
            print_json(&result)?
        } else {
            print_line(&result.to_string())?
        }
        Ok(0)
    }

    /// Runs the coordinator until the job ends; `None`: interrupted.
    async fn coordinate(
        &self,
        output: &Output,
        address: SocketAddr,
        token: &str,
    ) -> Option<Result<Summary, Error>> {
        let bar = Rc::new(Bar::new());
        let (shown, alive) = (bar.clone(), Rc::new(Cell::new(0)));
        let alive_now = alive.clone();
        let store = store::Config {
            inputs: self.job.inputs.iter().map(|input| input.path.clone()).collect(),
            output: self.output.clone(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        };
        let config = coordinator::Config {
            address: address.to_string(),
            policy: self.policy.clone(),
            checkpoint: Some(output.unfinished.clone()),
            store: Some(store),
            report: Some(Rc::new(move |progress| {
                alive_now.set(progress.workers);
                shown.show(progress);
            })),
            ..coordinator::Config::new(self.job.clone())
        };
        let old_address = output.old_address.filter(|old| *old != address);
        let mut workers = LocalWorkers::new(
            &output.unfinished,
            output.name,
            self.workers,
            self.memory,
            address,
            old_address,
        );
        let job = async {
            stormglass_sim::select! {
                ended = coordinator::run(config) => ended,
                error = workers.keep_running(&alive, token) => Err(Error::Stopped(format!("no worker can be started: {error}"))),
            }
        };
        let ended = interrupt::until(job).await;
        bar.clear();
        workers.stop(matches!(ended, Some(Ok(_)))).await;
        ended
    }

    /// Checks again that the outputs exist and have the right lengths. They may have changed since the job's own check,
    /// while the workers were shutting down.
    fn confirm(&self, summary: Summary) -> Result<Summary, Error> {
        match store::incomplete_output(&self.output, self.job.reduces) {
            Ok(None) => Ok(summary),
            Ok(Some(path)) => Err(Error::Stopped(format!("{} was removed or changed", path.display()))),
            Err(error) => Err(Error::Stopped(format!("{}: {error}", self.output.display()))),
        }
    }

    /// Returns what the user can do about a job that has stopped.
    fn advice(&self) -> String {
        let is_unchanged = |input: &Input| {
            fs::metadata(&input.path)
                .is_ok_and(|found| (found.len(), store::version(&found)) == (input.length, input.version))
        };
        if self.job.inputs.iter().all(is_unchanged) {
            return "fix this, then repeat the command to resume the job".to_owned();
        }
        self.advice_on_input()
    }

    fn advice_on_input(&self) -> String {
        format!("remove {} or move the original input back, then repeat the command", self.output.display())
    }

    fn wrong(&self, error: &io::Error) -> CommandError {
        CommandError::usage(format!("--output {}: {error}", self.output.display()))
    }

    /// Locks the output directory for this process. It must be new, or belong to an interrupted run of the
    /// same job.
    fn open_output(&mut self) -> Result<Output, CommandError> {
        let shown = self.output.display();
        if self.output.is_file() {
            return Err(CommandError::usage(format!("--output {shown}: it is a file, not a directory")));
        }
        fs::create_dir_all(&self.output).map_err(|error| self.wrong(&error))?;
        let unfinished = self.output.join(UNFINISHED);
        let listing = fs::read_dir(&self.output).map_err(|error| self.wrong(&error))?;
        let foreign = listing.flatten().any(|entry| entry.file_name() != UNFINISHED);
        // The checkpoint is written before any output, so files without one are not of a job.
        let has_checkpoint = fs::metadata(unfinished.join("checkpoint")).is_ok_and(|found| found.len() > 0);
        if foreign && !has_checkpoint {
            let text = format!(
                "--output {shown}: it is not empty, and it holds no unfinished job; name a new directory, or remove this one"
            );
            return Err(CommandError::usage(text));
        }
        let format = format_of(&unfinished);
        match format {
            Some(1..=FORMAT) => {}
            Some(format) => {
                return Err(CommandError::usage(format!(
                    "--output {shown}: its files have format {format}, and this version of Stormglass reads none above \
                     {FORMAT}; use the version that wrote them, or a later one"
                )));
            }
            None if has_checkpoint => {
                return Err(CommandError::usage(format!(
                    "--output {shown}: the file {UNFINISHED}/format is damaged, so the job cannot be resumed; name a new \
                     directory, or remove this one"
                )));
            }
            // The coordinator was interrupted while it wrote the number, before the job began.
            None => {}
        }
        fs::create_dir_all(&unfinished)
            .and_then(|()| os::set_mode(&unfinished, 0o700))
            .map_err(|error| self.wrong(&error))?;
        let lock = File::options().create(true).append(true).open(unfinished.join("coordinator.lock"));
        let lock = lock.map_err(|error| self.wrong(&error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(CommandError::usage(format!(
                    "--output {shown}: another coordinator is using it"
                )));
            }
            Err(TryLockError::Error(error)) => return Err(self.wrong(&error)),
        }
        let resumes = self.begin_or_resume(&unfinished, format.unwrap_or(FORMAT), foreign)?;
        let old_address = fs::read_to_string(unfinished.join("address")).ok();
        let old_address = old_address.and_then(|text| text.trim().parse().ok());
        let name = name_of_workers(&unfinished).map_err(|error| self.wrong(&error))?;
        Ok(Output { unfinished, _lock: lock, resumes, old_address, name })
    }

    /// Prepares the locked directory for this job. Returns whether the job was begun earlier.
    fn begin_or_resume(
        &mut self,
        unfinished: &Path,
        format: u32,
        has_files: bool,
    ) -> Result<bool, CommandError> {
        let checkpoint = match fs::read(unfinished.join("checkpoint")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| self.wrong(&error))?,
        };
        let shown = self.output.display();
        let found = match MadeFor::read(&checkpoint) {
            Some(made_for) => resumption::compare(&mut self.job, self.split, unfinished, format, made_for),
            None if has_files => {
                return Err(CommandError::usage(format!(
                    "--output {shown}: the file {UNFINISHED}/checkpoint is damaged, so the job cannot be resumed; name a new \
                     directory, or remove this one"
                )));
            }
            None => Resumption::RepeatsAll("its checkpoint is damaged".to_owned()),
        };
        match found {
            _ if checkpoint.is_empty() => {}
            Resumption::Continues => return Ok(true),
            Resumption::RepeatsAll(why) => {
                print_note(format_args!("all tasks of the job in {shown} are repeated, because {why}"));
                self.forget_work(unfinished).map_err(|error| self.wrong(&error))?;
            }
            Resumption::InputChanged(path) => {
                return Err(CommandError::usage(format!(
                    "INPUT {path}: it has changed since the start of the unfinished job in {shown}; {}",
                    self.advice_on_input()
                )));
            }
            Resumption::OtherJob => {
                return Err(CommandError::usage(format!(
                    "--output {shown}: it holds an unfinished job with other arguments or other input; finish that job \
                     with its own command, or remove the directory"
                )));
            }
        }
        resumption::describe(&self.job, unfinished).map_err(|error| self.wrong(&error))?;
        Ok(!checkpoint.is_empty())
    }

    /// Removes the outputs and then the checkpoint. The order matters, because outputs without a checkpoint would count
    /// as the user's files. The job gets a new id, so workers that still run discard their results, too.
    fn forget_work(&self, unfinished: &Path) -> io::Result<()> {
        self.remove_temporary_files()?;
        for reduce in 0..self.job.reduces {
            match fs::remove_file(self.output.join(store::name(reduce))) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed?,
            }
        }
        os::sync_directory(&self.output)?;
        fs::remove_file(unfinished.join("checkpoint"))?;
        os::sync_directory(unfinished)
    }

    /// Returns the address to listen on: that of `--listen`, or the old one, at which workers of an
    /// interrupted run still look for their coordinator, or any free one.
    fn address(&self, output: &Output) -> Result<SocketAddr, CommandError> {
        let free = |address: &SocketAddr| TcpListener::bind(address).is_ok();
        let address = match (self.listen, output.old_address.filter(free)) {
            (Some(asked), _) if asked.port() > 0 => {
                drop(TcpListener::bind(asked).map_err(|error| cannot_listen(asked, &error))?);
                asked
            }
            (Some(asked), _) => free_port(asked.ip()).map_err(|error| cannot_listen(asked, &error))?,
            (None, Some(old)) => old,
            (None, None) => free_port(IpAddr::V4(Ipv4Addr::LOCALHOST))?,
        };
        let file = File::create(output.unfinished.join("address"));
        let written = file.and_then(|mut file| writeln!(file, "{address}"));
        written.map_err(|error| self.wrong(&error))?;
        Ok(address)
    }

    /// Removes everything but the output.
    fn clean_up(&self, output: &Output) -> Result<(), CommandError> {
        let wrong = |error: io::Error| self.wrong(&error);
        // Renamed first: a directory that was removed in part must not look like an unfinished job.
        let finished = self.output.join(FINISHED);
        fs::rename(&output.unfinished, &finished).map_err(wrong)?;
        fs::remove_dir_all(&finished).map_err(wrong)?;
        self.remove_temporary_files().map_err(wrong)
    }

    fn remove_temporary_files(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.output)?.flatten() {
            if entry.file_name().to_str().is_some_and(store::is_temporary) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

/// Returns the name of the workers of this output directory, which all runs of the job share.
fn name_of_workers(unfinished: &Path) -> io::Result<u32> {
    let path = unfinished.join("crew");
    let known = fs::read_to_string(&path).ok();
    if let Some(name) = known.and_then(|text| u32::from_str_radix(text.trim(), 16).ok()) {
        return Ok(name);
    }
    let name = random_u64() as u32;
    fs::write(path, format!("{name:08x}\n"))?;
    Ok(name)
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> CommandError {
    CommandError::usage(format!("--listen {address}: {error}"))
}

/// The output directory, locked until this is dropped.
struct Output {
    unfinished: PathBuf,
    _lock: File,
    resumes: bool,
    /// The address of the coordinator in an earlier run.
    old_address: Option<SocketAddr>,
    /// The name of the local workers, the same in all runs of this job.
    name: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_keep_the_name_of_their_directory() {
        let [one, other] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let first = name_of_workers(one.path()).unwrap();
        assert_eq!(name_of_workers(one.path()).unwrap(), first);
        // Equal by chance once in four billion runs.
        assert_ne!(name_of_workers(other.path()).unwrap(), first);
    }
}
