//! Starts the worker processes on the coordinator's host, and restarts them when they die.

use std::cell::Cell;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use stormglass_harness::internal::print_note;
use stormglass_mapreduce::message::Gone;
use stormglass_sim::net::rpc;
use stormglass_sim::time::{Instant, sleep};

use crate::worker::{LOCK, address_in, holder, is_free, lock_of};

/// Time after which the end of a worker no longer counts as a failed start.
const STARTED: Duration = Duration::from_secs(10);

/// Number of failed starts in a row after which a slot is given up.
const MAX_FAILURES: u32 = 6;

/// The local workers of one job.
pub(crate) struct LocalWorkers {
    slots: Vec<Slot>,
    /// Address of the coordinator.
    join: SocketAddr,
    memory: u64,
    /// Address of the coordinator in an earlier run, if it was another one.
    old_address: Option<SocketAddr>,
    /// Error of the last start, printed once.
    failed: Option<io::Error>,
    /// Addresses of workers that have died, not yet reported to the coordinator.
    gone: Vec<String>,
}

/// A directory, and the worker that uses it.
struct Slot {
    directory: PathBuf,
    /// The process, and when it was started.
    child: Option<(Child, Instant)>,
    /// Number of failed starts in a row.
    failures: u32,
    /// Time of the next start.
    next_start: Instant,
    /// Whether the user knows that a worker of an earlier run still uses the directory.
    reported: bool,
    /// Whether the worker has ended because the job is done.
    finished: bool,
}

impl LocalWorkers {
    /// Prepares the slots, without starting a worker. `name` distinguishes their directories from those of a
    /// job whose output was removed, and whose workers may still run.
    pub(crate) fn new(
        below: &Path,
        name: u32,
        workers: u32,
        memory: u64,
        join: SocketAddr,
        old_address: Option<SocketAddr>,
    ) -> LocalWorkers {
        let slot = |number| Slot {
            directory: below.join(format!("worker-{number}-{name:08x}")),
            child: None,
            failures: 0,
            next_start: Instant::now(),
            reported: false,
            finished: false,
        };
        let slots = (0..workers).map(slot).collect();
        LocalWorkers { slots, join, memory, old_address, failed: None, gone: dead_workers(below) }
    }

    /// Starts workers, and starts them again when they die. Returns only if none can be started and none is
    /// alive, here or on another machine.
    pub(crate) async fn keep_running(&mut self, alive: &Cell<u32>, token: &str) -> io::Error {
        loop {
            for slot in &mut self.slots {
                self.gone.extend(slot.poll());
                if !slot.needs_worker(self.old_address) {
                    continue;
                }
                // The lock may name a worker of an earlier run that has died since.
                self.gone.extend(address_in(&lock_of(&slot.directory)));
                match start(&slot.directory, self.join, self.memory, token) {
                    Ok(child) => slot.child = Some((child, Instant::now())),
                    Err(error) => {
                        slot.delay();
                        if self.failed.is_none() {
                            print_note(format_args!("a worker cannot be started: {error}"));
                        }
                        self.failed = Some(error);
                    }
                }
            }
            let given_up = |slot: &Slot| slot.child.is_none() && slot.failures >= MAX_FAILURES;
            if !self.slots.is_empty() && self.slots.iter().all(given_up) && alive.get() == 0 {
                let ended = || io::Error::other("they end right after their start");
                return self.failed.take().unwrap_or_else(ended);
            }
            self.report_dead().await;
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Reports dead workers to the coordinator, so that it need not wait for their timeout.
    async fn report_dead(&mut self) {
        for address in std::mem::take(&mut self.gone) {
            let gone = Gone { address };
            if rpc::call(self.join, &gone, Duration::from_secs(1)).await.is_err() {
                self.gone.push(gone.address);
            }
        }
    }

    /// Ends the workers. If the job is done they know it, and get three seconds to end by themselves.
    pub(crate) async fn stop(&mut self, job_is_done: bool) {
        let mut polls = if job_is_done { 30 } else { 0 };
        for (child, _) in self.slots.iter_mut().filter_map(|slot| slot.child.as_mut()) {
            while polls > 0 && matches!(child.try_wait(), Ok(None)) {
                sleep(Duration::from_millis(100)).await;
                polls -= 1;
            }
            // It may have ended already.
            _ = child.kill();
            _ = child.wait();
        }
    }
}

impl Slot {
    /// Checks whether the worker has ended. Returns its address if it has died.
    fn poll(&mut self) -> Option<String> {
        let (child, since) = self.child.as_mut()?;
        let ended = child.try_wait().ok()??;
        let (pid, had_started) = (child.id(), since.elapsed() > STARTED);
        self.child = None;
        if ended.success() {
            self.finished = true;
            return None;
        }
        if had_started {
            self.failures = 0;
        }
        self.delay();
        let lock = lock_of(&self.directory);
        let is_owner = holder(&lock).is_ok_and(|holder| holder == Some(pid));
        address_in(&lock).filter(|_| is_owner)
    }

    /// Counts a failure, and delays the next start, longer after each one.
    fn delay(&mut self) {
        self.failures += 1;
        self.next_start = Instant::now() + Duration::from_millis(100 << self.failures.min(6));
    }

    /// Returns whether a worker can be started here: the slot is free, and its time has come.
    fn needs_worker(&mut self, old_address: Option<SocketAddr>) -> bool {
        if self.finished || self.child.is_some() || Instant::now() < self.next_start {
            return false;
        }
        let lock = lock_of(&self.directory);
        let free = is_free(&lock);
        if let (false, false, Some(old)) = (free, self.reported, old_address) {
            self.reported = true;
            let process =
                holder(&lock).ok().flatten().map_or_else(String::new, |pid| format!(", process {pid},"));
            print_note(format_args!(
                "a worker of the earlier run{process} still looks for its coordinator at {old}; another one starts in its place when \
                 it gives up, within a minute, or when you kill it"
            ));
        }
        free
    }
}

/// Returns the addresses of workers of earlier runs that had joined and have died.
fn dead_workers(below: &Path) -> Vec<String> {
    let entries = fs::read_dir(below).into_iter().flatten().flatten();
    let locks = entries.map(|entry| entry.path());
    let locks = locks.filter(|path| path.to_str().is_some_and(|path| path.ends_with(LOCK)));
    locks.filter(|lock| is_free(lock)).filter_map(|lock| address_in(&lock)).collect()
}

fn start(directory: &Path, join: SocketAddr, memory: u64, token: &str) -> io::Result<Child> {
    let (join, memory) = (join.to_string(), memory.to_string());
    Command::new(std::env::current_exe()?)
        .args(["mapreduce", "worker", "--near", "--join", &join, "--memory", &memory, "--data"])
        .arg(directory)
        .env(crate::token::VARIABLE, token)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_dead_worker_is_started_again() {
        let folder = tempfile::tempdir().unwrap();
        let join: SocketAddr = "127.0.0.1:7".parse().unwrap();
        let ended = |command: &str| {
            let mut slot = LocalWorkers::new(folder.path(), 1, 1, 0, join, None).slots.remove(0);
            let child = Command::new(command).spawn().unwrap();
            let pid = child.id();
            fs::write(lock_of(&slot.directory), format!("{pid}\n127.0.0.1:8\n")).unwrap();
            slot.child = Some((child, Instant::now()));
            while slot.child.is_some() {
                if let Some(address) = slot.poll() {
                    assert_eq!((command, address.as_str()), ("false", "127.0.0.1:8"));
                }
            }
            slot.next_start = Instant::now();
            slot
        };
        assert!(!ended("true").needs_worker(None));
        assert!(ended("false").needs_worker(None));
        // The next run finds the dead worker.
        assert_eq!(dead_workers(folder.path()), ["127.0.0.1:8"]);
    }
}
