//! Tasks that create tasks on many machines, and values that travel only where they are needed. After Wang et al., "Ownership: A
//! Distributed Futures System for Fine-Grained Tasks" (NSDI 2021), the design of Ray.
//!
//! 1. A function lets a worker compute an *object*, and gets a reference at once ([`object`]; §2). It passes references on, and
//!    waits for values only when it needs them.
//! 2. The worker that has created an object is its *owner*: it knows where the value is, which task computes it, and who refers
//!    to it ([`protocol::table`]; §4). No other process must know all objects.
//! 3. The owner finds an executor, which waits for the arguments and calls the function ([`worker`]; §4.1). Small values travel
//!    to the owner; others stay where they were computed (§4.2).
//! 4. An object without references is freed (§4.2). A value that is lost with its worker is computed again by its task
//!    (*lineage*). What is lost with its owner is created again by the task that has created it, and at last by the driver
//!    ([`driver`]; §4.3).
//! 5. A control store decides which workers have failed ([`protocol::control`]).
//!
//! | promise | kept by |
//! | --- | --- |
//! | Y1: objects in use exist | `Table::{refer, lend, release}`, `Worker::acquire` |
//! | Y2: values stay the same | functions, which must have the same result each time |
//! | Y3: results are of the last attempt | `Table::finish` |
//! | Y4: programs have their result | all of them |
//! | Y5: workers do not take on too much | `Worker::execute` |
//! | Y6: only failures repeat tasks | `Worker::finish`, `Table::{miss, is_at}` |
//! | at rest nothing is left, also of a program whose driver has failed | `Table::{release, forget, fail}`, `Worker::free` |
//!
//! # What differs from the paper
//! - The owner sends a task at once to a random executor, which refuses it if it has enough to do. In the paper the owner waits
//!   for the arguments, and leases a worker from the scheduler of a machine (§4.1).
//! - A worker that gets a reference tells the owner itself, before it uses the reference. In the paper borrowers are reported
//!   later, with the results of tasks and when a borrower drops its reference (appendix A).
//! - Arguments are kept as long as the objects that were computed from them; the paper keeps only the tasks that compute them.
//! - A large value has one copy, in its executor, and must fit into a message. The paper has an object store on each machine,
//!   whose further copies can replace a lost one (§4.2, §4.3).
//! - A function that needs an object of a failed owner gets an error, and is called again. In the paper its process fails with
//!   the owner (§4.3). After 200 attempts a task counts as lost, and the function that has created it gets that error.
//! - Each worker sends heartbeats to the control store, which learns its decisions from them again when it restarts. In the
//!   paper machines send heartbeats, and their schedulers report failed workers (§4.3).
//!
//! # What is left out
//! - Actors: all functions are without state.
//! - The resources that a task needs, the choice of an executor near its arguments, and a limit on the memory for values.

pub mod bugs;
pub mod control_store;
pub mod driver;
mod executor;
pub mod message;
pub mod object;
pub mod programs;
pub mod protocol;
mod sender;
pub mod spec;
pub mod worker;
