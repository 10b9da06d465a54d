//! The messages between clients and the server, named as in the paper, and what they consist of.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_signature as signature;
use stormglass_signature::Digest;

pub use stormglass_signature::envelope::Signed;

/// Who may change a file. Each has an *i-table* of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Principal {
    /// One user, by the index of its key.
    User(u32),
    /// The members of a group.
    Group(u32),
}

/// The name of a file: `u2/notes` of user 2, `g0/plan` of group 0.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct File {
    /// Who may change it. All users may read it.
    pub owner: Principal,
    /// Its name among the files of the owner.
    pub name: String,
}

/// An operation of a user, as others refer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// How many operations the user had done with it.
    pub number: u64,
    /// The digest of its [`Version`], and so of all that it has seen.
    pub digest: Digest,
}

/// A version vector: the last operation of each user that has done any.
pub type Vector = BTreeMap<u32, Reference>;

/// Says that a file has a new content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The file.
    pub file: File,
    /// The digest of its new [`Inode`].
    pub inode: Digest,
}

/// An update certificate: announces an operation, so that others need not wait for its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The number of the operation among those of its user, from 1.
    pub number: u64,
    /// The digest of the user's operation before; the default for the first one.
    pub previous: Digest,
    /// What it changes; nothing if it only reads.
    pub changes: Vec<Change>,
}

/// An operation with its place in the history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The user.
    pub user: u32,
    /// The number of the operation among those of the user.
    pub number: u64,
    /// The digest of its [`Certificate`].
    pub certificate: Digest,
    /// The last operation of each user before it.
    pub seen: Vector,
}

/// A version structure: says what the files of a user, and those of its groups, are after an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Structure {
    /// The operation.
    pub version: Version,
    /// The i-handles: the tables that the user was the last to change, as far as it knew.
    pub handles: BTreeMap<Principal, Handle>,
}

/// An i-handle: stands for all files of a principal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handle {
    /// The place in the history of the operation that made the table.
    pub position: u64,
    /// The digest of the [`Table`].
    pub table: Digest,
}

/// An i-table: the files of one principal by name.
pub type Table = BTreeMap<String, Entry>;

/// A file in an i-table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The user that has written it.
    pub user: u32,
    /// The number of the operation among those of this user.
    pub number: u64,
    /// The digest of the [`Inode`].
    pub inode: Digest,
}

/// The content of a file, by the digests of its blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inode {
    /// The blocks in their order.
    pub blocks: Vec<Digest>,
}

/// An operation that is announced, and not signed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    /// The announcement.
    pub certificate: Signed<Certificate>,
    /// The operation as the server has ordered it. Its user will sign exactly this.
    pub version: Version,
}

/// What the server says about the history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The version structure list (VSL): the last structure of each user that has signed any.
    pub structures: BTreeMap<u32, Signed<Structure>>,
    /// The pending version list (PVL), in the order of the history.
    pub pending: Vec<Pending>,
}

/// A block of the block store, by whose digest others refer to it.
pub type Block = Bytes;

/// Client to server: stores blocks. An i-node, too, is a block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put(pub Vec<Block>);

/// Client to server: reads the blocks with these digests. The server has all blocks that users refer to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get(pub Vec<Digest>);

/// Client to server: announces an operation. The reply is the history before it. The same announcement gets the same reply, except
/// that pending operations may have been signed meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update(pub Signed<Certificate>);

/// Client to server: ends an operation. The reply says whether the server has accepted it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The new structure of the user.
    pub structure: Signed<Structure>,
    /// The tables that it refers to and that are new.
    pub tables: Vec<Block>,
}

/// Client to client: shows the sender's last structure. The reply is that of the receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange(pub Option<Signed<Structure>>);

requests! {
    Put -> ();
    Get -> Vec<Option<Block>>;
    Update -> Versions;
    Commit -> bool;
    Exchange -> Option<Signed<Structure>>;
}

impl signature::Signed for Certificate {
    const NAME: &'static str = "Certificate";
}

impl signature::Signed for Structure {
    const NAME: &'static str = "Structure";
}

/// A reply of the server, with the request that it answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// To [`Get`].
    Blocks(Get, Vec<Option<Block>>),
    /// To [`Update`].
    Versions(Update, Versions),
    /// To [`Commit`].
    Committed(Commit, bool),
}

impl Version {
    /// Returns the digest by which others refer to the operation.
    pub fn digest(&self) -> Digest {
        Digest::of(self)
    }

    /// Returns the last operation of each user, this one included.
    pub fn vector(&self) -> Vector {
        let mut vector = self.seen.clone();
        vector.insert(self.user, Reference { number: self.number, digest: self.digest() });
        vector
    }

    /// Returns the place of the operation in the history, from 1.
    pub fn position(&self) -> u64 {
        self.seen.values().map(|last| last.number).fold(1, u64::saturating_add)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "operation {} of user {}", self.number, self.user)
    }
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.owner {
            Principal::User(user) => write!(f, "u{user}/{}", self.name),
            Principal::Group(group) => write!(f, "g{group}/{}", self.name),
        }
    }
}

impl FromStr for File {
    type Err = String;

    fn from_str(text: &str) -> Result<File, String> {
        let parse = || {
            let (owner, name) = text.split_once('/')?;
            let number = |kind| owner.strip_prefix(kind).and_then(|number: &str| number.parse().ok());
            let owner = number('u').map(Principal::User).or_else(|| number('g').map(Principal::Group))?;
            Some(File { owner, name: name.to_owned() })
        };
        parse().ok_or_else(|| {
            format!("'{text}' is not a file: write u2/NAME for one of user 2, or g0/NAME for one of group 0")
        })
    }
}

/// Names the reply with its most important fields.
impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Blocks(Get(digests), _) => write!(f, "{} blocks", digests.len()),
            Reply::Versions(Update(Signed { by, value, .. }), _) => {
                write!(f, "the history before operation {} of user {by}", value.number)
            }
            Reply::Committed(commit, is_done) => {
                write!(f, "{is_done} for the end of {}", commit.structure.value.version)
            }
        }
    }
}
