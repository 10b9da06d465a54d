//! The front ends of Stormglass, which are built on its harness: story files, and commands such as
//! `exec`, `maelstrom` and `cargo`. Users should depend on the `stormglass` crate instead.

mod assertions;
mod base;
mod bundle;
mod cargo;
mod certificates;
mod command;
mod confirm;
#[cfg_attr(not(feature = "containers"), path = "containers/absent.rs")]
mod containers;
#[cfg_attr(not(target_os = "linux"), path = "debug/unsupported.rs")]
mod debug;
mod exec;
mod generate;
mod init;
mod inspect;
mod maelstrom;
mod output;
mod stack;
mod story_file;
mod variables;
mod workload_list;
mod workloads;

#[doc(hidden)]
pub use command::parse_frequent;
pub use command::{cli, command_line, execute, test_command};
#[doc(hidden)]
pub use workload_list::{GeneratedWorkload, generated_workloads};
