//! `stormglass mapreduce worker`: one worker process.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult, duration, interrupt, os, print_note};
use stormglass_kit::addresses::{address, free_port};
use stormglass_mapreduce::message::{Gone, JobInfo};
use stormglass_mapreduce::worker::{self, Error, OnJoin};
use stormglass_sim::net::rpc;
use stormglass_sim::real;

use crate::command::size;
use crate::{token, word_apps};

/// Suffix of the names of lock files.
pub(crate) const LOCK: &str = ".stormglass-lock";

/// Prefix of directories of workers without `--data`.
const TEMPORARY: &str = "stormglass-worker-";

#[derive(Args)]
pub(crate) struct Worker {
    /// Address of the coordinator
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    join: String,
    /// Token of the job, which the coordinator prints; by default that in STORMGLASS_JOB_TOKEN
    #[arg(long, value_name = "TOKEN")]
    token: Option<String>,
    /// Address of this host at which other workers fetch data; by default the one that reaches the
    /// coordinator
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
    /// Directory for the worker's files, and nothing else: it is wiped
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Approximate size of the key/value pairs that are held in memory
    #[arg(long, value_name = "SIZE", default_value = "64M", value_parser = size)]
    memory: u64,
    /// How long the worker waits for an unresponsive coordinator before it exits
    #[arg(long = "timeout", value_name = "TIME", default_value = "60s", value_parser = duration)]
    patience: Duration,
    /// The coordinator's input files are on this host, at the same paths
    #[arg(long, hide = true)]
    near: bool,
}

impl Worker {
    pub(crate) fn execute(self) -> CommandResult {
        if let Some(token) = &self.token {
            return Err(token::hide(token).into());
        }
        let missing =
            || CommandError::usage("--token is missing: use the command that the coordinator has printed");
        real::require_token(&token::given().ok_or_else(missing)?);
        stormglass_kit::log_output::print_warnings();
        let ip = match self.listen {
            Some(ip) => ip,
            None => self
                .own_address()
                .map_err(|error| CommandError::usage(format!("--join {}: {error}", self.join)))?,
        };
        let listen = free_port(ip).map_err(|error| CommandError::usage(format!("--listen {ip}: {error}")))?;
        let directory = match self.data.clone() {
            Some(directory) => directory,
            None => {
                let all = std::env::temp_dir();
                remove_dead_directories(&all);
                tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(all)?.keep()
            }
        };
        let _lock = lock(&directory, listen)?;
        // The files of a worker are made from the input.
        os::set_mode(&directory, 0o700)?;
        if !self.near {
            let Worker { join, patience, .. } = &self;
            print_note(format_args!(
                "asking the coordinator at {join} for work, for at most {patience:?} (--timeout)"
            ));
        }
        let coordinator = self.join.clone();
        let joined = move |info: &JobInfo| {
            let JobInfo { job, app, maps, reduces, .. } = info;
            let app = word_apps::plain_name(app);
            print_note(format_args!(
                "joined job {job:016x} of the coordinator at {coordinator}: {app}, {maps} map and {reduces} reduce tasks"
            ));
        };
        let config = worker::Config {
            // Workers that the coordinator's process has started print nothing themselves.
            joined: (!self.near).then(|| Rc::new(joined) as OnJoin),
            listen: listen.to_string(),
            directory: directory.clone(),
            near_store: self.near,
            find: word_apps::find,
            memory: usize::try_from(self.memory).unwrap_or(usize::MAX),
            patience: self.patience,
            reply: Duration::from_secs(10),
            poll: Duration::from_millis(50),
            ..worker::Config::of(self.join.clone())
        };
        let ended = real::block_on(self.run_until_signal(config))?;
        // Files that cannot be removed do no harm.
        _ = fs::remove_dir_all(&directory);
        // A coordinator that was interrupted, too, finds in the lock file which worker has ended.
        if ended.is_some() || !self.near {
            _ = fs::remove_file(lock_of(&directory));
        }
        self.report(ended)
    }

    /// Says how the worker has ended, and returns its exit code. `None` means that a signal has ended it.
    fn report(&self, ended: Option<Result<(), Error>>) -> CommandResult {
        match ended {
            Some(Ok(())) => {
                if !self.near {
                    // Only the coordinator knows whether the job has succeeded.
                    print_note("the job has ended");
                }
                Ok(0)
            }
            None => Ok(1),
            Some(Err(error @ Error::Alone(_))) => {
                print_note(format_args!("{error} (--join, --token, --timeout)"));
                Ok(1)
            }
            Some(Err(error @ Error::Directory { .. })) => {
                Err(CommandError::usage(format!("--data: {error}")))
            }
            Some(Err(Error::Application(why))) => {
                Err(CommandError::usage(format!("--join {}: {why}", self.join)))
            }
            Some(Err(error)) => Err(CommandError::Internal(error.to_string())),
        }
    }

    /// Runs the worker. Returns `None` if a signal ended it first.
    async fn run_until_signal(&self, config: worker::Config) -> Option<Result<(), Error>> {
        let address = config.listen.clone();
        let ended = interrupt::until(worker::run(config)).await;
        if ended.is_none() {
            // Without this message the coordinator waits for a timeout.
            _ = rpc::call(&self.join, &Gone { address }, Duration::from_secs(1)).await;
        }
        ended
    }

    /// Returns the local IP address that the host would use to reach the coordinator, without
    /// sending it any packet.
    fn own_address(&self) -> io::Result<IpAddr> {
        use std::net::ToSocketAddrs;
        let found = self.join.to_socket_addrs()?.next();
        let coordinator: SocketAddr = found.ok_or_else(|| io::Error::other("no such host"))?;
        let unspecified: SocketAddr = if coordinator.is_ipv4() {
            (std::net::Ipv4Addr::UNSPECIFIED, 0).into()
        } else {
            (std::net::Ipv6Addr::UNSPECIFIED, 0).into()
        };
        let socket = UdpSocket::bind(unspecified)?;
        socket.connect(coordinator)?;
        Ok(socket.local_addr()?.ip())
    }
}

/// Returns the lock file of a worker's directory. It lies beside the directory, which is wiped.
pub(crate) fn lock_of(directory: &Path) -> PathBuf {
    // A slash at the end or a `.` would give the file another name.
    let path = directory.canonicalize().unwrap_or_else(|_| directory.components().collect());
    let mut name = path.into_os_string();
    name.push(LOCK);
    name.into()
}

/// Returns the process that holds or held a lock, or `None` if the file is new.
///
/// # Errors
/// If the file was not written by a worker.
pub(crate) fn holder(lock: &Path) -> io::Result<Option<u32>> {
    let bytes = match fs::read(lock) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let text = str::from_utf8(&bytes).unwrap_or("?").trim();
    match text.lines().next().unwrap_or_default().parse() {
        Ok(pid) => Ok(Some(pid)),
        Err(_) if text.is_empty() => Ok(None),
        Err(_) => {
            Err(io::Error::other(format!("{} was not written by a worker; move it away", lock.display())))
        }
    }
}

/// Returns the address at which the worker that holds or held a lock has joined.
pub(crate) fn address_in(lock: &Path) -> Option<String> {
    let text = fs::read_to_string(lock).ok()?;
    text.lines().nth(1).filter(|line| line.parse::<SocketAddr>().is_ok()).map(str::to_owned)
}

/// Returns whether no process holds this lock.
pub(crate) fn is_free(lock: &Path) -> bool {
    let file = File::options().create(true).append(true).open(lock);
    file.is_ok_and(|file| file.try_lock().is_ok())
}

/// Removes the temporary directories of workers that were killed.
fn remove_dead_directories(all: &Path) {
    for entry in fs::read_dir(all).into_iter().flatten().flatten() {
        let (name, lock) = (entry.file_name(), entry.path());
        let directory = name.to_str().and_then(|name| name.strip_suffix(LOCK));
        let Some(directory) = directory.filter(|name| name.starts_with(TEMPORARY)) else { continue };
        // The lock of another user cannot be opened, so it is never free.
        if is_free(&lock) {
            _ = fs::remove_dir_all(all.join(directory));
            _ = fs::remove_file(&lock);
        }
    }
}

/// Locks a directory for this process, which listens on this address. The directory will be wiped, so it must
/// be empty or hold only files of workers.
fn lock(directory: &Path, listen: SocketAddr) -> Result<File, CommandError> {
    let shown = directory.display();
    let wrong = |error: io::Error| CommandError::usage(format!("--data {shown}: {error}"));
    holder(&lock_of(directory)).map_err(wrong)?;
    let is_of_worker = |name: &str| name.starts_with("map-") || name.starts_with("reduce-");
    match fs::read_dir(directory) {
        Ok(entries) => {
            let foreign =
                entries.flatten().find(|entry| !entry.file_name().to_str().is_some_and(is_of_worker));
            if let Some(entry) = foreign {
                let text = format!(
                    "--data {shown}: {} in it was not written by a worker; name an empty directory",
                    entry.file_name().display()
                );
                return Err(CommandError::usage(text));
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            fs::create_dir_all(directory).map_err(wrong)?
        }
        Err(error) => return Err(wrong(error)),
    }
    let path = lock_of(directory);
    let mut options = File::options();
    let mut file = options.create(true).truncate(false).write(true).open(&path).map_err(wrong)?;
    match file.try_lock() {
        // Error messages name the process, and tests kill it.
        Ok(()) => {
            let written = file.set_len(0).and_then(|()| writeln!(file, "{}\n{listen}", std::process::id()));
            written.map_err(wrong)?;
            // Another worker may have removed the file as a dead one's just before it was locked.
            if os::is_at(&file, &path) { Ok(file) } else { lock(directory, listen) }
        }
        Err(TryLockError::WouldBlock) => {
            Err(CommandError::usage(format!("--data {shown}: another worker is using it")))
        }
        Err(TryLockError::Error(error)) => Err(wrong(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_of_dead_workers_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        let address: SocketAddr = "127.0.0.1:8".parse().unwrap();
        let directory = |name: &str| folder.path().join(name);
        let names = ["stormglass-worker-1", "stormglass-worker-2", "other"];
        let [dead, alive, other] = names.map(|name| lock(&directory(name), address).unwrap());
        // Closing would not release them while another test starts a process, which inherits the files.
        [dead, other].iter().for_each(|file| file.unlock().unwrap());
        fs::write(directory("stormglass-worker-1").join("map-0-1.0"), "x").unwrap();
        remove_dead_directories(folder.path());
        assert_eq!(names.map(|name| directory(name).exists()), [false, true, true]);
        assert_eq!(names.map(|name| lock_of(&directory(name)).exists()), [false, true, true]);
        assert_eq!(address_in(&lock_of(&directory(names[1]))).as_deref(), Some("127.0.0.1:8"));
        assert_eq!(holder(&lock_of(&directory(names[1]))).unwrap(), Some(std::process::id()));
        assert!(lock(&directory(names[1]), address).is_err(), "a living worker uses it");
        drop(alive);
    }
}
