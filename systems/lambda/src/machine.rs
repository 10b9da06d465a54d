//! The machine in which a function runs. Its disk is the function's image; what it writes stays in the machine.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use stormglass_base::encoding::decode;
use stormglass_base::retry;

use crate::agent::Agent;
use crate::bugs::Bug;
use crate::message::{Failure, GetManifest, Key, Manifest, Name, Tiers};
use crate::protocol::chunk;
use crate::protocol::image::{Directory, Extent, Secrets};
use crate::spec::Observation;

/// A machine.
pub(super) struct Machine {
    agent: Rc<Agent>,
    function: String,
    key: Key,
    manifest: Manifest,
    secrets: Secrets,
    /// The chunks that the function has changed, by their indices.
    written: BTreeMap<usize, Vec<u8>>,
    pub(super) tiers: Tiers,
}

impl Machine {
    /// Starts a machine with the present image of a function.
    pub(super) async fn start(agent: Rc<Agent>, function: String, key: Key) -> Result<Machine, Failure> {
        let (manifest, secrets) = load(&agent, &function, &key).await?;
        let (written, tiers) = (BTreeMap::new(), Tiers::default());
        Ok(Machine { agent, function, key, manifest, secrets, written, tiers })
    }

    /// Returns the place of a file.
    pub(super) async fn find(&mut self, path: &str) -> Result<Option<Extent>, Failure> {
        let directory = self.read(self.secrets.directory).await?;
        let directory: Directory = decode(&directory).map_err(|_| Failure::WrongKey)?;
        Ok(directory.get(path).copied())
    }

    /// Reads a part of the disk.
    pub(super) async fn read(&mut self, extent: Extent) -> Result<Bytes, Failure> {
        let mut content = Vec::new();
        for (index, part) in self.parts(extent) {
            let chunk = self.chunk(index).await?;
            content.extend(chunk.get(part).unwrap_or_default());
        }
        Ok(content.into())
    }

    /// Writes to the disk, from `start`. Only this machine sees it (*copy on write*).
    pub(super) async fn write(&mut self, start: u64, bytes: &[u8]) -> Result<(), Failure> {
        let mut left = bytes;
        for (index, part) in self.parts(Extent { start, length: bytes.len() as u64 }) {
            let mut chunk = self.chunk(index).await?;
            let (now, later) = left.split_at(part.len());
            if let Some(place) = chunk.get_mut(part) {
                place.copy_from_slice(now);
            }
            self.written.insert(index, chunk);
            left = later;
            if self.agent.config.bugs.has(Bug::WritesOneChunk) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the parts of chunks to which an extent belongs.
    fn parts(&self, Extent { start, length }: Extent) -> Vec<(usize, std::ops::Range<usize>)> {
        let size = u64::from(self.secrets.chunk).max(1);
        let end = start + length;
        let part = |index: u64| {
            let first = index * size;
            (index as usize, (start.max(first) - first) as usize..(end.min(first + size) - first) as usize)
        };
        (start / size..end.div_ceil(size)).map(part).filter(|(_, part)| !part.is_empty()).collect()
    }

    /// Returns a chunk of the disk.
    async fn chunk(&mut self, index: usize) -> Result<Vec<u8>, Failure> {
        if let Some(written) = self.written.get(&index) {
            return Ok(written.clone());
        }
        // Only an observer needs the names of all chunks.
        let image: Vec<Name> =
            self.agent.config.probe.ghost(|_| self.manifest.chunks.clone()).unwrap_or_default();
        let mut sealed = self.fetch(index).await;
        if sealed == Err(Failure::Deleted) && self.agent.config.bugs.has(Bug::ContinuesWithNewest) {
            (self.manifest, self.secrets) = load(&self.agent, &self.function, &self.key).await?;
            sealed = self.fetch(index).await;
        }
        let key = self.secrets.keys.get(index).ok_or(Failure::Deleted)?;
        let plain = chunk::open(&sealed?, key);
        let seen = || Observation::Read { image, index, content: plain.clone().into() };
        self.agent.config.probe.observe(seen);
        Ok(plain)
    }

    async fn fetch(&mut self, index: usize) -> Result<Bytes, Failure> {
        let name = *self.manifest.chunks.get(index).ok_or(Failure::Deleted)?;
        self.agent.chunk(self.manifest.root, name, &mut self.tiers).await
    }
}

/// Asks the origin for the image of a function, and decrypts its secrets.
async fn load(agent: &Agent, function: &str, key: &Key) -> Result<(Manifest, Secrets), Failure> {
    let request = GetManifest { function: function.to_owned() };
    let found = retry::call(&agent.config.origin, request, agent.config.retry, |_| {}).await;
    let manifest = found.map_err(|_| Failure::Unanswered)?.ok_or(Failure::Unknown)?;
    let secrets = chunk::decrypt(&manifest.secrets, key).and_then(|secrets| decode(&secrets).ok());
    Ok((manifest, secrets.ok_or(Failure::WrongKey)?))
}
