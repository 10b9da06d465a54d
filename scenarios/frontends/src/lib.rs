//! The front ends of Stormglass, above its harness:  story files, `exec` for one program,
//! `maelstrom` and `cargo`. Users depend on the crate `stormglass`.

mod assertions;
mod base;
mod bundle;
mod cargo;
mod command;
mod confirm;
#[cfg_attr(not(feature = "containers"), path = "containers/absent.rs")]
mod containers;
mod exec;
mod generate;
mod generator;
mod init;
mod inspect;
mod maelstrom;
mod output;
mod stack;
mod story_file;
mod workload_list;
mod workloads;

pub use command::{cli, command_line, execute, test_command};
#[doc(hidden)]
pub use workload_list::{GeneratedWorkload, generated_workloads};
