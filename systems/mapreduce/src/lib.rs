//! MapReduce, for simulations and for real files.
//!
//! After Dean and Ghemawat, "MapReduce: Simplified Data Processing on Large Clusters", OSDI 2004, which is
//! cited as §n. A user supplies a map and a reduce function ([`app`]). The job is divided into map tasks, one
//! per piece of a file or group of small files, and reduce tasks, one per output file. Workers execute the
//! tasks, and the tasks of a failed worker are executed again. As in the first lab of MIT 6.5840, workers ask
//! for tasks.
//!
//! The system has three roles:
//!
//! * the [`coordinator`] (the paper's master) assigns tasks to workers;
//! * each [`worker`] executes tasks, and serves the output of its map tasks to other workers;
//! * the [`store`] (the paper's GFS) has the input and receives the output.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | the output is that of a sequential run | all of it | I1 |
//! | an output file is absent or complete | [`store`]: write to a temporary name, sync, rename | I2, I7 |
//! | one attempt of each task counts | [`protocol::Coordinator`]: attempt ids | I3, I8 |
//! | a reduce task has a part of every map task | `worker/shuffle.rs` | I4 |
//! | a task is repeated only for a failure or a straggler | [`protocol::Coordinator`] | I5, I9 |
//! | when the job is done, the output is complete | [`protocol::Coordinator`], `coordinator/file_check.rs` | I6 |
//! | the job ends despite failures, while some worker is alive | | live |
//!
//! # Beyond the paper
//!
//! * In the paper, a job fails with its master. Here the coordinator may write each change to a checkpoint.
//!   After a restart it continues with the completed tasks and the workers that are still alive.
//! * A worker that answers the coordinator but not the reducers is declared dead if two reducers report it.
//!   The paper does not mention this case. A reducer that alone cannot fetch gets another task.
//! * Jobs may follow one another at the same address: each has its own id, which every request for its data
//!   contains.
//! * Files may be removed or changed. Outputs and intermediate files have checksums, and their tasks are then repeated.
//!   An input that changes stops the job.
//!
//! # What is left out
//!
//! * Reducers fetch only after the last map task is complete; in the paper they start earlier.
//! * The values of a key have no particular order, and there is no secondary sort.
//! * Messages have no checksum; the network must be as reliable as TCP.
//! * Binary input: a record is a line, see [`protocol::Lines`].
//! * Access control: any client of the coordinator's port can read the job's input and write its output.

pub mod app;
pub mod bugs;
pub mod coordinator;
pub mod message;
pub mod protocol;
mod slashes;
pub mod spec;
pub mod store;
pub mod worker;
