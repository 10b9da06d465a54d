//! The client: uploads images, and lets workers run functions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::join_all;
use stormglass_base::encoding::encode;
use stormglass_base::objects::{Change, Update};
use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::{below, random_u64};

use crate::bugs::Bugs;
use crate::message::{
    ActiveRoot, Failure, FindMissing, FindRoot, Invoke, Invoked, Key, Manifest, Name, Publish, PutChunk,
    WriteId,
};
use crate::origin::random_key;
use crate::protocol::chunk;
use crate::protocol::image::{Layer, Secrets, flatten};
use crate::spec::{Observation, Op, Probe};

/// The number of chunks that are sent at the same time.
const AT_ONCE: usize = 8;

/// The path of the file in which [`Client::put`] stores a value.
const VALUE: &str = "value";

/// The configuration of a client.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address of the origin.
    pub origin: String,
    /// The addresses of the workers.
    pub workers: Vec<String>,
    /// The key of the functions' owner.
    pub key: Key,
    /// The length of a chunk.
    pub chunk: u32,
    /// How it repeats requests.
    pub retry: Retry,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns a configuration with chunks of 512 KiB.
    pub fn new(origin: String, workers: Vec<String>, key: Key) -> Config {
        let (bugs, probe) = (Bugs::NONE, Probe::disabled());
        Config { origin, workers, key, chunk: 512 << 10, retry: Retry::default(), bugs, probe }
    }
}

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    config: Config,
    last: WriteId,
}

/// What an upload has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Uploaded {
    /// The number of chunks of the image.
    pub chunks: usize,
    /// The number of those that the origin did not have.
    pub new: usize,
}

/// An encrypted image.
struct Sealed {
    names: Vec<Name>,
    chunks: Vec<Bytes>,
    secrets: Vec<u8>,
}

impl Client {
    /// Creates a client.
    pub fn new(config: Config) -> Client {
        Client { config, last: WriteId { session: random_u64(), number: 0 } }
    }

    /// Uploads the image of a function: its layers, the lowest first.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The function may then have the new image or not, also later.
    pub async fn upload(&mut self, function: &str, layers: &[Layer]) -> Result<Uploaded, Unanswered> {
        self.next();
        self.repeat_upload(function, layers).await
    }

    /// Returns the identity of the next upload.
    fn next(&mut self) -> WriteId {
        self.last.number += 1;
        self.last
    }

    async fn repeat_upload(&self, function: &str, layers: &[Layer]) -> Result<Uploaded, Unanswered> {
        let (mut tries, mut sent) = (Tries::start(self.config.retry), BTreeSet::new());
        loop {
            if let Some(uploaded) = self.try_upload(function, layers, &tries, &mut sent).await {
                return Ok(uploaded);
            }
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    /// Uploads an image to the active root. Returns `None` if that has not succeeded: without an answer, or because the root no
    /// longer accepts images. Adds the names of the chunks that it sends to `sent`.
    async fn try_upload(
        &self,
        function: &str,
        layers: &[Layer],
        tries: &Tries,
        sent: &mut BTreeSet<Name>,
    ) -> Option<Uploaded> {
        let origin = &*self.config.origin;
        let active = rpc::call(origin, &FindRoot, tries.reply()).await.ok()??;
        let Sealed { names, chunks, secrets } = self.seal(layers, active);
        let request = FindMissing { root: active.root, chunks: names.clone() };
        let missing: BTreeSet<Name> =
            rpc::call(origin, &request, tries.reply()).await.ok()??.into_iter().collect();
        // Equal chunks have one name.
        let needed: BTreeMap<Name, Bytes> = names.iter().copied().zip(chunks).collect();
        let needed: Vec<(Name, Bytes)> =
            needed.into_iter().filter(|(name, _)| missing.contains(name)).collect();
        sent.extend(missing);
        for group in needed.chunks(AT_ONCE) {
            let put = async |(name, sealed): &(Name, Bytes)| {
                let request = PutChunk { root: active.root, name: *name, sealed: sealed.clone() };
                rpc::call(origin, &request, tries.longer()).await
            };
            if !join_all(group.iter().map(put)).await.into_iter().all(|reply| reply == Ok(true)) {
                return None;
            }
        }
        let uploaded =
            Uploaded { chunks: names.len(), new: names.iter().filter(|name| sent.contains(name)).count() };
        let manifest = Manifest { root: active.root, chunks: names, secrets };
        let request = Publish { id: self.last, function: function.to_owned(), manifest };
        rpc::call(origin, &request, tries.longer()).await.ok()?.then_some(uploaded)
    }

    fn seal(&self, layers: &[Layer], ActiveRoot { root, salt }: ActiveRoot) -> Sealed {
        let Config { key, chunk, bugs, probe, .. } = &self.config;
        let (image, directory) = flatten(layers, *chunk as usize, self.last.number, *bugs);
        let (keys, chunks): (Vec<Key>, Vec<Bytes>) = image
            .chunks(*chunk as usize)
            .map(|plain| chunk::seal(plain, &salt))
            .map(|(key, sealed)| (key, sealed.into()))
            .unzip();
        let names: Vec<Name> = chunks.iter().map(|sealed| chunk::name(sealed)).collect();
        probe.observe(|| Observation::Sealed {
            root,
            layers: encode(&layers).into(),
            chunks: image.chunks(*chunk as usize).map(Bytes::copy_from_slice).collect(),
            names: names.clone(),
        });
        let nonce = *random_key().first_chunk().expect("it has more bytes than a nonce");
        let secrets = chunk::encrypt(&encode(&Secrets { chunk: *chunk, keys, directory }), key, nonce);
        Sealed { names, chunks, secrets }
    }

    /// Runs a function, which reads a file of its image, writes `input` over its beginning, and reads it again.
    ///
    /// # Errors
    /// `Ok(Err(…))` if the function does not exist or belongs to another key. `Err` when the time limit ends
    /// ([`Retry::patience`]).
    pub async fn invoke(
        &self,
        function: &str,
        path: &str,
        input: &[u8],
    ) -> Result<Result<Invoked, Failure>, Unanswered> {
        let mut tries = Tries::start(self.config.retry);
        let (key, input) = (self.config.key, Bytes::copy_from_slice(input));
        let request = Invoke { function: function.to_owned(), key, path: path.to_owned(), input };
        loop {
            let worker = &*self.config.workers[below(self.config.workers.len() as u64) as usize];
            match rpc::call(worker, &request, tries.longer()).await {
                Ok(Err(Failure::Deleted | Failure::Unanswered)) | Err(_) => {}
                Ok(result) => return Ok(result),
            }
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    /// Gives a function an image with this value, on top of a layer that all such functions have.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The function may then have the value or not, also later.
    pub async fn put(&mut self, function: &str, value: &str) -> Result<Uploaded, Unanswered> {
        let id = self.next();
        let change = || Change::Put(value.to_owned());
        let ticket = self
            .config
            .probe
            .call(id.session, || Op::Update(Update { id, key: function.to_owned(), change: change() }));
        let base = [0_u8, 1, 2].map(|n| (format!("lib/{n}"), Some(vec![n; 150])));
        let layers = [Layer::from(base), Layer::from([(VALUE.to_owned(), Some(value.as_bytes().to_vec()))])];
        let uploaded = self.repeat_upload(function, &layers).await?;
        self.config.probe.ret(ticket, || None);
        Ok(uploaded)
    }

    /// Returns the value with which a function was uploaded last, as the function reads it; `None` if there is no such function.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&self, function: &str, input: &[u8]) -> Result<Option<String>, Unanswered> {
        let ticket = self.config.probe.call(self.last.session, || Op::Get(function.to_owned()));
        let found = self.invoke(function, VALUE, input).await?.ok().and_then(|invoked| invoked.found);
        let value = found.map(|(value, _)| String::from_utf8_lossy(&value).into_owned());
        self.config.probe.ret(ticket, || value.clone());
        Ok(value)
    }
}
