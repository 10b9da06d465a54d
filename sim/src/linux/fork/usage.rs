//! Reads from the host's `/proc` whether real threads want to run, and how long they have run.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::guard::{HostState, HostUsage};
use crate::linux::host_proc;

/// The unit of the times in `/proc`, which is the same on all supported architectures.
const TICK: Duration = Duration::from_millis(10);

/// Returns the usage of a process and its descendants, or `None` if `/proc` does not show it.
pub fn host_usage(pid: u32) -> Option<HostUsage> {
    of_tree(&host_proc::folder_of(pid.cast_signed()).ok()?)
}

fn of_tree(process: &Path) -> Option<HostUsage> {
    let mut total = HostUsage { state: HostState::Asleep, cpu: read(process)?.cpu };
    for thread in threads(process) {
        total.state = total.state.max(state_of_thread(&thread));
        let children = fs::read_to_string(thread.join("children")).unwrap_or_default();
        for child in children.split_whitespace().filter_map(|pid| of_tree(&Path::new("/proc").join(pid))) {
            total.state = total.state.max(child.state);
            total.cpu += child.cpu;
        }
    }
    Some(total)
}

/// Returns whether no thread of the process or thread with this folder wants to run.
pub(super) fn is_asleep(folder: &Path) -> bool {
    threads(folder).chain([folder.to_owned()]).all(|thread| state_of_thread(&thread) == HostState::Asleep)
}

/// Returns whether no thread of this process wants to run, apart from the calling one.
pub(crate) fn are_other_threads_asleep() -> bool {
    let Ok(own) = host_proc::folder_of_this_thread() else { return true };
    threads(Path::new("/proc/self"))
        .all(|thread| thread.file_name() == own.file_name() || state_of_thread(&thread) == HostState::Asleep)
}

/// Returns the folders of a process's threads. The folder of a thread has none.
fn threads(process: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(process.join("task")).into_iter().flatten().flatten().map(|thread| thread.path())
}

fn state_of_thread(folder: &Path) -> HostState {
    read(folder).unwrap_or_default().state
}

fn read(folder: &Path) -> Option<HostUsage> {
    parse(&String::from_utf8_lossy(&fs::read(folder.join("stat")).ok()?))
}

fn parse(stat: &str) -> Option<HostUsage> {
    // The name before the state may contain parentheses and spaces.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let state = match fields.next()? {
        "R" | "D" => HostState::Runnable,
        "T" => HostState::Stopped,
        "t" => HostState::Traced,
        _ => HostState::Asleep,
    };
    // These are `utime`, `stime`, `cutime` and `cstime`.
    let ticks: u32 = fields.skip(10).take(4).filter_map(|ticks| ticks.parse::<u32>().ok()).sum();
    Some(HostUsage { state, cpu: TICK * ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_and_four_times_follow_the_name() {
        let usage = parse("7 (a) S (b) T 1 7 7 0 -1 4194304 90 0 0 0 1 2 30 400 20 0 1 0 5000").unwrap();
        assert_eq!((usage.state, usage.cpu), (HostState::Stopped, Duration::from_millis(4330)));
    }
}
