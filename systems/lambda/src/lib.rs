//! Functions whose containers start before their images are loaded. After Brooker, Danilov, Greenwood and Piwonka, "On-demand
//! Container Loading in AWS Lambda" (USENIX ATC 2023).
//!
//! 1. A client *flattens* the layers of an image and splits it into chunks ([`protocol::image`]). Each is encrypted with a key
//!    that follows from its content, and named by its hash: equal chunks are stored once ([`protocol::chunk`]; §3.1).
//! 2. A worker starts a function at once, and loads a chunk when the function reads it ([`worker`]; §2.1). What the function
//!    writes stays in its machine.
//! 3. Chunks come from the worker's memory, from cache nodes, or from the origin (§4). A cache node has a stripe of an erasure
//!    code: any four of five give the chunk ([`protocol::stripes`]; §4.1).
//! 4. The origin deletes chunks by *roots*: it moves the images in use to a new root, and deletes the former one when no
//!    function reads from it any more ([`protocol::roots`]; §3.4).
//!
//! | promise | kept by |
//! | --- | --- |
//! | a function has the image that was uploaded last (linearizable) | `Origin::{publish, manifest}` |
//! | L1: functions read their image | `Machine::chunk`, `Agent::ask_caches` |
//! | L2: images are complete | `Origin::{publish, move_image}` |
//! | L3: equal chunks that are uploaded to one root are stored once | `chunk::seal`, `image::flatten` |
//! | L4: workers keep what they have checked | `Agent::keep` |
//! | L5: images survive crashes | `origin::run`, which answers when the log is synced |
//! | L6: functions see what they wrote | `Machine::write` |
//! | L7: a root from which functions read stays | `Origin::read` |
//!
//! A function that runs longer than [`origin::Config::expires`] without a read from the origin may find its chunks deleted;
//! reads from caches do not count. It then ends, and never continues with another image.
//!
//! # What differs from the paper
//! - All functions run one program, in the worker's process. There is no virtual machine and no ext4 (§2): an image is its
//!   layers one after the other, with the files that later layers replace or remove, and a directory.
//! - Chunks are encrypted by ChaCha20, in the paper by AES. The caller sends the owner's key to the worker; in the paper the
//!   worker asks a key service (§3.1).
//! - Each root has one salt, and a moved image keeps its former one. In the paper the salt can also vary with the popularity
//!   of a chunk and with its place (§3.3).
//! - The origin is one process that keeps all chunks in its memory and its log. In the paper it is S3.
//! - A read from an expired root puts off the deletion of that root. In the paper it raises an alarm, which stops deletion
//!   (§3.4).
//! - Cache nodes have only their memory, and no flash. They are chosen by rendezvous hashing, without regard to load (§4). All
//!   caches evict by LRU; the paper's LRU-k resists scans (§4.3).
//! - A worker limits its requests to the origin, and lets the others wait. The paper refuses to start more functions (§4.2).
//!
//! # What is left out
//! - The placement of functions and the reuse of machines (§1.1): each call starts a new machine at a random worker.
//! - Removing functions, and omitting chunks that have only zeros (§3).
//! - Repairing stripes: a lost one is written again only when a worker reads the chunk from the origin.

mod agent;
pub mod bugs;
pub mod cache;
pub mod client;
mod machine;
pub mod message;
pub mod origin;
pub mod protocol;
pub mod spec;
pub mod worker;
