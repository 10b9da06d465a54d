//! The tree of nodes, and how a leader turns a write into a transaction (Hunt et al., section 4.1).

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::message::{Change, Failure, Origin, Outcome, Part, Tree, Txn, Znode, Zxid};

impl Default for Tree {
    /// The root, and no session.
    fn default() -> Self {
        Tree { nodes: [("/".to_owned(), Znode::default())].into(), sessions: BTreeMap::new() }
    }
}

impl Tree {
    /// Makes the changes of a transaction. Making them again changes nothing.
    pub(crate) fn apply(&mut self, txn: &Txn) {
        txn.nodes.iter().for_each(|(path, node)| set(&mut self.nodes, path, node.clone()));
        self.note(txn.origin, txn.timeout);
    }

    /// Notes a write of a session, and its timeout after that.
    fn note(&mut self, origin: Origin, timeout: Option<u32>) {
        let last = self.sessions.get(&origin.session).map_or(origin, |(_, last)| origin.max(*last));
        self.sessions.insert(origin.session, (timeout, last));
    }

    pub(crate) fn timeout(&self, session: u64) -> Option<u32> {
        self.sessions.get(&session)?.0
    }

    /// Reads a part.
    pub(crate) fn read(&self, Part(path, children): &Part) -> Outcome {
        let (node, mut names) = (self.nodes.get(path), Vec::new());
        if *children && node.is_some() {
            let prefix = format!("{}/", path.trim_end_matches('/'));
            let below = self.nodes.range(prefix.clone()..).map_while(|(path, _)| path.strip_prefix(&prefix));
            names.extend(below.filter(|name| !name.is_empty() && !name.contains('/')).map(str::to_owned));
        }
        Outcome::Found(node.cloned(), names)
    }

    pub(crate) fn modified(&self, part: &Part) -> Option<Zxid> {
        part.modified(self.nodes.get(&part.0))
    }

    /// Executes a write, and returns the transaction that does the same. If one change fails, none is made.
    pub(crate) fn execute(&mut self, zxid: Zxid, origin: Origin, changes: &[Change], bugs: Bugs) -> Txn {
        let timeout = self.timeout(origin.session);
        let mut write = Write { tree: self, zxid, origin, timeout, before: BTreeMap::new(), bugs };
        let created: Result<Vec<String>, Failure> =
            changes.iter().filter_map(|change| write.make(change).transpose()).collect();
        let Write { before, timeout: after, .. } = write;
        if created.is_err() {
            before.iter().for_each(|(path, node)| set(&mut self.nodes, path, node.clone()));
        }
        let timeout = if created.is_err() { timeout } else { after };
        self.note(origin, timeout);
        let nodes = before.into_keys().map(|path| (path.clone(), self.nodes.get(&path).cloned())).collect();
        let outcome = created.map_or_else(Outcome::Failed, Outcome::Done);
        Txn { zxid, origin, outcome, nodes, timeout }
    }
}

fn set<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: &K, value: Option<V>) {
    match value {
        Some(value) => _ = map.insert(key.clone(), value),
        None => _ = map.remove(key),
    }
}

/// A write that is being executed, and what was there before it.
struct Write<'a> {
    tree: &'a mut Tree,
    zxid: Zxid,
    origin: Origin,
    timeout: Option<u32>,
    before: BTreeMap<String, Option<Znode>>,
    bugs: Bugs,
}

impl Write<'_> {
    /// Makes a change. Returns the path of a new node.
    fn make(&mut self, change: &Change) -> Result<Option<String>, Failure> {
        let (modified, session) = (self.zxid, self.origin.session);
        if self.timeout.is_none() && !matches!(change, Change::Open(_, true)) {
            return Err(Failure::Expired);
        }
        match change {
            Change::Open(timeout, _) => self.timeout = Some(*timeout),
            Change::Close => {
                let owned = self.tree.nodes.iter().filter(|(_, node)| node.owner == Some(session));
                let owned: Vec<String> = owned.map(|(path, _)| path.clone()).collect();
                owned.iter().try_for_each(|path| self.delete(path))?;
                self.timeout = None;
            }
            Change::Create(path, data, is_ephemeral, is_sequential) => {
                let counts_children = self.bugs.has(Bug::CountsChildren);
                let parent = self.parent(path)?;
                let number = if counts_children { parent.children } else { parent.created };
                let path = if *is_sequential { format!("{path}{number:010}") } else { path.clone() };
                if parent.owner.is_some() {
                    return Err(Failure::EphemeralParent);
                } else if self.node(&path).is_ok() {
                    return Err(Failure::NodeExists);
                } else if path.ends_with('/') {
                    return Err(Failure::NoNode);
                }
                let parent = self.parent(&path)?;
                (parent.created, parent.children) = (parent.created + 1, parent.children + 1);
                parent.children_modified = modified;
                let owner = is_ephemeral.then_some(session);
                let node = Znode { data: data.clone(), modified, owner, ..Znode::default() };
                self.tree.nodes.insert(path.clone(), node);
                return Ok(Some(path));
            }
            Change::Set(path, _, version) | Change::Delete(path, version) => {
                let node = self.node(path)?;
                if version.is_some_and(|version| version != node.version) {
                    return Err(Failure::BadVersion);
                } else if let Change::Set(_, data, _) = change {
                    (node.data, node.version, node.modified) = (data.clone(), node.version + 1, modified);
                } else if node.children > 0 || path == "/" {
                    return Err(Failure::NotEmpty);
                } else {
                    self.delete(path)?;
                }
            }
        }
        Ok(None)
    }

    /// Returns a node that may be changed.
    fn node(&mut self, path: &str) -> Result<&mut Znode, Failure> {
        let node = self.tree.nodes.get_mut(path);
        self.before.entry(path.to_owned()).or_insert_with(|| node.as_deref().cloned());
        node.ok_or(Failure::NoNode)
    }

    fn parent(&mut self, path: &str) -> Result<&mut Znode, Failure> {
        match path.rsplit_once('/') {
            Some(("", _)) => self.node("/"),
            Some((parent, _)) if !parent.ends_with('/') => self.node(parent),
            _ => Err(Failure::NoNode),
        }
    }

    fn delete(&mut self, path: &str) -> Result<(), Failure> {
        let modified = self.zxid;
        let parent = self.parent(path)?;
        (parent.children, parent.children_modified) = (parent.children - 1, modified);
        self.node(path)?;
        self.tree.nodes.remove(path);
        Ok(())
    }
}
