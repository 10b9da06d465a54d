//! The messages between clients and the file server, and between nodes with shared memory and their manager.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::WriteId;

/// A file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// The number of changes before the one that has written it.
    pub version: u64,
    /// Its content.
    pub content: String,
}

/// Client to server: asks for the version of a file; `None` if it does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetAttributes {
    /// The path.
    pub path: String,
}

/// Client to server: reads a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadFile {
    /// The path.
    pub path: String,
    /// The port at which the client learns that its copy is no longer right. The server then promises to tell it.
    pub port: Option<u16>,
}

/// The reply to [`ReadFile`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The file, if it exists.
    pub file: Option<File>,
    /// The time for which the server promises to tell the client before the file changes. Zero without a promise.
    pub promise: Duration,
    /// The number of the promise.
    pub number: u64,
}

/// What a client does with a file, besides reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Replaces the content. A file that does not exist is created.
    Write(String),
    /// Creates an empty file; fails if it exists.
    Create,
    /// Removes it; fails if it does not exist.
    Remove,
    /// Gives it another path, and replaces what is there; fails if it does not exist.
    Rename(String),
}

/// Client to server: changes a file, once. The reply is whether the action was possible.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFile {
    /// The identity of the request.
    pub id: WriteId,
    /// The path.
    pub path: String,
    /// The action.
    pub action: Action,
}

/// Server to client: a file will change. The reply is sent when the client no longer uses its copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreakPromise {
    /// The path.
    pub path: String,
    /// The number of the promise. Later ones are not meant.
    pub number: u64,
}

/// The content of a page of shared memory: its cells by their names.
pub type Cells = BTreeMap<String, String>;

/// What a node may do with a page.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    /// Nothing: it has no valid copy.
    #[default]
    None,
    /// It reads its copy.
    Read,
    /// It reads and writes the only copy.
    Write,
}

/// Node to manager: needs access to a page. The request is repeated until it is answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The number of the node.
    pub node: u64,
    /// The number of the request at the node.
    pub number: u64,
    /// The page.
    pub page: u64,
    /// What the node wants to do.
    pub access: Access,
}

/// The reply to [`Fault`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The number of grants for this page so far.
    pub grant: u64,
    /// The content of the page.
    pub cells: Cells,
}

/// Node to manager: has received a grant. Only then may another node get the page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirm {
    /// The page.
    pub page: u64,
    /// The number of the grant.
    pub grant: u64,
}

/// Manager to node: may do less with a page from now on. The reply has the content, if the node could write; otherwise
/// `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restrict {
    /// The page.
    pub page: u64,
    /// The number of the grant for which this is necessary. The node ignores the request if it has a later one.
    pub grant: u64,
    /// What the node may still do.
    pub access: Access,
}
