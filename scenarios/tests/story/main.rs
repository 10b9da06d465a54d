//! Tests of `#[stormglass::story]`. Those that fail on purpose are in [`failing`], and run in another start of this program.
#![forbid(unsafe_code)]
#![cfg(all(target_os = "linux", not(target_feature = "crt-static")))]

mod batches;
mod budgets;
mod cancellation;
mod cluster_actions;
mod cluster_inputs;
mod cluster_load;
mod cluster_sabotage;
mod cluster_workloads;
mod clusters;
mod commands;
mod conditions;
mod deadlocks;
mod endings;
mod failing;
mod failures;
mod fixes;
mod forks;
mod from_tokio;
mod last_read;
mod load_errors;
mod memory;
mod native_store;
mod one_process;
mod panic_hooks;
mod parallel;
mod passing;
mod planner;
mod points;
mod published;
mod races;
mod reconnection;
mod recovery;
mod reports;
mod sabotage;
mod secrets;
mod seeds;
mod sharing;
mod stalls;
mod statics;
mod store;
mod threads;
mod triggers;
mod waiting;

use std::path::Path;
use std::process::Command;

/// The result of another start of this program.
struct Ran {
    code: Option<i32>,
    stdout: String,
    /// Both streams.
    text: String,
}

/// Runs this test executable in `folder`. As in a shell, leading `words` of the form `NAME=value`
/// set environment variables, and the rest are arguments.
fn run(folder: &Path, words: &[&str]) -> Ran {
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(&words[variables.len()..])
        .env_remove("STORMGLASS_SEED")
        .env_remove("STORMGLASS_SEEDS")
        .env_remove("STORMGLASS_TIME")
        .env("RUST_BACKTRACE", "0")
        .envs(variables);
    let output = command.current_dir(folder).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let text = format!("{stdout}{}", String::from_utf8_lossy(&output.stderr));
    Ran { code: output.status.code(), stdout, text }
}

impl Ran {
    #[track_caller]
    fn has(self, code: i32, parts: &[&str]) -> Ran {
        assert_eq!(self.code, Some(code), "{}", self.text);
        for part in parts {
            assert!(self.text.contains(part), "no `{part}` in:\n{}", self.text);
        }
        self
    }

    /// Returns what follows a label on its line.
    #[track_caller]
    fn after(&self, label: &str) -> &str {
        let Some((_, rest)) = self.text.split_once(label) else { panic!("no `{label}` in:\n{}", self.text) };
        rest.lines().next().unwrap_or_default().trim()
    }
}
