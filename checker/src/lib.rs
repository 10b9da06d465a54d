//! Checks recorded histories of distributed systems: is a history linearizable, and if not, why not?
//!
//! ```
//! use stormglass_checker::models::register::{Input, Output, Register};
//! use stormglass_checker::{Budget, Operation, Verdict, check};
//!
//! let history = [
//!     Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
//!     Operation::completed(1, Input::read("x"), 20, Output::Value(None), 30), // The write is lost.
//! ];
//! let Verdict::NotLinearizable(why) = check(&Register, &history, Budget::default()) else { panic!() };
//! assert_eq!(why.operations, [0, 1]);
//! ```
//!
//! # Histories
//! Clients of a shared object call operations and wait for replies. The history holds the client, the times
//! and the reply of each operation.
//!
//! ```text
//! c0 |- write x = 1 -|
//! c1        |- write x = 2 -|
//! c2                          |- read x = 1 -|      possible: 2, then 1, then the read
//! c2                                            |- read x = 2 -|      now no order explains all four
//! ```
//!
//! A history is *linearizable* (Herlihy & Wing 1990) if all operations can be put into one sequence that the
//! sequential object allows, in which no operation stands before one that returned before it was called.
//!
//! [`check`] takes a [`Model`], a history and a [`Budget`], and returns one of three answers as a
//! [`Verdict`]: linearizable, with an order that shows it; not linearizable, with the smallest part that is
//! still wrong; or undecided, because the budget ran out. Undecided is not a pass. A pass says that this
//! history can be explained, not that the system is correct.
//!
//! Where to read on: [`Operation`] for time and unknown outcomes, [`Model`] for writing one, [`models`] for
//! the existing ones, [`mod@format`] for files, the source of
//! `wing_gong` for the search, [`online`] for a history that still grows, [`transactions`] for isolation
//! levels, [`workloads`] for the checks of Maelstrom and Jepsen.

mod bars;
mod callers;
mod check;
mod client_names;
mod client_order;
mod combine;
pub mod consistency;
#[doc(hidden)]
pub mod decide;
#[doc(hidden)]
pub mod difference;
mod direct;
mod explain;
#[doc(hidden)]
pub mod export;
mod fault;
pub mod format;
mod grouped;
mod history;
mod interner;
mod lost;
mod model;
pub mod models;
mod object;
pub mod online;
mod partitions;
mod path;
mod progress;
mod refine;
mod role;
mod round_robin;
mod shrink;
mod sort;
mod split_mix;
pub mod transactions;
mod verdict;
mod wing_gong;
pub mod workloads;

pub use check::{Checker, check, check_detailed, check_parallel, holds};
#[doc(hidden)]
pub use check::{check_announcing, check_by, decide, decide_directly, holds_by};
pub use client_names::ClientNames;
pub use client_order::check_client_order;
pub use explain::{Clock, Explainer, draw, explain};
#[doc(hidden)]
pub use fault::Fault;
pub use history::{Called, History, Operation, Returned};
#[doc(hidden)]
pub use lost::{describe_lost_writes, lost_writes};
#[doc(hidden)]
pub use model::LineFormat;
pub use model::{Model, Next, Phrase, Seen};
pub use path::Path;
#[doc(hidden)]
pub use path::Paths;
#[doc(hidden)]
pub use progress::Progress;
pub use refine::{Refined, refine};
pub use role::{Answer, Role};
#[doc(hidden)]
pub use sort::{CollectByInsert, Sort};
#[doc(hidden)]
pub use split_mix::split_mix;
pub use verdict::{Budget, CheckResult, Counterexample, Verdict, Why};
