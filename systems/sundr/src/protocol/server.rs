//! An honest server: orders operations, and keeps blocks.
//!
//! It checks what clients send as they check what it sends. Otherwise a lying user could make the others believe that the server
//! lies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;
use stormglass_signature::Digest;

use super::{Settings, content};
use crate::bugs::Bug;
use crate::message::{
    Block, Certificate, Commit, Inode, Pending, Put, Reference, Signed, Structure, Table, Update, Vector,
    Version, Versions,
};

/// The order of operations: the state of the paper's consistency server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consistency {
    /// The history after all announced operations.
    pub now: Versions,
    /// For each user with a pending operation the history before it.
    pub told: BTreeMap<u32, Versions>,
}

/// The state of the server.
#[derive(Debug, Default)]
pub struct Server {
    settings: Settings,
    consistency: Consistency,
    /// The block store.
    blocks: BTreeMap<Digest, Block>,
}

/// What the server writes to its log.
#[derive(Debug, Serialize, Deserialize)]
pub enum ServerRecord {
    /// Blocks were stored.
    Put(Put),
    /// An operation was announced.
    Update(Update),
    /// An operation has ended.
    Commit(Commit),
    /// All earlier operations have led to this.
    Consistency(Consistency),
}

/// What the server must do after a request: write records, if there are any, and then reply.
#[derive(Debug)]
pub struct Effects<T> {
    /// What must be durable first.
    pub records: Vec<ServerRecord>,
    /// The reply.
    pub reply: T,
}

impl Versions {
    /// Returns the last operation of each user.
    pub fn latest(&self) -> Vector {
        let signed = self.structures.values().map(|structure| &structure.value.version);
        let all = signed.chain(self.pending.iter().map(|pending| &pending.version));
        all.map(|version| (version.user, Reference { number: version.number, digest: version.digest() }))
            .collect()
    }

    /// Replaces a pending operation by its signed structure.
    fn end(&mut self, structure: &Signed<Structure>) {
        let before = self.pending.len();
        self.pending.retain(|pending| pending.version != structure.value.version);
        if self.pending.len() < before {
            self.structures.insert(structure.by, structure.clone());
        }
    }
}

impl Consistency {
    /// Orders an operation, unless this has happened. Returns the history before it, and whether it is new.
    pub fn update(&mut self, settings: &Settings, certificate: &Signed<Certificate>) -> (Versions, bool) {
        let user = certificate.by;
        let pending = self.now.pending.iter().find(|pending| pending.certificate.by == user);
        if let Some(pending) = pending {
            let is_same = pending.certificate == *certificate && !settings.bugs.has(Bug::TellsPresent);
            let told = if is_same { self.told.get(&user) } else { None };
            return (told.unwrap_or(&self.now).clone(), false);
        }
        let last = self.now.structures.get(&user).map(|structure| &structure.value.version);
        if !settings.is_valid_certificate(certificate, last) {
            return (self.now.clone(), false);
        }
        let Certificate { number, .. } = certificate.value;
        let digest = Digest::of(&certificate.value);
        let version = Version { user, number, certificate: digest, seen: self.now.latest() };
        let told = self.now.clone();
        self.told.insert(user, told.clone());
        self.now.pending.push(Pending { certificate: certificate.clone(), version });
        (told, true)
    }

    /// Ends an operation. Returns whether it has ended, and whether this is new.
    pub fn commit(&mut self, settings: &Settings, structure: &Signed<Structure>) -> (bool, bool) {
        let user = structure.by;
        if self.now.structures.get(&user) == Some(structure) {
            return (true, false);
        }
        let is_pending = self.now.pending.iter().any(|pending| pending.version == structure.value.version);
        if !is_pending || !settings.is_valid_structure(structure) {
            return (false, false);
        }
        self.now.end(structure);
        self.told.remove(&user);
        if !settings.bugs.has(Bug::KeepsReadersWaiting) {
            self.told.values_mut().for_each(|told| told.end(structure));
        }
        (true, true)
    }
}

impl Server {
    /// Creates a server without operations and blocks.
    pub fn new(settings: Settings) -> Server {
        Server { settings, ..Server::default() }
    }

    /// Stores blocks.
    pub fn put(&mut self, put: Put) -> Effects<()> {
        let is_new = put.0.iter().any(|block| !self.blocks.contains_key(&Digest::of(block)));
        self.store(&put.0);
        let records = if is_new { vec![ServerRecord::Put(put)] } else { Vec::new() };
        Effects { records, reply: () }
    }

    fn store(&mut self, blocks: &[Block]) {
        self.blocks.extend(blocks.iter().map(|block| (Digest::of(block), block.clone())));
    }

    /// Returns blocks.
    pub fn get(&self, digests: &[Digest]) -> Vec<Option<Block>> {
        digests.iter().map(|digest| self.blocks.get(digest).cloned()).collect()
    }

    /// Returns whether the server has the content of a file. Other users could not read it otherwise.
    fn has_file(&self, inode: &Digest) -> bool {
        let inode = self.blocks.get(inode).and_then(content::<Inode>);
        inode.is_some_and(|inode| inode.blocks.iter().all(|block| self.blocks.contains_key(block)))
    }

    /// Takes the announcement of an operation, and returns the history before it.
    pub fn update(&mut self, update: &Update) -> Effects<Versions> {
        if !update.0.value.changes.iter().all(|change| self.has_file(&change.inode)) {
            return Effects { records: Vec::new(), reply: self.consistency.now.clone() };
        }
        let (reply, is_new) = self.consistency.update(&self.settings, &update.0);
        let is_written = is_new && !self.settings.bugs.has(Bug::ForgetsAnnounced);
        let records = if is_written { vec![ServerRecord::Update(update.clone())] } else { Vec::new() };
        Effects { records, reply }
    }

    /// Takes the end of an operation, and returns whether it has ended.
    pub fn commit(&mut self, commit: &Commit) -> Effects<bool> {
        if !self.has_tables(commit) {
            return Effects { records: Vec::new(), reply: false };
        }
        let (reply, is_new) = self.consistency.commit(&self.settings, &commit.structure);
        if !is_new {
            // Its tables are not kept: later operations could rely on them, and the log would lack them.
            return Effects { records: Vec::new(), reply };
        }
        self.store(&commit.tables);
        Effects { records: vec![ServerRecord::Commit(commit.clone())], reply }
    }

    /// Returns whether the server has all tables to which a structure refers, or gets them with it, and all their files.
    fn has_tables(&self, commit: &Commit) -> bool {
        let sent: BTreeMap<Digest, &Block> =
            commit.tables.iter().map(|table| (Digest::of(table), table)).collect();
        let last = self.consistency.now.structures.get(&commit.structure.by);
        commit.structure.value.handles.iter().all(|(owner, handle)| {
            let is_checked = last.is_some_and(|last| last.value.handles.get(owner) == Some(handle));
            let table = sent.get(&handle.table).copied().or_else(|| self.blocks.get(&handle.table));
            let has_files = |table: Table| table.values().all(|entry| self.has_file(&entry.inode));
            is_checked || table.and_then(content).is_some_and(has_files)
        })
    }
}

impl Logged for Server {
    type Record = ServerRecord;

    fn replay(&mut self, record: ServerRecord) {
        match record {
            ServerRecord::Put(put) => self.store(&put.0),
            ServerRecord::Update(update) => _ = self.update(&update),
            ServerRecord::Commit(commit) => _ = self.commit(&commit),
            ServerRecord::Consistency(consistency) => self.consistency = consistency,
        }
    }

    fn snapshot(&self) -> Vec<ServerRecord> {
        let blocks = self.blocks.values().map(|block| ServerRecord::Put(Put(vec![block.clone()])));
        blocks.chain([ServerRecord::Consistency(self.consistency.clone())]).collect()
    }
}
