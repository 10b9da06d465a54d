//! The tree as one process without faults would keep it. This shares no code with the servers.

use crate::message::{Change, Failure, Origin, Outcome, Part, Tree, Znode, Zxid};

/// Executes a write. Returns the tree after it, and the outcome.
pub(super) fn write(mut before: Tree, zxid: Zxid, origin: Origin, changes: &[Change]) -> (Tree, Outcome) {
    let (_, last) = before.sessions.entry(origin.session).or_insert((None, origin));
    *last = origin.max(*last);
    let (mut tree, mut created) = (before.clone(), Vec::new());
    for change in changes {
        match make(&mut tree, zxid, origin, change) {
            Ok(path) => created.extend(path),
            Err(failure) => return (before, Outcome::Failed(failure)),
        }
    }
    (tree, Outcome::Done(created))
}

/// Makes one change. Returns the path of a new node.
fn make(tree: &mut Tree, zxid: Zxid, origin: Origin, change: &Change) -> Result<Option<String>, Failure> {
    let session = origin.session;
    let is_open = tree.sessions.get(&session).is_some_and(|(timeout, _)| timeout.is_some());
    if !is_open && !matches!(change, Change::Open(_, true)) {
        return Err(Failure::Expired);
    }
    match change {
        Change::Open(timeout, _) => _ = tree.sessions.insert(session, (Some(*timeout), origin)),
        Change::Close => {
            let is_owned = |path: &String| tree.nodes[path].owner == Some(session);
            let owned: Vec<String> = tree.nodes.keys().filter(|path| is_owned(path)).cloned().collect();
            owned.iter().for_each(|path| delete(tree, zxid, path));
            tree.sessions.entry(session).and_modify(|(timeout, _)| *timeout = None);
        }
        Change::Create(path, data, is_ephemeral, is_sequential) => {
            let parent = tree.nodes.get(parent(path)).ok_or(Failure::NoNode)?;
            let number = if *is_sequential { format!("{:010}", parent.created) } else { String::new() };
            let path = format!("{path}{number}");
            if parent.owner.is_some() {
                return Err(Failure::EphemeralParent);
            } else if tree.nodes.contains_key(&path) {
                return Err(Failure::NodeExists);
            } else if path.ends_with('/') || path.starts_with("//") {
                return Err(Failure::NoNode);
            }
            let owner = if *is_ephemeral { Some(session) } else { None };
            let node = Znode { data: data.clone(), modified: zxid, owner, ..Znode::default() };
            tree.nodes.insert(path.clone(), node);
            if let Some(parent) = tree.nodes.get_mut(self::parent(&path)) {
                (parent.children, parent.created) = (parent.children + 1, parent.created + 1);
                parent.children_modified = zxid;
            }
            return Ok(Some(path));
        }
        Change::Delete(path, version) | Change::Set(path, _, version) => {
            let node = tree.nodes.get_mut(path).ok_or(Failure::NoNode)?;
            match change {
                _ if version.is_some_and(|version| version != node.version) => {
                    return Err(Failure::BadVersion);
                }
                Change::Set(_, data, _) => {
                    (node.data, node.version, node.modified) = (data.clone(), node.version + 1, zxid);
                }
                _ if node.children > 0 || path == "/" => return Err(Failure::NotEmpty),
                _ => delete(tree, zxid, path),
            }
        }
    }
    Ok(None)
}

/// Returns the part of a path before its last `/`; for a child of the root that is the root.
fn parent(path: &str) -> &str {
    let end = path.rfind('/');
    if end == Some(0) { "/" } else { &path[..end.unwrap_or(0)] }
}

fn delete(tree: &mut Tree, zxid: Zxid, path: &str) {
    tree.nodes.remove(path);
    if let Some(parent) = tree.nodes.get_mut(parent(path)) {
        (parent.children, parent.children_modified) = (parent.children - 1, zxid);
    }
}

pub(super) fn read(tree: &Tree, Part(path, children): &Part) -> Outcome {
    let below = tree.nodes.keys().filter(|child| *children && *child != "/" && parent(child) == path);
    let names = below.map(|child| child[child.rfind('/').map_or(0, |at| at + 1)..].to_owned());
    Outcome::Found(tree.nodes.get(path).cloned(), names.collect())
}

/// Returns the transaction that changed a part last.
pub(super) fn modified(tree: &Tree, Part(path, children): &Part) -> Option<Zxid> {
    let node = tree.nodes.get(path)?;
    Some(if *children { node.children_modified } else { node.modified })
}
