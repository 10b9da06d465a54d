//! Leases: how the master grants them, ends them, and gives a chunk a new version before (sections 3.1 and 4.5).

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use stormglass_base::fnv::fnv64;
use stormglass_base::retry::{self, Retry};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::reachable;

use super::Running;
use crate::bugs::Bug;
use crate::message::{
    ChunkHandle, CreateReplica, FindLeaseHolder, GrantLease, LeaseHolder, NoLease, RaiseVersion, RevokeLease,
    Snapshot,
};
use crate::protocol::{HEARTBEAT, Metadata, Place, Subject};
use crate::spec::Observation;

/// How long a chunkserver has for an order.
const ORDER: Duration = Duration::from_secs(1);

impl Running {
    /// Returns the primary of a chunk. Grants a lease if there is none, and adds a chunk if it is the next one.
    pub(super) async fn find_lease_holder(
        self: Rc<Self>,
        find: FindLeaseHolder,
    ) -> Option<Result<LeaseHolder, NoLease>> {
        let FindLeaseHolder { file, index, failed } = find;
        let holder = loop {
            let place = self.state.borrow().metadata.place(file, index);
            match place {
                Place::Nowhere => break Err(NoLease::NoChunk),
                Place::Next if self.add_chunk(file, index).await => {}
                Place::Next => break Err(NoLease::Wait),
                Place::Chunk(index, chunk) => {
                    self.reserve(Subject::Chunk(chunk)).await;
                    // After a snapshot the file may have got another chunk meanwhile.
                    let is_same = self.state.borrow().metadata.place(file, Some(index)) == place;
                    let holder = if is_same { self.lease(file, index, chunk, failed).await } else { None };
                    self.release(Subject::Chunk(chunk));
                    if is_same {
                        break holder.ok_or(NoLease::Wait);
                    }
                }
            }
        };
        self.answer(holder).await
    }

    /// Adds a chunk to the end of a file, unless another operation has done so. Returns whether there is one now.
    async fn add_chunk(&self, file: u64, index: Option<u64>) -> bool {
        self.reserve(Subject::File(file)).await;
        let mut is_there = self.state.borrow().metadata.place(file, index) != Place::Next;
        if !is_there {
            let [chunk, version] = self.change(|master| [(); 2].map(|()| master.metadata.next_number()));
            self.state.borrow_mut().reserve(Subject::Chunk(chunk));
            let settings = self.config.settings;
            let servers = self.state.borrow().choose(settings.replicas, chunk, &[], self.now());
            let create = CreateReplica { chunk, version, chunk_size: settings.chunk_size };
            // A master that has just started does not know all chunkservers, and one replica would soon be lost.
            let must_wait = servers.len() < settings.replicas && self.now() < 2 * HEARTBEAT;
            is_there = !must_wait && !self.order(&servers, chunk, version, create).await.is_empty();
            if is_there {
                self.change(|master| master.metadata.add(file, chunk, version));
            }
            self.release(Subject::Chunk(chunk));
        }
        self.release(Subject::File(file));
        is_there
    }

    /// Sends an order for a chunk to several chunkservers, when everything that it may depend on is on disk. Returns those that have
    /// the chunk with this version then.
    pub(super) async fn order<R>(
        &self,
        servers: &[String],
        chunk: ChunkHandle,
        version: u64,
        order: R,
    ) -> Vec<String>
    where
        R: Request<Reply = bool> + Clone,
    {
        if self.journal.force(Vec::new()).await.is_none() {
            return Vec::new();
        }
        let retry = Retry { patience: Some(ORDER), ..Retry::default() };
        let calls = servers.iter().map(|server| retry::call(server, order.clone(), retry, |_| {}));
        let results = join_all(calls).await;
        let mut done = Vec::new();
        for (server, result) in servers.iter().zip(results) {
            let version = (result == Ok(true)).then_some(version);
            self.change(|master| master.ordered(server, chunk, version, self.now()));
            done.extend(version.map(|_| server.clone()));
        }
        done
    }

    /// Returns the primary of a chunk that is reserved. `failed`: see [`FindLeaseHolder::failed`].
    async fn lease(&self, file: u64, index: u64, chunk: ChunkHandle, failed: u64) -> Option<LeaseHolder> {
        let holder = self.state.borrow().holder(index, chunk, self.now());
        if let Some(holder) = holder.filter(|holder| holder.version != failed) {
            return Some(holder);
        }
        if !self.end_lease(chunk).await {
            return None;
        }
        let is_shared = self.state.borrow().metadata.chunk(chunk)?.files.len() > 1;
        if !is_shared {
            return self.grant(index, chunk).await;
        }
        let own = self.copy_shared(file, chunk).await?;
        let holder = self.grant(index, own).await;
        self.release(Subject::Chunk(own));
        holder
    }

    /// Ends the lease of a chunk that is reserved. Returns `false` if the primary may still have it: then the master waits until it is
    /// over.
    pub(super) async fn end_lease(&self, chunk: ChunkHandle) -> bool {
        let lease = self.state.borrow().lease(chunk, self.now()).cloned();
        if let Some(lease) = lease {
            let Some(primary) = lease.replicas.first() else { return false };
            self.state.borrow_mut().end_lease(chunk, lease.version, false);
            let revoke = RevokeLease { chunk, version: lease.version };
            let is_returned = rpc::call(primary, &revoke, Retry::default().reply).await.is_ok();
            if !is_returned && !self.config.bugs.has(Bug::GrantsEarly) {
                reachable!("gfs: the master waits for the end of a lease");
                return false;
            }
            self.state.borrow_mut().end_lease(chunk, lease.version, true);
        }
        if self.journal.has_ended() {
            return false;
        }
        self.config.probe.observe(|| Observation::LeaseEnded(chunk));
        true
    }

    /// Gives all replicas that can be reached a new version, and one of them the lease. The others are stale from then on.
    async fn grant(&self, index: u64, chunk: ChunkHandle) -> Option<LeaseHolder> {
        let mut replicas = self.state.borrow().replicas(chunk, self.now());
        let version = loop {
            if replicas.is_empty() {
                return None;
            }
            // A chunkserver may have got the version although its reply is missing. So each attempt has its own.
            let version = self.change(|master| master.metadata.next_number());
            let raised = self.order(&replicas, chunk, version, RaiseVersion { chunk, version }).await;
            if raised.len() == replicas.len() {
                break version;
            }
            replicas = raised;
        };
        if !self.config.bugs.has(Bug::GrantsToFirst) {
            // The numbers of new chunks are often equally far from each other, and so would be their remainders.
            let first = fnv64(&chunk.to_le_bytes()) as usize % replicas.len();
            replicas.rotate_left(first);
        }
        self.log_version(chunk, version).await?;
        self.config.probe.observe(|| Observation::Granted { chunk, version, replicas: replicas.clone() });
        self.change(|master| master.grant(chunk, version, replicas.clone(), self.now()));
        let grant = GrantLease { chunk, version, secondaries: replicas[1..].to_vec() };
        if let Ok(false) = rpc::call(&replicas[0], &grant, ORDER).await {
            self.state.borrow_mut().end_lease(chunk, version, true);
            return None;
        }
        Some(LeaseHolder { index, chunk, version, replicas })
    }

    /// Logs the version of a chunk. If the master forgot it in a crash, it would take stale replicas for current ones.
    async fn log_version(&self, chunk: ChunkHandle, version: u64) -> Option<()> {
        self.change(|master| master.metadata.raise(chunk, version));
        if self.config.bugs.has(Bug::GrantsBeforeLog) {
            Some(())
        } else {
            self.journal.force(Vec::new()).await
        }
    }

    /// Creates a file with the chunks of another one. They are copied when one of the files changes (section 3.4).
    pub(super) async fn snapshot(self: Rc<Self>, snapshot: Snapshot) -> Option<Result<bool, NoLease>> {
        let Snapshot { id, source, path, file } = snapshot;
        self.reserve(Subject::File(source)).await;
        let chunks =
            || self.state.borrow().metadata.file(source).map(|file| file.chunks.clone()).unwrap_or_default();
        let (mut is_frozen, reserved) = (true, chunks());
        for chunk in &reserved {
            self.reserve(Subject::Chunk(*chunk)).await;
            is_frozen = is_frozen && (self.config.bugs.has(Bug::KeepsLeases) || self.end_lease(*chunk).await);
        }
        // A shared chunk may have been replaced meanwhile.
        is_frozen = is_frozen && chunks() == reserved;
        let copied = if is_frozen {
            let copy = |files: &mut Metadata| files.copy(source, &path, file);
            self.change(|master| master.metadata.once(id, copy)).ok_or(NoLease::NoChunk)
        } else {
            Err(NoLease::Wait)
        };
        reserved.into_iter().for_each(|chunk| self.release(Subject::Chunk(chunk)));
        self.release(Subject::File(source));
        self.answer(copied).await
    }
}
