//! The messages between workers, and to the control store.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A process. One that starts again at the same address is another.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WorkerId {
    /// Its address.
    pub address: String,
    /// The random number that it has drawn at its start.
    pub number: u64,
}

impl fmt::Debug for WorkerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{:04x}", self.address, self.number & 0xffff)
    }
}

/// An object: a value that exists, or that a task will compute.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectId {
    /// The worker that has created it, and knows all about it.
    pub owner: WorkerId,
    /// Its number there.
    pub number: u64,
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "object {} of {:?}", self.number, self.owner)
    }
}

/// The value of an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// The data.
    pub data: Bytes,
    /// References to other objects.
    pub objects: Vec<ObjectId>,
}

/// An argument of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Argument {
    /// Data.
    Data(Bytes),
    /// The value of an object. The function begins when it exists.
    Value(ObjectId),
    /// A reference to an object, whose value need not exist yet.
    Reference(ObjectId),
}

/// What computes an object. It must always have the same result: it is executed again if that is lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The name of the function.
    pub function: String,
    /// Its arguments.
    pub arguments: Vec<Argument>,
}

impl Task {
    /// Returns the objects among the arguments.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectId> {
        self.arguments.iter().filter_map(|argument| match argument {
            Argument::Data(_) => None,
            Argument::Value(object) | Argument::Reference(object) => Some(object),
        })
    }
}

/// Worker to control store: I live.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The worker.
    pub worker: WorkerId,
    /// Whether it executes tasks.
    pub executes: bool,
    /// The workers of whose failure it must learn.
    pub known: Vec<WorkerId>,
    /// Workers that have failed, and still run. The control store may have started again before they learnt of it.
    pub failed: Vec<WorkerId>,
}

/// The reply to [`Heartbeat`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The workers that execute tasks.
    pub executors: Vec<WorkerId>,
    /// The workers that have failed, of those known. If the sender is among them, it must end.
    pub failed: Vec<WorkerId>,
}

/// Owner to executor: computes an object. The reply is whether the executor does, or has done so.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execute {
    /// The executor that is meant.
    pub executor: WorkerId,
    /// The object.
    pub object: ObjectId,
    /// The number of this attempt.
    pub attempt: u64,
    /// The task.
    pub task: Task,
}

/// Executor to owner: reports the end of a task. The reply is whether the executor must keep the value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finish {
    /// The executor.
    pub executor: WorkerId,
    /// The object.
    pub object: ObjectId,
    /// The number of the attempt.
    pub attempt: u64,
    /// The result; `None` if an object was lost that the task needs.
    pub result: Option<Finished>,
}

/// The result of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finished {
    /// The value itself, if it is small.
    Small(Value),
    /// The executor has the value, which refers to these objects.
    Large(Vec<ObjectId>),
}

impl Finished {
    /// Returns the references in the value.
    pub fn objects(&self) -> &[ObjectId] {
        match self {
            Finished::Small(value) => &value.objects,
            Finished::Large(objects) => objects,
        }
    }
}

/// Worker to owner: asks where the value of an object is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locate {
    /// The object.
    pub object: ObjectId,
}

/// The reply to [`Locate`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    /// The value does not exist yet.
    Pending,
    /// The value itself.
    Here(Value),
    /// This worker has it.
    At(WorkerId),
    /// The object does not exist.
    Unknown,
}

/// Worker to executor: asks for a value that it has computed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The object.
    pub object: ObjectId,
}

/// Worker to owner: this executor does not have the value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportMissing {
    /// The executor.
    pub executor: WorkerId,
    /// The object.
    pub object: ObjectId,
}

/// Worker to owner: a worker refers to an object, or no longer does. The reply is whether the object exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Borrow {
    /// The worker.
    pub borrower: WorkerId,
    /// The object.
    pub object: ObjectId,
    /// The number of the message at the borrower. Of several, the last one counts.
    pub number: u64,
    /// Whether it refers to the object from now on.
    pub refers: bool,
}

/// Owner to executor: the value that this attempt computes or has computed is no longer needed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Free {
    /// The object.
    pub object: ObjectId,
    /// The number of the attempt.
    pub attempt: u64,
}
