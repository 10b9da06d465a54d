//! The files of a chunkserver: one for each replica, beside the log.
//!
//! A write is in the log before it is in its file, and the next one waits until the file is synced. So a power loss leaves no block
//! that is neither old nor new, and a checksum that does not match means that the disk has lost data.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use stormglass_base::shared_state::{Recorded, SharedState};
use stormglass_base::storage::journal::{self, Writer};
use stormglass_base::storage::log::{LogError, Place};
use stormglass_sim::fs::{self, File};
use stormglass_sim::reachable;
use stormglass_sim::sync::mpsc;
use stormglass_sim::time::sleep;

use crate::bugs::{Bug, Bugs};
use crate::locks::Locks;
use crate::message::{Apply, ChunkHandle, Found};
use crate::protocol::{Replica, Replicas, Span};
use crate::spec::{Observation, Probe};

/// The files, and what the log says about them.
pub(super) struct Store {
    pub(super) shared: SharedState<Replicas>,
    directory: PathBuf,
    /// The name of the chunkserver.
    server: String,
    /// One operation at a time uses the file of a chunk.
    files: Locks,
    failures: mpsc::UnboundedSender<LogError>,
    bugs: Bugs,
    probe: Probe,
}

/// What the process must run beside the store.
pub(super) struct Tasks {
    pub(super) writer: Writer<Replicas>,
    /// The first failure, with which the process must end: only a new one can find out what is on the disk.
    pub(super) failures: mpsc::UnboundedReceiver<LogError>,
}

impl Recorded for Replicas {
    fn take_records(&mut self) -> Vec<Self::Record> {
        self.take_records()
    }
}

impl Store {
    /// Reads the log, and repeats the writes that the files may lack.
    pub(super) async fn open(
        place: Place,
        server: String,
        bugs: Bugs,
        probe: Probe,
    ) -> Result<(Store, Tasks), LogError> {
        let (directory, state) = (place.directory.clone(), Rc::new(RefCell::new(Replicas::new(bugs))));
        let (journal, writer) = journal::open(place, &state).await?;
        let shared = SharedState::new(state, journal, Duration::ZERO, |_| {});
        let (failures, failed) = mpsc::unbounded_channel();
        let store = Store { shared, directory, server, files: Locks::default(), failures, bugs, probe };
        store.recover().await.map_err(|error| store.error("recover", &store.directory, error))?;
        store.observe_all().await;
        Ok((store, Tasks { writer, failures: failed }))
    }

    /// Brings the files to the state of the log, and removes those that do not belong to a replica.
    async fn recover(&self) -> io::Result<()> {
        let redo = self.shared.state.borrow().redo();
        for (chunk, span) in redo {
            self.write(chunk, &span).await?;
        }
        for entry in fs::read_dir(&self.directory).await? {
            let name = entry.name;
            let chunk = name.strip_prefix("chunk-").and_then(|number| number.parse().ok());
            if chunk.is_some_and(|chunk| self.shared.state.borrow().lacks(chunk, 0)) {
                fs::remove_file(self.directory.join(name)).await?;
            }
        }
        Ok(())
    }

    fn path(&self, chunk: ChunkHandle) -> PathBuf {
        self.directory.join(format!("chunk-{chunk}"))
    }

    async fn file(&self, chunk: ChunkHandle) -> io::Result<File> {
        File::options().read(true).write(true).create(true).open(self.path(chunk)).await
    }

    fn error(&self, action: &'static str, path: &Path, source: io::Error) -> LogError {
        LogError::Io { action, path: path.to_owned(), source }
    }

    /// Returns the result of an operation. After a failure there is none, and the process ends.
    fn checked<T>(&self, action: &'static str, chunk: ChunkHandle, result: io::Result<T>) -> Option<T> {
        result.map_err(|error| _ = self.failures.send(self.error(action, &self.path(chunk), error))).ok()
    }

    /// Waits until all changes so far are in the log for good. Returns `None` if the process has ended.
    async fn durable(&self) -> Option<()> {
        self.shared.journal.force(Vec::new()).await
    }

    /// Writes data to a file after the log has them.
    async fn write(&self, chunk: ChunkHandle, span: &Span) -> io::Result<()> {
        let file = self.file(chunk).await?;
        file.write_all_at(&span.bytes, span.start).await?;
        file.sync_data().await?;
        self.shared.state.borrow_mut().synced(chunk);
        Ok(())
    }

    /// Reads whole blocks, and compares them with their checksums. Returns `None` if that is not possible at the moment, or the
    /// replica is damaged, unless it `is_trusted`.
    async fn read_blocks(
        &self,
        chunk: ChunkHandle,
        replica: &Replica,
        range: Range<u64>,
        is_trusted: bool,
    ) -> Option<Bytes> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let is_whole = match self.file(chunk).await.ok()?.read_exact_at(&mut bytes, range.start).await {
            Ok(()) => replica.is_intact(range.start, &bytes),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => false,
            Err(_) => return None,
        };
        if self.shared.journal.has_ended() {
            // Another process may write to the file already.
            return None;
        }
        if !is_whole && !is_trusted {
            reachable!("gfs: a replica was damaged");
            self.shared.state.borrow_mut().damage(chunk);
            self.observe_replica(chunk, None);
            return None;
        }
        Some(bytes.into())
    }

    /// Reads data of a replica. Returns `None` if it does not exist, is damaged, or cannot be read at the moment.
    pub(super) async fn read(&self, chunk: ChunkHandle, offset: u64, length: u64) -> Option<Found> {
        let _file = self.files.lock(chunk).await;
        let replica = self.shared.state.borrow().get(chunk)?.clone();
        let end = offset.saturating_add(length).min(replica.length);
        let (start, is_trusted) = (offset.min(end), self.bugs.has(Bug::TrustsDisk));
        let range = replica.blocks(start, end);
        let (from, to) = ((start - range.start) as usize, (end - range.start) as usize);
        let bytes = self.read_blocks(chunk, &replica, range, is_trusted).await?.slice(from..to);
        self.probe.observe(|| {
            let server = self.server.clone();
            Observation::Read { server, chunk, offset, bytes: bytes.clone() }
        });
        Some(Found { bytes, is_padded: replica.is_padded })
    }

    /// Applies a mutation, whose data are missing if it is padding. Returns whether the replica has it on disk; `None` if the process
    /// has ended.
    pub(super) async fn apply(&self, apply: &Apply, bytes: Option<Bytes>) -> Option<bool> {
        let Apply { chunk, version, mutation } = *apply;
        let _file = self.files.lock(chunk).await;
        let replica = self.shared.state.borrow().accepts(chunk, version, mutation.serial).cloned();
        let Some(replica) = replica.filter(|_| mutation.data.is_some() == bytes.is_some()) else {
            return Some(false);
        };
        if let Some(bytes) = &bytes {
            let span = replica.span(mutation.offset, bytes);
            // A block that is changed in part must be right before (section 5.2).
            let (range, is_trusted) =
                (replica.blocks(span.start, span.end()), self.bugs.has(Bug::HidesDamage));
            let Some(before) = self.read_blocks(chunk, &replica, range, is_trusted).await else {
                return Some(false);
            };
            let sums = replica.sums_after(&span, &before);
            self.shared.change(|state| state.write(chunk, mutation.serial, span.clone(), sums));
            self.durable().await?;
            self.checked("write", chunk, self.write(chunk, &span).await)?;
        } else {
            self.shared.change(|state| state.pad(chunk, mutation.serial));
            self.durable().await?;
        }
        self.probe.observe(|| {
            let (server, bytes) = (self.server.clone(), bytes.unwrap_or_default());
            Observation::Applied { server, chunk, version, mutation, bytes }
        });
        Some(true)
    }

    /// Adds a replica with these data, unless there is one with the same version or a later one. Returns whether there is one with
    /// this version.
    pub(super) async fn store(
        &self,
        chunk: ChunkHandle,
        version: u64,
        size: u64,
        is_padded: bool,
        bytes: Bytes,
    ) -> Option<bool> {
        let _file = self.files.lock(chunk).await;
        if self.shared.state.borrow().lacks(chunk, version) {
            let created = async {
                let mut options = File::options();
                let file = options.write(true).create(true).truncate(true).open(self.path(chunk)).await?;
                file.write_all_at(&bytes, 0).await?;
                file.sync_all().await?;
                fs::sync_dir(&self.directory).await
            };
            self.checked("create", chunk, created.await)?;
            let mut replica = Replica { is_padded, ..Replica::new(version, size) };
            let span = Span { start: 0, bytes: bytes.clone() };
            replica.write(&span, &replica.sums_after(&span, &[]));
            self.shared.change(|state| state.store(chunk, replica));
            self.durable().await?;
            self.observe_replica(chunk, Some((version, bytes)));
        }
        Some(self.shared.state.borrow().get(chunk).is_some_and(|replica| replica.version == version))
    }

    /// Gives a replica a new version. Returns whether it has that on disk.
    pub(super) async fn raise(&self, chunk: ChunkHandle, version: u64) -> Option<bool> {
        // Waits for a mutation of an earlier lease.
        let _file = self.files.lock(chunk).await;
        let is_raised = self.shared.change(|state| state.raise(chunk, version));
        self.durable().await?;
        if is_raised {
            self.probe.observe(|| Observation::Raised { server: self.server.clone(), chunk, version });
        }
        Some(is_raised)
    }

    /// Removes a replica if it has this version.
    pub(super) async fn remove(&self, chunk: ChunkHandle, version: u64) -> Option<()> {
        let _file = self.files.lock(chunk).await;
        if self.shared.change(|state| state.remove(chunk, version)) {
            self.durable().await?;
            self.probe.observe(|| Observation::Collected { server: self.server.clone(), chunk });
            // If this fails, the next process does it.
            _ = fs::remove_file(self.path(chunk)).await;
        }
        Some(())
    }

    /// Waits until the disk answers. A chunkserver whose disk hangs must not seem to be well.
    pub(super) async fn wait_for_disk(&self) {
        _ = fs::try_exists(&self.directory).await;
        _ = self.durable().await;
    }

    fn observe_replica(&self, chunk: ChunkHandle, replica: Option<(u64, Bytes)>) {
        self.probe.observe(|| Observation::Replica { server: self.server.clone(), chunk, replica });
    }

    /// Lets an observer see all replicas with their data. It may have missed the last changes before a crash.
    async fn observe_all(&self) {
        if self.probe.ghost(|_| ()).is_none() {
            return;
        }
        self.probe.observe(|| Observation::Started(self.server.clone()));
        let chunks = self.shared.state.borrow().report();
        for (chunk, version) in chunks {
            let replica = || self.shared.state.borrow().get(chunk).cloned();
            // Until it is read, or turns out to be damaged.
            while let Some(replica) = replica() {
                let range = 0..replica.length;
                if let Some(bytes) = self.read_blocks(chunk, &replica, range, false).await {
                    self.observe_replica(chunk, Some((version, bytes)));
                    break;
                }
                sleep(Duration::from_millis(10)).await;
            }
        }
    }
}
