//! Updates and queries of objects, and their versions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::requests;
use crate::rsm::{Reply, WriteId};

requests! {
    Update -> Reply<()>;
    Query -> Reply<Option<String>>;
}

/// What an update does to the value of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Replaces it.
    Put(String),
    /// Adds to its end. An object that does not exist is created.
    Append(String),
}

/// Client to head: changes an object. The reply is sent when the tail has the update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The client's random id and the number of the update, which are the same when it is sent again.
    pub id: WriteId,
    /// The key of the object.
    pub key: String,
    /// The change.
    pub change: Change,
}

/// An update to which the head has given its place, as it passes down the chain: a version of its object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// Its place in the order of all updates, from 1.
    pub number: u64,
    /// The client's update.
    pub id: WriteId,
    /// The key of the object.
    pub key: String,
    /// The value after the update.
    pub value: String,
}

/// A value with the number of the version that set it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamped<T> {
    /// The number.
    pub version: u64,
    /// The value.
    pub value: T,
}

/// The effect of all committed updates, or of those after a certain one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    /// The number of the last of them.
    pub committed: u64,
    /// The values of the objects, by key.
    pub objects: BTreeMap<String, Stamped<String>>,
    /// For each client the number of its last update, by which a repeated one is recognised.
    pub clients: BTreeMap<u64, Stamped<u64>>,
}

/// Client to tail, or to any server with apportioned queries: reads an object. The reply is `None` if it does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The key of the object.
    pub key: String,
}
