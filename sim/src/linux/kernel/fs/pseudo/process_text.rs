//! The texts in `/proc/PID`, in the formats of proc(5).

use std::fmt::Write;

use super::process::Task;
use super::procfs::{cpu_list, kilobytes, ticks};
use super::sysfs::cpu_mask;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::clock::Clock;
use crate::linux::kernel::io::IoCounts;
use crate::linux::syscall::page_size;

type Content = fn(&Caller<'_>, &Task) -> String;

pub(super) const FILES: &[(&str, Content)] = &[
    ("cgroup", |_, _| "0::/\n".to_owned()),
    ("children", |caller, task| {
        let all = caller.processes();
        let children = all.iter().filter(|process| process.family.parent.get() == task.thread.tid);
        children.flat_map(|child| [child.pid.to_string(), " ".to_owned()]).collect()
    }),
    ("gid_map", id_map),
    ("io", |_, task| {
        let IoCounts { read, written, reads, writes, stored } = task.process.io.get();
        let transfers = format!("rchar: {read}\nwchar: {written}\nsyscr: {reads}\nsyscw: {writes}");
        format!("{transfers}\nread_bytes: 0\nwrite_bytes: {stored}\ncancelled_write_bytes: 0\n")
    }),
    ("limits", limits),
    ("mountinfo", |caller, _| caller.kernel.files.mount_table(true)),
    ("mounts", |caller, _| caller.kernel.files.mount_table(false)),
    ("smaps_rollup", |_, task| {
        let resident = task.process.memory_use().resident;
        let sizes =
            kilobytes(&[("Rss", resident), ("Pss", resident), ("Private_Dirty", resident), ("Swap", 0)]);
        format!("00010000-7ffffffff000 ---p 00000000 00:00 0 [rollup]\n{sizes}")
    }),
    ("stat", stat),
    ("statm", |_, task| {
        let memory = task.process.memory_use();
        format!("{0} {1} 0 0 0 {0} 0\n", memory.reserved / page_size(), memory.resident / page_size())
    }),
    ("status", status),
    ("uid_map", id_map),
];

/// The resources in the order of their numbers, with their units.
const RESOURCES: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

fn id_map(_: &Caller<'_>, _: &Task) -> String {
    format!("{0:10} {0:10} {1}\n", 0, u32::MAX)
}

fn limits(_: &Caller<'_>, task: &Task) -> String {
    let mut text = format!("{:26}{:21}{:21}{:10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
    for (resource, (name, unit)) in RESOURCES.into_iter().enumerate() {
        let shown = |limit: u64| if limit == u64::MAX { "unlimited".to_owned() } else { limit.to_string() };
        let [soft, hard] = task.process.limits.get(resource).map(shown);
        _ = writeln!(text, "Max {name:22}{soft:21}{hard:21}{unit:10}");
    }
    text
}

pub(super) fn name(task: &Task) -> String {
    String::from_utf8_lossy(&task.thread.name.get()).trim_end_matches('\0').to_owned()
}

impl Task {
    fn id(&self) -> libc::pid_t {
        if self.is_whole_process { self.process.pid } else { self.thread.tid }
    }

    fn parent(&self) -> libc::pid_t {
        self.process.family.parent.get()
    }

    fn state(&self, caller: &Caller<'_>) -> char {
        match self.thread.tid {
            tid if tid == caller.thread.tid => 'R',
            _ if self.process.is_stand_in() => 'S',
            _ => self.process.state(),
        }
    }
}

fn stat(caller: &Caller<'_>, task: &Task) -> String {
    let Task { process, thread, .. } = task;
    let used = match task.is_whole_process {
        _ if process.is_linked() => Clock::Monotonic.now(),
        true => process.family.used.get(),
        false => thread.used.get(),
    };
    let terminal = caller.kernel.files.terminals.controlling(process);
    let memory = process.memory_use();
    // By their numbers in proc(5). The others are 0.
    let known: [(usize, i128); 15] = [
        (4, task.parent().into()),
        (5, process.family.group.get().into()),
        (6, process.family.session.get().into()),
        (7, terminal.as_ref().map_or(0, |terminal| terminal.device()).into()),
        (8, terminal.map_or(-1, |terminal| terminal.foreground.get()).into()),
        (14, ticks(used).into()),
        (16, ticks(process.family.used_by_children.get()).into()),
        (18, (20 + thread.niceness.get()).into()),
        (19, thread.niceness.get().into()),
        (20, task.threads().len() as i128),
        (22, if process.is_stand_in() { 0 } else { ticks(process.started).into() }),
        (23, memory.reserved.into()),
        (24, (memory.resident / page_size()).into()),
        (25, u64::MAX.into()),
        (38, libc::SIGCHLD.into()),
    ];
    let mut text = format!("{} ({}) {}", task.id(), name(task), task.state(caller));
    for field in 4..=52 {
        _ = write!(
            text,
            " {}",
            known.iter().find(|(number, _)| *number == field).map_or(0, |(_, value)| *value)
        );
    }
    text + "\n"
}

fn status(caller: &Caller<'_>, task: &Task) -> String {
    let Task { process, thread, .. } = task;
    let (identity, memory) = (process.identity.get(), process.memory_use());
    let ids = |[real, effective, saved]: [u32; 3], files| format!("{real}\t{effective}\t{saved}\t{files}");
    let size = |bytes: u64| format!("{:8} kB", bytes >> 10);
    let set = |bits: u64| format!("{bits:016x}");
    let state = match task.state(caller) {
        'R' => "R (running)",
        'T' => "T (stopped)",
        'Z' => "Z (zombie)",
        _ => "S (sleeping)",
    };
    let lines = [
        ("Name", name(task)),
        ("Umask", format!("{:04o}", process.fs.umask.get())),
        ("State", state.to_owned()),
        ("Tgid", process.pid.to_string()),
        ("Pid", task.id().to_string()),
        ("PPid", task.parent().to_string()),
        ("TracerPid", "0".to_owned()),
        ("Uid", ids(identity.users(), process.fsuid())),
        ("Gid", ids(identity.groups(), process.fsgid())),
        (
            "FDSize",
            (process.open_fds().last().unwrap_or(&0).cast_unsigned() + 1)
                .next_power_of_two()
                .max(64)
                .to_string(),
        ),
        ("Groups", process.groups().iter().map(u32::to_string).collect::<Vec<_>>().join(" ") + " "),
        ("NSpid", task.id().to_string()),
        ("VmPeak", size(memory.reserved)),
        ("VmSize", size(memory.reserved)),
        ("VmHWM", size(memory.resident)),
        ("VmRSS", size(memory.resident)),
        ("RssAnon", size(memory.resident)),
        ("VmData", size(memory.reserved)),
        ("VmSwap", size(0)),
        ("Threads", task.threads().len().to_string()),
        ("SigPnd", set(process.signals.sent_to(Some(thread.tid)))),
        ("ShdPnd", set(process.signals.sent_to(None))),
        ("SigBlk", set(thread.signals.mask.get())),
        ("SigIgn", set(process.signals.ignored())),
        ("SigCgt", set(process.signals.caught())),
        ("CapInh", set(identity.capabilities.inheritable)),
        ("CapPrm", set(identity.capabilities.permitted)),
        ("CapEff", set(identity.capabilities.effective)),
        ("CapBnd", set(identity.capabilities.bounding)),
        ("CapAmb", set(identity.capabilities.ambient)),
        ("Cpus_allowed", cpu_mask(caller.affinity(thread))),
        ("Cpus_allowed_list", cpu_list(caller.affinity(thread))),
        ("Mems_allowed", "00000001".to_owned()),
        ("Mems_allowed_list", "0".to_owned()),
        ("voluntary_ctxt_switches", thread.waits.get().to_string()),
        ("nonvoluntary_ctxt_switches", "0".to_owned()),
    ];
    lines.iter().flat_map(|(name, value)| [name, ":\t", value, "\n"]).collect()
}

/// Generates `/proc/PID/smaps` by adding sizes to the lines of `maps`. The first writable pages are
/// reported as resident, because real residency depends on the host.
///
/// A fork shares one written page of each private mapping with its parent. Redis on arm64 does not start without that.
pub(super) fn smaps(task: &Task, maps: &[u8]) -> String {
    let mut left = task.process.memory_use().resident;
    let is_fork = !task.process.family.has_executed.get();
    let with_sizes = |line: &str| {
        let mut fields = line.split(['-', ' ']);
        let mut address = || u64::from_str_radix(fields.next()?, 16).ok();
        let size = address()?.abs_diff(address()?);
        let shared = if is_fork && line.split(' ').nth(1) == Some("rw-p") { page_size() } else { 0 };
        let resident = if fields.next()?.starts_with("rw") { size.min(left).max(shared) } else { 0 };
        left = left.saturating_sub(resident);
        let sizes = [
            kilobytes(&[("Size", size), ("KernelPageSize", page_size()), ("MMUPageSize", page_size())]),
            kilobytes(&["Rss", "Pss"].map(|name| (name, resident))),
            kilobytes(&[("Shared_Clean", 0), ("Shared_Dirty", shared), ("Private_Clean", 0)]),
            kilobytes(&[("Private_Dirty", resident - shared)]),
            kilobytes(&["Referenced", "Anonymous"].map(|name| (name, resident))),
            kilobytes(&["AnonHugePages", "Swap", "Locked"].map(|name| (name, 0))),
        ];
        Some(format!("{line}\n{}", sizes.concat()))
    };
    String::from_utf8_lossy(maps).lines().filter_map(with_sizes).collect()
}
