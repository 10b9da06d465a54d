//! A node whose root is an image. Story files use this; it is not a stable interface.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

const MAX_LINKS: usize = 40;

/// The file on any node that `Program::on_report` reads.
pub const REPORTS: &str = "/run/stormglass/sdk.jsonl";

pub(crate) type ReportReader = Rc<dyn Fn(u64, &[u8])>;

/// What `Program::container` needs.
#[derive(Clone, Default)]
pub struct Container {
    /// One of them is at `/`.
    pub mounts: Vec<Mount>,
    /// Host paths that are hidden from the container, even if they lie inside a mounted directory.
    pub hidden: Vec<String>,
    /// The ids with which the program starts.
    pub account: Account,
    /// Whether its program is the child of an init. Otherwise it has pid 1.
    pub has_init: bool,
    /// The signal that asks it to end.
    pub stop_signal: i32,
    /// The limits that differ from the default.
    pub limits: Vec<Limit>,
    /// Its host name, if that is not the name of its node.
    pub host_name: Option<String>,
    /// What follows that in its fully qualified name.
    pub domain_name: Option<String>,
    /// Further names by which all nodes find it.
    pub aliases: Vec<String>,
    /// Further lines of its own `/etc/hosts`.
    pub extra_hosts: BTreeMap<String, IpAddr>,
}

/// A user with its groups.
#[derive(Clone, Default)]
#[expect(missing_docs, reason = "they are those of `id`")]
pub struct Account {
    pub user: u32,
    pub group: u32,
    pub groups: Vec<u32>,
}

/// The arguments of `setrlimit`.
#[derive(Clone, Copy, serde::Serialize)]
#[expect(missing_docs, reason = "they are those of Linux")]
pub struct Limit {
    #[serde(skip)]
    pub resource: usize,
    pub soft: u64,
    pub hard: u64,
}

/// A file or directory that hides what is at its path.
#[derive(Clone)]
pub struct Mount {
    /// An absolute path without links.
    pub target: String,
    /// What it has at first. Changes never reach that.
    pub source: Source,
    /// Where changes go.
    pub storage: Storage,
    /// Whether changes fail with `EROFS`.
    pub is_read_only: bool,
}

/// The first content of a mount.
#[derive(Clone)]
pub enum Source {
    /// An empty directory.
    Empty,
    /// A file or directory on the host. The path contains no symbolic links.
    Machine(String),
    /// An image, or a part of one.
    Image(Arc<Tree>),
}

/// The place that keeps the changes of a mount.
#[derive(Clone, PartialEq, Eq)]
pub enum Storage {
    /// The node's disk, as a part of its root.
    Root,
    /// The node's disk, as another device.
    Volume,
    /// Memory, which each start empties.
    Memory,
    /// A disk of its own, which several nodes can mount. All must give the same source.
    Shared {
        /// Identifies the disk.
        name: String,
        /// The part of it that is mounted: empty, or a path that begins with `/`.
        subpath: String,
    },
}

/// An entry of an image, with all that is below it.
#[derive(Clone)]
#[expect(missing_docs, reason = "they are those of `stat`")]
pub struct Tree {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub modified: i64,
    pub content: Content,
}

/// The type of an entry, and what it holds.
#[derive(Clone)]
pub enum Content {
    /// Its entries by name.
    Directory(BTreeMap<String, Tree>),
    /// Its target.
    Symlink(String),
    /// A regular file.
    File {
        /// In bytes.
        size: u64,
        /// The path of the host file that stores the contents.
        stored: String,
    },
}

impl Content {
    /// Returns whether it is a directory.
    pub fn is_directory(&self) -> bool {
        matches!(self, Content::Directory(_))
    }
}

/// Returns what follows `outer` in a path that is equal to it or below it: nothing, or a slash and more.
pub fn below<'a>(path: &'a str, outer: &str) -> Option<&'a str> {
    path.strip_prefix(outer.trim_end_matches('/')).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn names(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.split('/').filter(|name| !matches!(*name, "" | "."))
}

impl Container {
    /// Returns the innermost mount that has a path.
    pub fn mount_of(&self, path: &str) -> Option<&Mount> {
        self.mounts.iter().filter(|it| below(path, &it.target).is_some()).max_by_key(|it| it.target.len())
    }
}

impl Default for Tree {
    /// An empty directory of root.
    fn default() -> Tree {
        Tree { mode: 0o755, uid: 0, gid: 0, modified: 0, content: Content::Directory(BTreeMap::new()) }
    }
}

impl Tree {
    fn child(&self, name: &str) -> Option<&Tree> {
        let Content::Directory(entries) = &self.content else { return None };
        entries.get(name)
    }

    /// Returns what is at a path, and follows no links.
    pub fn get(&self, path: &str) -> Option<&Tree> {
        names(path).try_fold(self, Tree::child)
    }

    /// Returns what is at a path, and follows all links.
    pub fn find(&self, path: &str) -> Option<&Tree> {
        self.get(&self.resolve(path)?)
    }

    /// Returns a path without links and `..`, with this tree as the root. It need not exist. `None` for a cycle.
    pub fn resolve(&self, path: &str) -> Option<String> {
        let (mut walked, mut rest, mut links) = (Vec::new(), Vec::from_iter(names(path).rev()), 0..MAX_LINKS);
        while let Some(name) = rest.pop() {
            let found = walked.last().map_or(Some(self), |(_, found)| *found).and_then(|it| it.child(name));
            match found.map(|it| &it.content) {
                _ if name == ".." => _ = walked.pop(),
                Some(Content::Symlink(target)) => {
                    links.next()?;
                    walked.retain(|_| !target.starts_with('/'));
                    rest.extend(names(target).rev());
                }
                _ => walked.push((name, found)),
            }
        }
        Some(format!("/{}", Vec::from_iter(walked.into_iter().map(|(name, _)| name)).join("/")))
    }

    /// Returns the entries of the directory at a path without links, and creates it if it is missing.
    pub fn directory_mut(&mut self, path: &str) -> Option<&mut BTreeMap<String, Tree>> {
        let Content::Directory(top) = &mut self.content else { return None };
        names(path)
            .try_fold(top, |entries, name| entries.entry(name.to_owned()).or_default().directory_mut(""))
    }
}
