//! Finds out whether a script has dealt with a process that failed in a pipeline.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sim::process::{ChildEnd, Plumbing};

use super::text::is_listed;

/// The pipelines of one start of a program. Their stages end in any order.
#[derive(Default)]
pub(super) struct Pipelines {
    /// Maps the input pipe of each middle stage to its output pipe.
    next: BTreeMap<u64, u64>,
    /// The pipes whose content decides the exit code of their pipeline, as in `./probe | grep -q ok`. Such a pipe leads
    /// to a last stage that tests its input, or that has failed.
    examined: BTreeSet<u64>,
    /// The failed processes that no script has dealt with so far.
    failed: Vec<FailedWriter>,
}

struct FailedWriter {
    pid: i32,
    /// The latest pid that existed when this process ended. Only a process with a higher pid can be a retry of it.
    last_pid: i32,
    command_line: Option<Vec<u8>>,
    output: u64,
}

impl Pipelines {
    /// Notes the end of a process. Returns the pids of the earlier failures that are now dealt with.
    pub(super) fn note_end(&mut self, child: &ChildEnd) -> Vec<i32> {
        let Plumbing { input, output, is_stage } = child.plumbing;
        match (input, output.filter(|_| is_stage)) {
            (Some(input), Some(output)) => _ = self.next.insert(input, output),
            (Some(input), None) if !child.exit.is_success() || examines_input(child) => {
                self.examined.insert(input);
            }
            _ => {}
        }
        let is_retried = |earlier: &FailedWriter| {
            child.exit.is_success()
                && child.pid > earlier.last_pid
                && child.command_line.is_some()
                && child.command_line == earlier.command_line
        };
        let (handled, failed): (Vec<_>, _) = std::mem::take(&mut self.failed)
            .into_iter()
            .partition(|earlier| is_retried(earlier) || self.is_examined(Some(earlier.output)));
        self.failed = failed;
        if let Some(output) = output.filter(|_| !child.exit.is_success()) {
            let (pid, last_pid, command_line) = (child.pid, child.last_pid, child.command_line.clone());
            self.failed.push(FailedWriter { pid, last_pid, command_line, output });
        }
        handled.iter().map(|earlier| earlier.pid).collect()
    }

    /// Returns whether the exit code of a pipeline tells its script about what went into this pipe.
    pub(super) fn is_examined(&self, pipe: Option<u64>) -> bool {
        // Named pipes can form a circle.
        std::iter::successors(pipe, |pipe| self.next.get(pipe).copied())
            .take(self.next.len() + 1)
            .any(|pipe| self.examined.contains(&pipe))
    }
}

/// Returns whether the exit code of a program depends on the content of its input, as that of `grep` or `cmp` does.
fn examines_input(child: &ChildEnd) -> bool {
    let line = String::from_utf8_lossy(child.command_line.as_deref().unwrap_or_default());
    let has_option = |short: char, long: &str| {
        let is_short = |word: &str| word.starts_with('-') && !word.starts_with("--") && word.contains(short);
        line.split('\0').any(|word| word == long || is_short(word))
    };
    // Use the first argument as the name, because that also works for the applets of BusyBox.
    match line.split('\0').next().and_then(|path| path.rsplit('/').next()).unwrap_or_default() {
        // `grep -v` only removes noise.
        "grep" | "egrep" | "fgrep" | "rg" => !has_option('v', "--invert-match") || has_option('q', "--quiet"),
        "jq" | "yq" => has_option('e', "--exit-status"),
        name => is_listed(name, "cmp diff"),
    }
}
