//! The client: asks the master where chunks are, and exchanges their data with the chunkservers.

mod read;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use stormglass_base::retry::{self, Retry, Tries, Unanswered};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::Instant;

use crate::chunkserver::{apply_limit, push_limit};
use crate::message::{
    Create, Delete, Failure, FindLeaseHolder, LeaseHolder, Locations, Mutate, NoLease, Open, Opened,
    PushData, RequestId, Snapshot,
};
use crate::protocol::{HEADER, encode};
use crate::spec::{Op, Outcome, Probe};

/// For how long a client remembers where a chunk is, and a primary that it does not need. Until then it may read stale data.
const REMEMBERED: Duration = Duration::from_secs(10);

/// Returns the length of the parts in which data are pushed: 64 KiB if chunks have 64 MiB.
fn part_length(chunk_size: u64) -> usize {
    (chunk_size >> 10).max(64) as usize
}

/// Why there is no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The time limit has ended ([`Retry::patience`]). A change may have taken place, perhaps in part, or may do so later.
    #[error("no answer in time; a change may have taken place, or may do so later")]
    Unanswered,
    /// The file does not exist, or is too short for this offset.
    #[error("there is no such part of the file")]
    NoChunk,
    /// A record must fit into a quarter of a chunk, so that little of a chunk is padding.
    #[error("a record must not be longer than {0} bytes")]
    TooLong(u64),
}

impl From<Unanswered> for Error {
    fn from(_: Unanswered) -> Error {
        Error::Unanswered
    }
}

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    master: String,
    retry: Retry,
    /// A random number.
    number: u64,
    /// The number of requests that must be executed once.
    requests: u64,
    /// The primaries by file and index of the chunk, with the time at which each was last asked.
    primaries: BTreeMap<(u64, u64), (LeaseHolder, Instant)>,
    locations: BTreeMap<(u64, u64), (Locations, Instant)>,
    probe: Probe,
}

impl Client {
    /// Creates a client of the master at this address, "name:port".
    pub fn new(master: String, retry: Retry, probe: Probe) -> Client {
        let (primaries, locations) = (BTreeMap::new(), BTreeMap::new());
        Client { master, retry, number: random_u64(), requests: 0, primaries, locations, probe }
    }

    fn next_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId { client: self.number, number: self.requests }
    }

    async fn ask<R: rpc::Request>(&self, request: R) -> Result<R::Reply, Error> {
        Ok(retry::call(&self.master, request, self.retry, |_| {}).await?)
    }

    /// Creates an empty file. Returns `false` if there is another one with this path.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn create(&mut self, path: &str) -> Result<bool, Error> {
        let (path, file) = (path.to_owned(), random_u64());
        let ticket = self.probe.call(self.number, || Op::Create { path: path.clone(), file });
        let id = self.next_request();
        let is_created = self.ask(Create { id, path, file }).await?;
        self.probe.ret(ticket, || Outcome::Done(is_created));
        Ok(is_created)
    }

    /// Looks for a file.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn open(&mut self, path: &str) -> Result<Option<Opened>, Error> {
        let path = path.to_owned();
        let ticket = self.probe.call(self.number, || Op::Open { path: path.clone() });
        let opened = self.ask(Open { path }).await?;
        self.probe.ret(ticket, || Outcome::File(opened.map(|opened| opened.file)));
        Ok(opened)
    }

    /// Deletes a file. Returns whether there was one.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn delete(&mut self, path: &str) -> Result<bool, Error> {
        let Some(Opened { file, .. }) = self.open(path).await? else { return Ok(false) };
        let path = path.to_owned();
        let ticket = self.probe.call(self.number, || Op::Delete { path: path.clone(), file });
        self.ask(Delete { path, file }).await?;
        self.probe.ret(ticket, || Outcome::Done(true));
        Ok(true)
    }

    /// Creates a file with the present content of another one. Returns `false` if there is another one with this path.
    ///
    /// # Errors
    /// When the time limit ends, or the source does not exist.
    pub async fn snapshot(&mut self, source: &Opened, path: &str) -> Result<bool, Error> {
        let (source, path, file) = (source.file, path.to_owned(), random_u64());
        let ticket = self.probe.call(self.number, || Op::Create { path: path.clone(), file });
        let (id, mut tries) = (self.next_request(), Tries::start(self.retry));
        loop {
            let snapshot = Snapshot { id, source, path: path.clone(), file };
            match rpc::call(&self.master, &snapshot, tries.longer()).await {
                Ok(Ok(is_created)) => {
                    self.probe.ret(ticket, || Outcome::Done(is_created));
                    return Ok(is_created);
                }
                Ok(Err(NoLease::NoChunk)) => return Err(Error::NoChunk),
                Ok(Err(NoLease::Wait)) | Err(_) => {}
            }
            if !tries.pause().await {
                return Err(Error::Unanswered);
            }
        }
    }

    /// Appends a record to a file, at least once. Returns the offset at which all replicas have it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn append(&mut self, file: &Opened, payload: &[u8]) -> Result<u64, Error> {
        let most = file.chunk_size / 4;
        if (HEADER + payload.len()) as u64 > most {
            return Err(Error::TooLong(most.saturating_sub(HEADER as u64)));
        }
        self.mutate(file, None, encode(random_u64(), payload)).await
    }

    /// Writes data at an offset. If several clients do so at the same time, parts of each may remain.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn write(&mut self, file: &Opened, offset: u64, data: &Bytes) -> Result<(), Error> {
        let (mut from, length) = (0, data.len() as u64);
        while from < length {
            let at = offset + from;
            let to = length.min(from + file.chunk_size - at % file.chunk_size);
            self.mutate(file, Some(at), data.slice(from as usize..to as usize)).await?;
            from = to;
        }
        Ok(())
    }

    /// Changes one chunk: at an offset of the file, or where the primary chooses. Returns the offset.
    async fn mutate(&mut self, file: &Opened, at: Option<u64>, bytes: Bytes) -> Result<u64, Error> {
        let op = |at| Op::Mutate { file: file.file, at, bytes: bytes.clone() };
        let ticket = self.probe.call(self.number, || op(None));
        // Others may have filled many chunks since, which this client would try one after the other.
        self.primaries.retain(|_, (_, asked)| asked.elapsed() < REMEMBERED);
        let last = self.primaries.range((file.file, 0)..=(file.file, u64::MAX)).next_back();
        let mut index = at.map(|at| at / file.chunk_size).or(last.map(|((_, index), _)| *index));
        let (mut tries, mut failed, mut failures) = (Tries::start(self.retry), 0, 0);
        let part = part_length(file.chunk_size);
        loop {
            if let Some(holder) = self.primary(file.file, index, failed, &tries).await? {
                let data = self.next_request();
                let offset = at.map(|at| at % file.chunk_size);
                match self.send(&holder, data, &bytes, part, offset).await {
                    Ok(offset) => {
                        let LeaseHolder { index, chunk, .. } = holder;
                        let place = index * file.chunk_size + offset;
                        self.probe.amend(&ticket, || op(Some(place)));
                        self.probe.ret(ticket, || Outcome::Mutated { chunk, offset });
                        return Ok(place);
                    }
                    Err(Some(Failure::Full)) if at.is_none() => {
                        index = Some(holder.index + 1);
                        continue;
                    }
                    // A message may be lost. The second time the master should look for other replicas.
                    Err(failure) => {
                        failures += 1;
                        if failures % 2 == 0 || failure == Some(Failure::NoLease) {
                            failed = holder.version;
                        }
                    }
                }
            }
            if !tries.pause().await {
                return Err(Error::Unanswered);
            }
        }
    }

    /// Returns the primary of a chunk, from memory unless the lease has failed. `None`: there is none at the moment.
    async fn primary(
        &mut self,
        file: u64,
        index: Option<u64>,
        failed: u64,
        tries: &Tries,
    ) -> Result<Option<LeaseHolder>, Error> {
        let known = index.and_then(|index| self.primaries.get_mut(&(file, index)));
        if let Some((known, asked)) = known.filter(|(known, _)| known.version > failed) {
            *asked = Instant::now();
            return Ok(Some(known.clone()));
        }
        match rpc::call(&self.master, &FindLeaseHolder { file, index, failed }, tries.longer()).await {
            Ok(Ok(holder)) => {
                // After a snapshot the file gets chunks of its own.
                let known = self.locations.get(&(file, holder.index));
                if known.is_some_and(|(known, _)| known.chunk != holder.chunk) {
                    self.locations.remove(&(file, holder.index));
                }
                self.primaries.insert((file, holder.index), (holder.clone(), Instant::now()));
                Ok(Some(holder))
            }
            Ok(Err(NoLease::NoChunk)) => Err(Error::NoChunk),
            Ok(Err(NoLease::Wait)) | Err(_) => Ok(None),
        }
    }

    /// Pushes data to all replicas, and lets the primary order the mutation. Returns the offset in the chunk; without an answer the
    /// reason is `None`.
    async fn send(
        &self,
        holder: &LeaseHolder,
        data: RequestId,
        bytes: &Bytes,
        part: usize,
        offset: Option<u64>,
    ) -> Result<u64, Option<Failure>> {
        let LeaseHolder { chunk, version, replicas, .. } = holder;
        let Some((primary, next)) = replicas.split_first() else { return Err(None) };
        let limit = push_limit(bytes.len(), replicas.len());
        let parts = bytes.len().div_ceil(part).max(1);
        let pushes = (0..parts).map(|number| {
            let bytes = bytes.slice(number * part..bytes.len().min((number + 1) * part));
            let (part, parts) = (number as u32, parts as u32);
            let push = PushData { data, part, parts, bytes, next: next.to_vec() };
            async move { rpc::call(primary, &push, limit).await }
        });
        if join_all(pushes).await.into_iter().any(|result| result != Ok(true)) {
            return Err(None);
        }
        let mutate = Mutate { chunk: *chunk, version: *version, data, offset };
        // Longer than the primary waits, which can then report that a secondary has failed.
        rpc::call(primary, &mutate, 2 * apply_limit(bytes.len())).await.map_err(|_| None)?.map_err(Some)
    }
}
