//! Stormglass is a deterministic simulation testing framework for distributed systems. It runs all nodes of a
//! system in one thread, injects faults chosen from a seed, checks the clients' histories, and replays every
//! failure exactly.
//!
//! # In a test
//! [`check`] runs a closure with many seeds in a plain `#[test]`. The message of a failure says how to replay
//! it.
//!
//! ```
//! use std::time::Duration;
//! use stormglass::sim::{net::UdpSocket, time::timeout};
//! use stormglass::{Seeds, check};
//!
//! check(Seeds::range(0..20), |world| async move {
//!     world.node("echo", || async {
//!         let socket = UdpSocket::bind("0.0.0.0:7").await?;
//!         let mut buffer = [0; 64];
//!         loop {
//!             let (length, from) = socket.recv_from(&mut buffer).await?;
//!             socket.send_to(&buffer[..length], from).await?;
//!         }
//!         #[expect(unreachable_code, reason = "names the type of error")]
//!         Ok::<(), std::io::Error>(())
//!     });
//!     let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
//!     socket.send_to(b"hello", "echo:7").await.unwrap();
//!     let mut buffer = [0; 64];
//!     let answer = timeout(Duration::from_secs(1), socket.recv(&mut buffer)).await.expect("an answer in time");
//!     assert_eq!(answer.unwrap(), 5);
//! });
//! ```
//!
//! # As a command
//! A [`Story`] is a test scenario with a name and a claim. [`cli`] makes a `main` of a crate's stories: it
//! runs campaigns on all cores, saves failures as files that replay, and tests that known bugs are caught.
//! The command `stormglass` is `cli` with the built-in stories (feature `systems`, on by default).
//!
//! # What a pass means
//! A pass is evidence, not a proof. The model of the network and of the disks has only the faults that are
//! described.
//!
//! # Where to read on
//! - To write a story: [`Story`], [`Stage`], and [`weather`] for the random faults.
//! - To read results: [`Outcome`].
//! - To read the source: the crate `stormglass-harness`, which this one re-exports.

mod command;
mod registry;

pub use stormglass_checker as checker;
#[expect(deprecated, reason = "former names stay")]
pub use stormglass_harness::Fall;
pub use stormglass_harness::{
    Call, Finding, History, Outcome, Seeds, Stage, Story, Verdict, Violation, Weather, check, cli, lies,
    linearizable, weather,
};
pub use stormglass_sim as sim;

pub use command::command;
pub use registry::stories;
