//! Where replicas are placed, and which chunk is copied first (sections 4.2 and 4.3).

use std::time::Duration;

use stormglass_base::fnv::fnv64;

use super::master::{ChunkServer, Master, Subject};
use super::{COPIES, SILENCE};
use crate::bugs::Bug;
use crate::message::ChunkHandle;

/// A chunk that has too few replicas, and where it gets another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copy {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The chunkservers that have a current replica.
    pub sources: Vec<String>,
    /// The chunkserver that should have one.
    pub target: String,
}

impl Master {
    /// Chooses chunkservers for new replicas of a chunk: those with the fewest replicas. Which of them have the same chunks varies, so
    /// that the loss of two is the end of few.
    pub fn choose(&self, count: usize, chunk: ChunkHandle, except: &[String], now: Duration) -> Vec<String> {
        let is_usable = |address: &String, server: &ChunkServer| {
            self.is_alive(address, now) && server.usable_from <= now && !except.contains(address)
        };
        let mut servers: Vec<_> =
            self.servers.iter().filter(|(address, server)| is_usable(address, server)).collect();
        let mix = |address: &str| fnv64(format!("{chunk} {address}").as_bytes());
        servers.sort_by_cached_key(|(address, server)| (server.chunks.len(), mix(address)));
        servers.into_iter().take(count).map(|(address, _)| address.clone()).collect()
    }

    /// Returns the most urgent copy, and reserves its chunk. A chunk with fewer replicas is more urgent, and one of a deleted file
    /// less so. A master that has just started does not know all replicas, and copies nothing.
    pub fn next_copy(&mut self, now: Duration) -> Option<Copy> {
        if self.copies >= COPIES || now < SILENCE {
            return None;
        }
        let urgency = |chunk: ChunkHandle| {
            let files = &self.metadata.chunk(chunk)?.files;
            let is_hidden =
                files.iter().all(|file| self.metadata.file(*file).is_none_or(|file| file.is_hidden));
            let count = self.replicas(chunk, now).len();
            // Such a lease cannot be ended before its time.
            let must_wait = self.lease(chunk, now).is_some_and(|lease| !lease.is_returnable());
            let is_free = !must_wait && !self.is_busy(Subject::Chunk(chunk));
            let is_lacking = is_free && count > 0 && count < self.settings.replicas;
            let count = if self.bugs.has(Bug::CopiesInOrder) { 0 } else { count };
            is_lacking.then_some((is_hidden, count, chunk))
        };
        let mut waiting: Vec<_> = self.metadata.chunks().keys().filter_map(|chunk| urgency(*chunk)).collect();
        waiting.sort_unstable();
        let copy = waiting.into_iter().find_map(|(_, _, chunk)| {
            let sources = self.replicas(chunk, now);
            let target = self.choose(1, chunk, &sources, now).pop()?;
            Some(Copy { chunk, sources, target })
        })?;
        self.reserve(Subject::Chunk(copy.chunk));
        self.copies += 1;
        Some(copy)
    }

    /// Ends a copy, whether the target has it or not.
    pub fn end_copy(&mut self, copy: &Copy) {
        self.copies -= 1;
        self.release(Subject::Chunk(copy.chunk));
    }
}
