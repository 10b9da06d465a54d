//! Deterministic simulation of distributed systems.
//!
//! All nodes of a system run in one thread, with simulated time, network, disks and clocks. A run depends only on its
//! [`Seed`], so every failure can be replayed.
//!
//! # Worlds
//! [`Sim`] runs a test in a *world*. Time in a world is virtual: when no task is ready, it jumps to the next event.
//!
//! ```
//! use std::time::Duration;
//! use stormglass_sim::{Seed, Sim, time};
//!
//! let outcome = Sim::new(Seed(1)).run(|world| async move {
//!     time::sleep(Duration::from_secs(3600)).await; // Returns immediately.
//!     world.now()
//! });
//! assert_eq!(outcome.unwrap().as_secs(), 3600);
//! ```
//!
//! # Nodes
//! The test creates nodes with the [`World`]. A node has a name, an address, a disk, clocks, and a main function.
//! Its code uses [`time`], [`task`], [`net`], [`fs`], [`sync`], [`signal`] and [`rand`], which have the interfaces
//! of tokio.
//!
//! ```
//! use stormglass_sim::net::UdpSocket;
//! use stormglass_sim::{Seed, Sim};
//!
//! async fn echo() -> std::io::Result<()> {
//!     let socket = UdpSocket::bind("0.0.0.0:7").await?;
//!     let mut buffer = [0; 64];
//!     loop {
//!         let (length, from) = socket.recv_from(&mut buffer).await?;
//!         socket.send_to(&buffer[..length], from).await?;
//!     }
//! }
//!
//! let outcome = Sim::new(Seed(1)).run(|world| async move {
//!     world.node("echo", echo);
//!     let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
//!     socket.send_to(b"hello", "echo:7").await.unwrap();
//!     let mut buffer = [0; 64];
//!     let (length, _) = socket.recv_from(&mut buffer).await.unwrap();
//!     assert_eq!(&buffer[..length], b"hello");
//! });
//! outcome.unwrap();
//! ```
//!
//! # Faults
//! The [`World`] injects faults: it crashes, pauses and restarts nodes, cuts their power, partitions the network, and
//! makes disks fail and clocks drift. [`net::LinkConfig`] sets latencies, loss and duplication.
//!
//! ```
//! use std::time::Duration;
//! use stormglass_sim::{Seed, Sim, fs, time};
//!
//! async fn count_starts() -> std::io::Result<()> {
//!     let starts = fs::read_to_string("starts").await.unwrap_or_default();
//!     fs::write("starts", starts + "x").await
//! }
//!
//! let outcome = Sim::new(Seed(1)).run(|world| async move {
//!     let node = world.node("node", count_starts);
//!     time::sleep(Duration::from_secs(1)).await;
//!     world.crash(node); // The file survives a crash of the process, but not every power loss.
//!     world.restart(node);
//!     time::sleep(Duration::from_secs(1)).await;
//!     world.disk(node, |disk| disk.content("starts")).unwrap()
//! });
//! assert_eq!(outcome.unwrap(), b"xx");
//! ```
//!
//! # Findings
//! A run ends at the first failure: a panic, a false [`always!`], a deadlock, an exceeded limit. The [`Outcome`]
//! contains it as a [`Finding`]. Different seeds give different schedules and faults; the same seed gives the same
//! run again.
//!
//! ```
//! use std::{cell::Cell, rc::Rc};
//! use stormglass_sim::{Seed, Sim, always, task};
//!
//! /// Not atomic: another task may run between reading and writing.
//! async fn increment(counter: Rc<Cell<u32>>) {
//!     let value = counter.get();
//!     task::yield_now().await;
//!     counter.set(value + 1);
//! }
//!
//! let fails = |seed: &u64| {
//!     let outcome = Sim::new(Seed(*seed)).run(|_| async {
//!         let counter = Rc::new(Cell::new(0));
//!         let tasks = [(); 2].map(|()| task::spawn(increment(counter.clone())));
//!         for task in tasks {
//!             task.await.unwrap();
//!         }
//!         always!(counter.get() == 2, "no increment is lost");
//!     });
//!     !outcome.holds()
//! };
//! let seed = (0..100).find(fails).expect("some schedule loses an increment");
//! assert!(fails(&seed), "a seed fails every time");
//! ```
//!
//! # Real systems
//! Outside of a world the same calls use tokio: real sockets, real files, the machine's clock. The choice is
//! made at run time, by whether the current thread runs a world. [`real::block_on`] runs the code of a node
//! in this way, and so does `#[tokio::main(flavor = "local")]`. Its tasks need not be `Send`, so the other
//! flavors of `tokio::main` cannot run them.
//!
//! ```
//! use stormglass_sim::{fs, real};
//!
//! let manifest = real::block_on(fs::read_to_string("Cargo.toml")).unwrap().unwrap();
//! assert!(manifest.contains("stormglass-sim"));
//! ```
//!
//! # Guarantees and limits
//! A run is a function of its seed, its [`Config`] and the program. Random decisions come from named streams of
//! the seed ([`chance`]), tasks run one at a time, and calls to libc for time, random bytes or threads are
//! answered by the world or refused ([`guard`]). The iteration order of std's `HashMap` is only deterministic on a
//! new thread: run the world in [`guard::on_fresh_thread`], as the harness `stormglass` does.
//!
//! The models of network and disk do not have every fault of real ones, and many seeds without a finding are no proof.
#![cfg_attr(
    not(has_kernel),
    allow(dead_code, unused_imports, reason = "much serves only processes and executables")
)]

// The API reference lists the methods of `World` in the order of their modules.
mod world;

mod config;
mod engine;
pub mod fs;
pub mod guard;
#[doc(hidden)]
pub mod inputs;
#[cfg(has_kernel)]
mod linux;
#[cfg(not(has_kernel))]
#[path = "unsupported/mod.rs"]
mod linux;
mod model;
#[doc(hidden)]
pub mod mutant;
pub mod net;
pub mod node;
mod node_id;
mod outcome;
pub mod process;
#[doc(hidden)]
pub mod race;
pub mod rand;
pub mod real;
mod seed;
mod select;
pub mod signal;
mod sim;
#[doc(hidden)]
pub mod text;
pub mod time;

pub use config::Config;
pub use engine::crash_point::CrashPoint;
pub use engine::waits::Waiting;
pub use model::random::{Decision, Overrides, Ratio};
pub use node_id::NodeId;
pub use outcome::{Finding, FindingKind, Outcome, Tally};
pub use schedule::strategy::Schedule;
pub use seed::{ParseSeedError, Seed};
pub use sim::Sim;
pub use world::{Damage, Factory, Held, IntoExit, World, notify_watchers};

/// Random decisions. All of them come from named streams of the [`Seed`], can be recorded, and can be overridden
/// one by one.
///
/// A stream's name states its owner and purpose, such as `"a>b/link"` or `"world/schedule"`. Streams are
/// independent: an additional decision in one does not change the others. So a replay file can say "decision 17 of
/// `a>b/link` is 0", and all other decisions stay the same.
pub mod chance {
    pub use crate::engine::stream::Stream;
    #[doc(hidden)]
    pub use crate::model::random::split_mix;
    pub use crate::model::random::{
        Decision, DecisionKind, DecisionListener, Overrides, Ratio, Redraw, StreamName,
    };
}

#[doc(hidden)]
pub mod activity {
    pub use crate::engine::activity::{Activity, Cost, Operations, Phase, count_operation};
    pub use crate::engine::caught::{CaughtPanic, is_programming_panic};
    pub use crate::engine::events::{
        Action, DiskOperation, Event, LineListener, LogLevel, Occurrence, each_event, include_native_nodes,
        next_event, next_event_down_to, on_line,
    };
    pub use crate::engine::native_statics::{PrivateStatics, watch_statics};
    pub use crate::engine::net::connections::{
        ConnectionEnd, FaultMark, Requests, Served, SocketOwner, ThreadHistory,
    };
    pub use crate::engine::observed::{Ending, FailedAttempt, Traffic};
    pub use crate::engine::repeated_lines::RepeatedLine;
    pub use crate::engine::rules::SimulatorRules;
    pub use crate::engine::wait_sites::WaitKind;
    pub use crate::engine::waits::Rest;
    pub use crate::model::disk::{FirstCopy, WriteLog};
}

/// Coverage of a run: the states and messages that followed each other. `Config::coverage` puts it into the outcome.
pub mod coverage {
    pub use crate::engine::coverage::passed;
}

#[doc(hidden)]
pub mod property {
    pub use crate::engine::property::{
        Stated, buggified, observe, register, stated, stormglass_failure, violated,
    };
}

/// Scheduling: the choice of the next event among those that can happen.
///
/// # Candidates
/// A candidate is a ready task, a message in flight, or a running timer. None happens before its time, but
/// each may happen late: networks are slow at times, processes wait for a CPU, and timers only
/// guarantee a minimum. So a [`Strategy`] chooses among all events that are due within the run's *lateness*
/// after the oldest candidate. Events that it does not choose are delayed, but never by more than that. So
/// every order is one that a slow network and busy machines could produce. Each choice is a decision of the
/// stream `world/schedule`: the position among the candidates, where the calm value 0 is the first. If that
/// stream is calm, every strategy equals [`Schedule::Fifo`].
///
/// [`Schedule::Fifo`] and [`Schedule::Random`] are not strategies. They only choose among ready tasks, and time
/// passes when there is none. [`World::default_schedule`] switches to them.
///
/// [`Strategy`]: schedule::Strategy
pub mod schedule {
    pub use crate::schedule::strategy::{
        Dice, Event, Kind, Lateness, ParseScheduleError, Schedule, Strategy,
    };

    pub mod search;
    pub(crate) mod strategy;
}

/// The trace of a run: what code under test can add to it. Events are written by the world itself.
pub mod trace {
    pub use crate::engine::trace::output::Output;
    pub use crate::engine::trace::{is_written, next_message, operation, state};
}

/// Tasks, with the interface of `tokio::task`.
pub mod task {
    pub use crate::engine::executor::{JoinError, JoinHandle, JoinSet, YieldNow, spawn, yield_now};
}

/// Channels and locks between the tasks of a node. These are tokio's own, which work with any executor.
pub mod sync {
    pub use tokio::sync::*;
}

/// Compiles and runs the example of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
