//! The client: reads and changes files on a server that it does not trust.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use stormglass_base::probe::Ticket;
use stormglass_base::retry::{self, Backoff, Retry, Unanswered};
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::task::JoinSet;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::Bug;
use crate::memory::Memory;
use crate::message::{
    Block, Certificate, Change, Commit, File, Get, Inode, Principal, Put, Signed, Table, Update,
};
use crate::protocol::{Alarm, Settings, UserRecord, View, apply, block, content};
use crate::spec::{Observation, Op, Probe};

pub use crate::exchange::Exchanges;

/// The number of bytes that a client sends or asks for at once, in blocks.
const MESSAGE: usize = 1 << 20;

/// The number of blocks that a client keeps in memory.
const CACHED: usize = 1000;

/// Between two questions whether another user has signed a change.
const WAIT: Backoff = Backoff { first: Duration::from_millis(20), most: Duration::from_secs(1) };

/// Why an operation has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The time limit has ended. If it was a change, it will take place with the next operation of the user, unless it has already.
    #[error("the server did not answer in time")]
    Unanswered,
    /// The server lies. The user will not use it again.
    #[error("the server cannot be trusted: {0}")]
    Alarm(#[from] Alarm),
    /// The file belongs to others.
    #[error("this user may not change {0}")]
    Denied(File),
    /// The client cannot remember what it does, and so must not do anything. It can be opened again.
    #[error("the client stops because its log failed: {0}")]
    Log(String),
}

/// The configuration of a client.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address of the server.
    pub server: String,
    /// The index of the user.
    pub user: u32,
    /// Its key.
    pub key: SecretKey,
    /// The users and groups.
    pub settings: Settings,
    /// The directory of the log, created if necessary. Only this client may use it, and only one client may use the key: the log has the
    /// last operation of the user, without which the server could deceive it.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes.
    pub compact_after: u64,
    /// The time limits.
    pub retry: Retry,
    /// The length of a block in bytes.
    pub block: usize,
    /// How the client talks to those of other users. Without this, it cannot notice that the server keeps them apart.
    pub exchanges: Option<Exchanges>,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration of a client with blocks of 8 KiB, whose log is in the directory `sundr-user`.
    pub fn new(server: &str, user: u32, key: SecretKey, settings: Settings) -> Config {
        Config {
            server: server.to_owned(),
            user,
            key,
            settings,
            directory: "sundr-user".into(),
            compact_after: 1 << 20,
            retry: Retry::default(),
            block: 8 << 10,
            exchanges: None,
            probe: Probe::disabled(),
        }
    }
}

/// The client of one user, which has one operation at a time.
pub struct Client {
    config: Config,
    memory: Memory,
    /// Blocks by their digests.
    cache: BTreeMap<Digest, Block>,
    /// Whether the last operation has ended. One that was interrupted must be ended before the next.
    is_settled: bool,
    /// What runs beside the operations.
    _tasks: JoinSet<()>,
}

impl Client {
    /// Reads the log of the user, and begins to talk to other users.
    ///
    /// # Errors
    /// [`Error::Log`]
    pub async fn open(config: Config) -> Result<Client, Error> {
        let mut tasks = JoinSet::new();
        let memory = Memory::open(&config, &mut tasks).await?;
        if let Some(exchanges) = config.exchanges.clone() {
            exchanges.start(&memory, &mut tasks);
        }
        Ok(Client { config, memory, cache: BTreeMap::new(), is_settled: false, _tasks: tasks })
    }

    /// Ends an operation that a crash or a time limit has interrupted, however long this takes. The next operation does this, too; but
    /// other users may wait for it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn resume(&mut self) -> Result<(), Error> {
        self.settle().await
    }

    /// Returns the content of a file, `None` if it does not exist.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn fetch(&mut self, file: &File) -> Result<Option<Vec<u8>>, Error> {
        within(self.config.retry.patience, self.read(file)).await
    }

    /// Gives a file a new content.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn modify(&mut self, file: &File, content: &[u8]) -> Result<(), Error> {
        if !self.config.settings.may_write(self.config.user, file.owner) {
            return Err(Error::Denied(file.clone()));
        }
        within(self.config.retry.patience, self.write(file, content)).await
    }

    async fn read(&mut self, file: &File) -> Result<Option<Vec<u8>>, Error> {
        let ticket = self.begin(file, None).await?;
        let certificate = self.announce(Vec::new()).await?;
        let mut tries = 0;
        let (view, entry) = loop {
            let view = self.update(&certificate).await?;
            let entry = self.table(&view, file.owner).await?.remove(&file.name);
            if !entry.is_some_and(|entry| view.is_pending(&entry)) {
                break (view, entry);
            }
            tries += 1;
            sleep(WAIT.draw(tries)).await;
        };
        let version = || view.version.clone();
        self.config.probe.observe(|| Observation::Found { version: version(), file: file.clone(), entry });
        self.end(&view, &certificate).await?;
        let found = match entry {
            Some(entry) => {
                let content = self.content(entry.inode).await?;
                let seen = || Observation::Fetched { file: file.clone(), entry, content: content.clone() };
                self.config.probe.observe(seen);
                Some(content)
            }
            None => None,
        };
        self.config.probe.ret(ticket, || found.clone());
        Ok(found)
    }

    async fn write(&mut self, file: &File, content: &[u8]) -> Result<(), Error> {
        let ticket = self.begin(file, Some(content)).await?;
        let inode = self.store(content).await?;
        self.config.probe.observe(|| Observation::Stored(inode, content.to_vec()));
        let certificate = self.announce(vec![Change { file: file.clone(), inode }]).await?;
        let view = self.update(&certificate).await?;
        self.end(&view, &certificate).await?;
        self.config.probe.ret(ticket, || None);
        Ok(())
    }

    /// Begins an operation after the one before has ended.
    async fn begin(&mut self, file: &File, content: Option<&[u8]>) -> Result<Ticket, Error> {
        self.settle().await?;
        let number = self.memory.user.borrow().next_number();
        let op = || Op { file: file.clone(), content: content.map(<[u8]>::to_vec), number };
        Ok(self.config.probe.call(self.config.user.into(), op))
    }

    /// Prepares the announcement of an operation.
    async fn announce(&mut self, changes: Vec<Change>) -> Result<Signed<Certificate>, Error> {
        self.is_settled = false;
        let certificate = self.memory.user.borrow_mut().announce(changes);
        let durable = self.memory.force(vec![UserRecord::Certificate(certificate.clone())]);
        if !self.has(Bug::SendsBeforeForce) {
            durable.await?;
        }
        Ok(certificate)
    }

    /// Ends the last operation if it was interrupted.
    async fn settle(&mut self) -> Result<(), Error> {
        self.memory.trust()?;
        if self.is_settled {
            return Ok(());
        }
        // What the client has in memory may not be durable yet.
        self.memory.force(Vec::new()).await?;
        let commit = self.memory.user.borrow().last_commit().cloned();
        if let Some(commit) = commit {
            self.commit(commit).await?;
        }
        let certificate = self.memory.user.borrow().unfinished().cloned();
        if let Some(certificate) = certificate.filter(|_| !self.has(Bug::ForgetsUnfinished)) {
            let view = self.update(&certificate).await?;
            self.end(&view, &certificate).await?;
        }
        self.is_settled = true;
        Ok(())
    }

    /// Announces an operation, and checks what the server says about the history before it.
    async fn update(&self, certificate: &Signed<Certificate>) -> Result<View, Error> {
        let Signed { by, value, .. } = certificate;
        self.memory.trust()?;
        self.config.probe.observe(|| Observation::Announced(*by, value.clone()));
        let versions = self.call(Update(certificate.clone())).await?;
        let accepted = self.memory.user.borrow().accept(value, versions);
        match accepted {
            Ok(view) => {
                self.config.probe.observe(|| Observation::Shown(*by, view.versions().clone()));
                Ok(view)
            }
            Err(alarm) => Err(self.memory.raise(alarm).await),
        }
    }

    /// Signs an operation with the tables that it changes.
    async fn end(&mut self, view: &View, certificate: &Signed<Certificate>) -> Result<(), Error> {
        let owners: BTreeSet<Principal> =
            certificate.value.changes.iter().map(|change| change.file.owner).collect();
        let mut tables = BTreeMap::new();
        for owner in owners {
            let mut table = self.table(view, owner).await?;
            apply(&mut table, owner, certificate.by, &certificate.value);
            tables.insert(owner, block(&table));
        }
        self.cache.extend(tables.values().map(|table| (Digest::of(table), table.clone())));
        let commit = self.memory.user.borrow_mut().sign(view, tables);
        self.memory.force(vec![UserRecord::Commit(commit.clone())]).await?;
        self.commit(commit).await?;
        self.is_settled = true;
        Ok(())
    }

    async fn commit(&self, commit: Commit) -> Result<(), Error> {
        // Another user may have revealed a lie meanwhile.
        self.memory.trust()?;
        self.config.probe.observe(|| Observation::Signed(commit.structure.value.clone()));
        match self.call(commit).await? {
            true => Ok(()),
            false => Err(self.memory.raise(Alarm::Refused).await),
        }
    }

    /// Returns the files of a principal, with the changes of pending operations.
    async fn table(&mut self, view: &View, owner: Principal) -> Result<Table, Error> {
        let handle = view.handle(owner);
        let mut table = if handle.position == 0 { Table::new() } else { self.parsed(handle.table).await? };
        view.complete(owner, handle, &mut table);
        Ok(table)
    }

    /// Returns the content of a file.
    async fn content(&mut self, inode: Digest) -> Result<Vec<u8>, Error> {
        let Inode { blocks } = self.parsed(inode).await?;
        Ok(self.blocks(&blocks).await?.concat())
    }

    /// Returns what a block holds.
    async fn parsed<T: serde::de::DeserializeOwned>(&mut self, digest: Digest) -> Result<T, Error> {
        match self.blocks(&[digest]).await?.pop().and_then(|block| content(&block)) {
            Some(value) => Ok(value),
            None => Err(self.memory.raise(Alarm::Block(digest)).await),
        }
    }

    /// Returns the blocks with these digests. The server need not be trusted for them.
    async fn blocks(&mut self, digests: &[Digest]) -> Result<Vec<Block>, Error> {
        self.trim_cache();
        let missing: BTreeSet<Digest> =
            digests.iter().copied().filter(|digest| !self.cache.contains_key(digest)).collect();
        let missing: Vec<Digest> = missing.into_iter().collect();
        for asked in missing.chunks(self.blocks_at_once()) {
            let mut found = self.call(Get(asked.to_vec())).await?;
            found.resize(asked.len(), None);
            for (digest, block) in asked.iter().zip(found) {
                let is_right = |block: &Block| Digest::of(block) == *digest || self.has(Bug::TrustsBlocks);
                match block.filter(is_right) {
                    Some(block) => _ = self.cache.insert(*digest, block),
                    None => return Err(self.memory.raise(Alarm::Block(*digest)).await),
                }
            }
        }
        Ok(digests.iter().filter_map(|digest| self.cache.get(digest).cloned()).collect())
    }

    /// Stores the content of a file. Returns the digest of its i-node.
    async fn store(&mut self, content: &[u8]) -> Result<Digest, Error> {
        let mut blocks: Vec<Block> = content.chunks(self.config.block).map(Block::copy_from_slice).collect();
        let inode = block(&Inode { blocks: blocks.iter().map(Digest::of).collect() });
        let digest = Digest::of(&inode);
        blocks.push(inode);
        for part in blocks.chunks(self.blocks_at_once()) {
            self.call(Put(part.to_vec())).await?;
        }
        self.cache.extend(blocks.into_iter().map(|block| (Digest::of(&block), block)));
        Ok(digest)
    }

    /// Returns how many blocks a message has at most.
    fn blocks_at_once(&self) -> usize {
        (MESSAGE / self.config.block).max(1)
    }

    /// Forgets the blocks if they are many.
    fn trim_cache(&mut self) {
        if self.cache.len() > CACHED || self.has(Bug::ReadsAgain) {
            self.cache.clear();
        }
    }

    /// Sends a request to the server until it is answered. The time limit is that of the whole operation.
    async fn call<R: Request>(&self, request: R) -> Result<R::Reply, Error> {
        let retry = Retry { patience: None, ..self.config.retry };
        let reply = retry::call(&self.config.server, request, retry, |_| ()).await;
        reply.map_err(|Unanswered| Error::Unanswered)
    }

    fn has(&self, bug: Bug) -> bool {
        self.config.settings.bugs.has(bug)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.memory.fmt(f)
    }
}

/// Waits for the end of an operation, at most for `patience`.
async fn within<T>(
    patience: Option<Duration>,
    operation: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match patience {
        Some(patience) => timeout(patience, operation).await.unwrap_or(Err(Error::Unanswered)),
        None => operation.await,
    }
}
