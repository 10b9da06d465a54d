//! Copies: for chunks with too few replicas, and for shared chunks that are about to change (sections 3.4 and 4.3).

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{reachable, select};

use super::Running;
use crate::bugs::Bug;
use crate::message::{ChunkHandle, CopyChunk};
use crate::protocol::{Copy, HEARTBEAT, Subject};
use crate::spec::Observation;

/// Returns how long a copy may take: a second, and one more for each 4 MiB.
fn copy_limit(chunk_size: u64) -> Duration {
    Duration::from_secs(1 + (chunk_size >> 22))
}

impl Running {
    /// Looks for chunks with too few replicas, and for files that were deleted long ago, again and again.
    pub(super) async fn replicate(self: &Rc<Self>) -> Infallible {
        loop {
            sleep(HEARTBEAT).await;
            self.change(|master| master.clean_up(self.now()));
            while let Some(copy) = self.change(|master| master.next_copy(self.now())) {
                let master = self.clone();
                drop(spawn(async move {
                    master.add_replica(&copy).await;
                    master.change(|state| state.end_copy(&copy));
                }));
            }
        }
    }

    /// Lets a chunkserver copy a chunk, which does not change meanwhile.
    async fn add_replica(&self, copy: &Copy) {
        let Copy { chunk, sources, target } = copy;
        if !self.config.bugs.has(Bug::CopiesUnderLease) && !self.end_lease(*chunk).await {
            return;
        }
        let Some(version) = self.state.borrow().metadata.chunk(*chunk).map(|chunk| chunk.version) else {
            return;
        };
        let servers = sources.clone();
        if self.copy(target, *chunk, version, *chunk, servers).await {
            reachable!("gfs: a replica was replaced");
        }
    }

    /// Lets a chunkserver create a replica with the data of a chunk that others have. Returns whether it has done so in time.
    async fn copy(
        &self,
        target: &str,
        chunk: ChunkHandle,
        version: u64,
        source: ChunkHandle,
        servers: Vec<String>,
    ) -> bool {
        let chunk_size = self.config.settings.chunk_size;
        let order = CopyChunk { source, chunk, version, chunk_size, servers };
        let is_lost = |master: &super::protocol::Master| (!master.is_alive(target, self.now())).then_some(());
        let is_copied = select! {
            reply = rpc::call(target, &order, copy_limit(chunk_size)) => reply == Ok(true),
            () = self.until(is_lost) => false,
        };
        self.change(|master| master.ordered(target, chunk, is_copied.then_some(version), self.now()));
        is_copied
    }

    /// Gives a file its own copy of a chunk that it shares. Each chunkserver copies its own replica. The new chunk is reserved.
    pub(super) async fn copy_shared(&self, file: u64, shared: ChunkHandle) -> Option<ChunkHandle> {
        let [chunk, version] = self.change(|master| [(); 2].map(|()| master.metadata.next_number()));
        self.state.borrow_mut().reserve(Subject::Chunk(chunk));
        self.journal.force(Vec::new()).await?;
        self.config.probe.observe(|| Observation::CopiesShared { shared, chunk });
        let servers = self.state.borrow().replicas(shared, self.now());
        let copies =
            servers.iter().map(|server| self.copy(server, chunk, version, shared, vec![server.clone()]));
        let is_copied = join_all(copies).await.contains(&true);
        if !is_copied {
            self.release(Subject::Chunk(chunk));
            return None;
        }
        reachable!("gfs: a shared chunk was copied");
        self.change(|master| master.metadata.replace(file, shared, chunk, version));
        Some(chunk)
    }
}
