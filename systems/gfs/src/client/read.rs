//! Reading: the client remembers for a while where chunks are, and tries one replica after the other.

use std::collections::BTreeSet;

use bytes::Bytes;
use stormglass_base::pieces::PIECE;
use stormglass_base::retry::Tries;
use stormglass_sim::net::rpc;
use stormglass_sim::rand::below;
use stormglass_sim::time::Instant;

use super::{Client, Error, REMEMBERED};
use crate::message::{FindLocations, Locations, Opened, Read};
use crate::protocol::{Record, decode};
use crate::spec::{Op, Outcome};

impl Client {
    /// Reads data of a file, which end with the file. What no client has written are zeros.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn read(&mut self, file: &Opened, offset: u64, length: u64) -> Result<Bytes, Error> {
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < length {
            let at = offset + bytes.len() as u64;
            let (index, from) = (at / file.chunk_size, at % file.chunk_size);
            let count = (length - bytes.len() as u64).min(file.chunk_size - from);
            let Some(found) = self.read_chunk(file.file, index, from, count).await? else { break };
            bytes.extend_from_slice(&found);
            let missing = count - found.len() as u64;
            if missing > 0 {
                if self.locations(file.file, index + 1).await?.is_none() {
                    break;
                }
                // Others may have filled the chunk since, or the replica was stale. What a current one lacks now is padding.
                self.locations.remove(&(file.file, index));
                let end = bytes.len() + missing as usize;
                let rest = self.read_chunk(file.file, index, from + count - missing, missing).await?;
                bytes.extend(rest.unwrap_or_default());
                bytes.resize(end, 0);
            }
        }
        Ok(bytes.into())
    }

    /// Returns all records of a file with their offsets, each once.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn records(&mut self, file: &Opened) -> Result<Vec<(u64, Record)>, Error> {
        let (mut records, mut ids, mut index) = (Vec::new(), BTreeSet::new(), 0);
        while let Some(bytes) = self.read_chunk(file.file, index, 0, file.chunk_size).await? {
            let new = decode(&bytes).into_iter().filter(|(_, record)| ids.insert(record.id));
            records.extend(new.map(|(offset, record)| (index * file.chunk_size + offset, record)));
            index += 1;
        }
        Ok(records)
    }

    /// Returns the record at an offset that [`append`](Client::append) has returned.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn record(&mut self, file: &Opened, offset: u64) -> Result<Option<Record>, Error> {
        let ticket = self.probe.call(self.number, || Op::Find { file: file.file, at: offset });
        let mut record = None;
        for _ in 0..2 {
            let bytes = self.read(file, offset, file.chunk_size / 4).await?;
            record = decode(&bytes).into_iter().find(|(at, _)| *at == 0).map(|(_, record)| record);
            if record.is_some() {
                break;
            }
            // A stale replica ends too early. The master knows the current ones.
            self.locations.remove(&(file.file, offset / file.chunk_size));
        }
        self.probe.ret(ticket, || Outcome::Record(record.clone()));
        Ok(record)
    }

    /// Reads data of one chunk at any replica. Returns `None` if there is no such chunk.
    async fn read_chunk(
        &mut self,
        file: u64,
        index: u64,
        from: u64,
        count: u64,
    ) -> Result<Option<Bytes>, Error> {
        let (mut tries, mut bytes) = (Tries::start(self.retry), Vec::new());
        loop {
            let Some(Locations { chunk, replicas }) = self.locations(file, index).await? else {
                return Ok(None);
            };
            let first = below(replicas.len().max(1) as u64) as usize;
            for server in replicas.iter().cycle().skip(first).take(replicas.len()) {
                loop {
                    let length = (count - bytes.len() as u64).min(PIECE as u64);
                    let read = Read { chunk, offset: from + bytes.len() as u64, length };
                    let Ok(Some(found)) = rpc::call(server, &read, tries.reply()).await else { break };
                    bytes.extend_from_slice(&found.bytes);
                    if (found.bytes.len() as u64) < length || bytes.len() as u64 == count {
                        return Ok(Some(bytes.into()));
                    }
                }
            }
            self.locations.remove(&(file, index));
            if !tries.pause().await {
                return Err(Error::Unanswered);
            }
        }
    }

    /// Returns where a chunk can be read, from memory if it is recent. `None`: there is no such chunk.
    async fn locations(&mut self, file: u64, index: u64) -> Result<Option<Locations>, Error> {
        self.locations.retain(|_, (_, since)| since.elapsed() < REMEMBERED);
        if let Some((known, _)) = self.locations.get(&(file, index)) {
            return Ok(Some(known.clone()));
        }
        let found = self.ask(FindLocations { file, index }).await?;
        if let Some(found) = &found {
            self.locations.insert((file, index), (found.clone(), Instant::now()));
        }
        Ok(found)
    }
}
