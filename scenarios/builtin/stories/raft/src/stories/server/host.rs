//! One server without a supervisor, so that a story sees why it stops, and can read and replace its files meanwhile.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use futures::future::pending;
use stormglass_harness::Stage;
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol;
use stormglass_raft::server::{self, Error, ProposalQueue, StateMachine, Status, SubmitError};
use stormglass_sim::fs::{Calm, Disk, Fault, FaultId, FaultRule, OpenOptions};
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, World};

use super::super::background::millis;
use super::super::cluster::Plan;

/// The directories for a server's files. None of them exists before the first start, and neither do their parents.
const DIRECTORIES: [&str; 3] = ["raft", "/data/raft", "var/lib/raft"];

/// The end of a command that empties a [`Tape`].
pub(super) const ERASE: &str = ">!";

/// The beginning of the name of a log segment.
pub(super) const SEGMENT: &str = "log-";

/// The beginning of the name of a complete snapshot.
pub(super) const SNAPSHOT: &str = "snapshot-";

/// The time in which a server finishes its work on disk: many fsyncs of at most 2 ms.
pub(super) const DISK_WORK: Duration = millis(40);

/// The content of a server's files, by name.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// The index of a command, its term, and the length of the state to which it was applied.
pub(super) type Place = (Index, Term, usize);

/// Returns the names that begin with `prefix`, the oldest file first.
pub(super) fn named(files: &Files, prefix: &str) -> Vec<String> {
    files.keys().filter(|name| name.starts_with(prefix)).cloned().collect()
}

/// Returns the length of all segments.
pub(super) fn log_bytes(files: &Files) -> u64 {
    named(files, SEGMENT).iter().map(|name| files[name].len() as u64).sum()
}

/// Counts the operations on a disk that `fault` could affect, on files whose name begins with `prefix`.
pub(super) fn count(world: World, node: NodeId, fault: Fault, prefix: &'static str) -> Rc<Cell<u64>> {
    let operations = Rc::new(Cell::new(0));
    let counted = operations.clone();
    // A rule that selects no file.
    let rule = FaultRule::new(fault).when(move |path| {
        let is_counted = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix));
        counted.set(counted.get() + u64::from(is_counted));
        false
    });
    world.disk(node, |disk| disk.fault(rule));
    operations
}

/// A state machine whose state is all commands, one after the other. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Tape {
    pub(super) content: Rc<RefCell<Vec<u8>>>,
    /// The commands that were applied since the start.
    pub(super) places: Rc<RefCell<Vec<Place>>>,
    /// Whether it refuses snapshots, as an older version of a program would.
    pub(super) is_outdated: Rc<Cell<bool>>,
}

impl StateMachine for Tape {
    fn apply(&mut self, index: Index, term: Term, command: &[u8]) -> Vec<u8> {
        self.places.borrow_mut().push((index, term, self.content.borrow().len()));
        record(&mut self.content.borrow_mut(), command);
        index.to_le_bytes().to_vec()
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        [query, &self.content.borrow()].concat()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.content.borrow().clone()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        if self.is_outdated.get() {
            return Err("the format is unknown".to_owned());
        }
        self.content.replace(snapshot.to_vec());
        Ok(())
    }
}

/// Executes a command on the content of a [`Tape`].
pub(super) fn record(content: &mut Vec<u8>, command: &[u8]) {
    if command.ends_with(ERASE.as_bytes()) { content.clear() } else { content.extend_from_slice(command) }
}

/// A server that replicates a [`Tape`].
pub(super) struct Host {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) node: NodeId,
    pub(super) queue: ProposalQueue,
    pub(super) tape: Tape,
    pub(super) config: server::Config<Tape>,
    /// Why the server has stopped since its last start.
    pub(super) error: Rc<RefCell<Option<Error>>>,
}

impl Host {
    /// Starts server `id` of a cluster of these voters, with settings that `adjust` may change.
    pub(super) fn start(
        stage: &Stage,
        id: ServerId,
        voters: &[ServerId],
        adjust: impl FnOnce(&mut server::Config<Tape>),
    ) -> Host {
        let (world, tape, error) = (stage.world(), Tape::default(), Rc::new(RefCell::new(None)));
        let peers = voters.iter().map(|&id| (id, format!("s{id}:7000"))).collect();
        let machine = tape.clone();
        let protocol = protocol::Config { id, ..Plan::of(stage, 1).protocol };
        let mut config = server::Config::new(protocol, peers, move || {
            machine.content.take();
            machine.places.take();
            machine.clone()
        });
        config.storage.directory = DIRECTORIES[world.stream("directory").below(3) as usize].into();
        config.trusts_empty_directory = true;
        adjust(&mut config);
        let (started, stopped) = (config.clone(), error.clone());
        let node = world.node(&format!("s{id}"), move || {
            let (config, stopped) = (started.clone(), stopped.clone());
            async move {
                let error = server::run(config).await.err();
                stopped.replace(error);
                pending::<()>().await;
            }
        });
        Host { stage: stage.clone(), world, node, queue: config.door.clone(), tape, config, error }
    }

    /// Ends the process, if it runs, and starts another. Returns its status after recovery, unless it has stopped.
    pub(super) async fn restart(&self) -> Option<Status> {
        self.world.crash(self.node);
        self.error.take();
        self.world.restart(self.node);
        let has_recovered = || self.queue.status().is_some() || self.error.borrow().is_some();
        self.stage.converges(millis(1000), "a server starts or fails", has_recovered, String::new).await;
        self.queue.status()
    }

    /// Returns the status of a server that has no reason to stop.
    pub(super) async fn status(&self) -> Status {
        let Some(status) = self.queue.status() else {
            self.stage.fail("a server does not stop without a reason", self.describe());
            return pending().await;
        };
        status
    }

    /// Says whether the server runs, or why not.
    pub(super) fn describe(&self) -> String {
        match &*self.error.borrow() {
            Some(error) => error.to_string(),
            None => format!("its status is {:?}", self.queue.status()),
        }
    }

    /// Waits until the only voter leads and has applied its log.
    pub(super) async fn leads(&self) {
        let is_ready = |status: Status| status.leads && status.applied == status.last_index;
        let leads = || self.queue.status().is_some_and(is_ready);
        self.stage.converges(millis(2000), "the only voter leads", leads, || self.describe()).await;
        sleep(DISK_WORK).await;
    }

    /// Executes a command at the only voter.
    pub(super) async fn submit(&self, command: Vec<u8>) {
        let start = self.world.now();
        let result = answer(&self.stage, self.queue.submit(command)).await;
        let took = self.world.now() - start;
        let is_prompt = took < self.config.protocol.heartbeat / 2;
        self.stage
            .claim(is_prompt, "a command does not wait for a heartbeat", || format!("it took {took:?}"));
        let expected = self.queue.status().map(|status| status.last_index.to_le_bytes().to_vec());
        let is_own = result.is_ok() && result.as_ref().ok() == expected.as_ref();
        self.stage.claim(is_own, "the only voter executes a command and returns its result", || {
            format!("{result:?}")
        });
    }

    /// Checks that the state machine has applied exactly these commands.
    pub(super) fn check_state(&self, expected: &[u8]) {
        let found = self.tape.content.borrow();
        self.stage.claim(*found == expected, "the state is that of the committed commands", || {
            let equal = found.iter().zip(expected).take_while(|(found, expected)| found == expected).count();
            format!("it has {} bytes instead of {}, and the first {equal} agree", found.len(), expected.len())
        });
    }

    /// Checks that no power loss could harm the newest segment or the newest snapshot. No write may be under way.
    pub(super) fn check_durable(&self) {
        let files = self.files();
        for name in [SEGMENT, SNAPSHOT].into_iter().filter_map(|prefix| named(&files, prefix).pop()) {
            let is_durable = self.world.disk(self.node, |disk| disk.is_durable(self.directory().join(&name)));
            let claim = "what a server confirms would survive any power loss";
            self.stage.claim(is_durable.unwrap_or(false), claim, || format!("{name} would not"));
        }
    }

    /// Returns the absolute path of the server's directory.
    pub(super) fn directory(&self) -> PathBuf {
        Path::new("/").join(&self.config.storage.directory)
    }

    /// Lets the disk stand still for this long, from its next operation on.
    pub(super) fn stall(&self, time: Duration) {
        self.fault(FaultRule::new(Fault::Stall(time)).once());
    }

    pub(super) fn fault(&self, rule: FaultRule) -> FaultId {
        self.world.disk(self.node, |disk| disk.fault(rule))
    }

    /// Returns a number that changes with each change of the disk.
    pub(super) fn revision(&self) -> u64 {
        self.world.disk(self.node, |disk| disk.revision())
    }

    /// Returns the files as a process would read them. Faults of the disk apply to the listing.
    pub(super) fn files(&self) -> Files {
        let directory = self.directory();
        self.world.disk(self.node, |disk| {
            let names = disk.read_dir(&directory, &mut Calm).unwrap_or_default();
            let content = |name: &str| disk.content(directory.join(name)).unwrap_or_default();
            names.iter().map(|entry| (entry.name.clone(), content(&entry.name))).collect()
        })
    }

    /// Ends the process and replaces all its files.
    pub(super) fn replace_files(&self, files: &Files) {
        self.world.crash(self.node);
        let directory = self.directory();
        let replace = |disk: &mut Disk| {
            disk.remove_dir_all(&directory, &mut Calm)?;
            disk.create_dir(&directory, &mut Calm)?;
            files.iter().try_for_each(|(name, content)| {
                let path = directory.join(name);
                let file = disk.open(path, OpenOptions::new().write(true).create(true), &mut Calm)?;
                disk.write_all_at(file, content, 0, &mut Calm).map(|()| disk.close(file))
            })
        };
        self.world.disk(self.node, replace).expect("the disk has no faults");
    }
}

/// Returns the answer to a call, which must come within many election timeouts.
pub(super) async fn answer<T>(
    stage: &Stage,
    call: impl Future<Output = Result<T, SubmitError>>,
) -> Result<T, SubmitError> {
    let Ok(answer) = timeout(millis(3000), call).await else {
        stage.fail("every call is answered", "a caller has waited for 3 s");
        return pending().await;
    };
    answer
}
