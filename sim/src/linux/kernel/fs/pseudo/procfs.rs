//! The files of `/proc` that describe the whole node.

use std::fmt::Write;
use std::time::Duration;

use super::{Computed, Pseudo};
use crate::engine::with_world;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::clock::Clock;
use crate::linux::kernel::identity::random_bytes;
use crate::linux::syscall::RELEASE;
use crate::model::random::mix;

const FIXED: &[(&str, &str)] = &[
    ("cmdline", "root=/dev/root"),
    ("filesystems", "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tdevpts\n\text4"),
    ("partitions", "major minor  #blocks  name\n"),
    ("swaps", "Filename\tType\tSize\tUsed\tPriority"),
    ("tty/drivers", "pty_slave /dev/pts 136 0-1048575 pty:slave"),
    ("vmstat", "pswpin 0\npswpout 0"),
    ("sys/fs/aio-max-nr", "1048576"),
    ("sys/fs/file-max", "1048576"),
    ("sys/fs/inotify/max_queued_events", "16384"),
    ("sys/fs/inotify/max_user_instances", "1048576"),
    ("sys/fs/inotify/max_user_watches", "1048576"),
    ("sys/fs/nr_open", "1048576"),
    ("sys/fs/pipe-max-size", "1048576"),
    ("sys/fs/protected_hardlinks", "0"),
    ("sys/fs/protected_symlinks", "0"),
    ("sys/kernel/cap_last_cap", "40"),
    ("sys/kernel/core_pattern", "core"),
    ("sys/kernel/domainname", "(none)"),
    ("sys/kernel/ngroups_max", "65536"),
    ("sys/kernel/osrelease", RELEASE),
    ("sys/kernel/ostype", "Linux"),
    ("sys/kernel/overflowgid", "65534"),
    ("sys/kernel/overflowuid", "65534"),
    ("sys/kernel/pid_max", "4194304"),
    ("sys/kernel/random/entropy_avail", "256"),
    ("sys/kernel/random/poolsize", "256"),
    ("sys/kernel/randomize_va_space", "0"),
    ("sys/kernel/threads-max", "131072"),
    ("sys/kernel/version", "#1 SMP"),
    ("sys/net/core/rmem_default", "212992"),
    ("sys/net/core/rmem_max", "212992"),
    ("sys/net/core/somaxconn", "4096"),
    ("sys/net/core/wmem_default", "212992"),
    ("sys/net/core/wmem_max", "212992"),
    ("sys/net/ipv4/ip_forward", "0"),
    ("sys/net/ipv4/ip_local_port_range", "49152\t65535"),
    ("sys/net/ipv4/tcp_fastopen", "0"),
    ("sys/net/ipv4/tcp_keepalive_intvl", "75"),
    ("sys/net/ipv4/tcp_keepalive_probes", "9"),
    ("sys/net/ipv4/tcp_keepalive_time", "7200"),
    ("sys/net/ipv4/tcp_max_syn_backlog", "4096"),
    ("sys/net/ipv6/bindv6only", "0"),
    ("sys/vm/max_map_count", "262144"),
    ("sys/vm/mmap_min_addr", "65536"),
    ("sys/vm/nr_hugepages", "0"),
    ("sys/vm/overcommit_memory", "1"),
    ("sys/vm/swappiness", "0"),
];

const COMPUTED: &[Computed] = &[
    ("cpuinfo", cpuinfo),
    ("diskstats", |_| String::new()),
    ("loadavg", |caller| {
        let all = caller.processes();
        let threads: usize = all.iter().map(|process| process.threads.borrow().len()).sum();
        format!("0.00 0.00 0.00 1/{threads} {}\n", all.last().map_or(0, |process| process.pid))
    }),
    ("meminfo", meminfo),
    ("stat", stat),
    ("uptime", |caller| {
        let [up, idle] =
            [ticks(Clock::Monotonic.now()), processor_ticks(caller).idle * u64::from(caller.processors())];
        format!("{}.{:02} {}.{:02}\n", up / 100, up % 100, idle / 100, idle % 100)
    }),
    ("version", |_| format!("Linux version {RELEASE} #1 SMP\n")),
    ("sys/fs/aio-nr", |caller| format!("{}\n", caller.kernel.files.aio.reserved())),
    ("sys/fs/file-nr", |caller| {
        let open: usize = caller.processes().iter().map(|process| process.descriptors.borrow().len()).sum();
        format!("{open}\t0\t1048576\n")
    }),
    ("sys/kernel/hostname", |caller| caller.host_name() + "\n"),
    ("sys/kernel/random/boot_id", |caller| {
        let key = with_world(|world| {
            let node = &world.nodes[caller.process.node.index()];
            node.key ^ mix(node.starts)
        });
        uuid(&[mix(key), mix(!key)].map(u64::to_le_bytes).concat())
    }),
    ("sys/kernel/random/uuid", |_| uuid(&random_bytes(16))),
];

/// Converts a time to the unit of procfs.
pub(super) fn ticks(time: Duration) -> u64 {
    time.as_millis() as u64 / 10
}

/// Formats a CPU bit mask as a list of ranges, such as `0-3,6`.
pub(super) fn cpu_list(set: u64) -> String {
    let members: Vec<u32> = (0..64).filter(|index| set >> index & 1 != 0).collect();
    let range = |run: &[u32]| {
        if let [first, .., last] = run { format!("{first}-{last}") } else { run[0].to_string() }
    };
    members.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(",")
}

/// Returns lines such as `MemFree: 16 kB`, given bytes.
pub(super) fn kilobytes(sizes: &[(&str, u64)]) -> String {
    sizes.iter().fold(String::new(), |text, (name, bytes)| {
        text + &format!("{:16}{:8} kB\n", format!("{name}:"), bytes >> 10)
    })
}

fn cpuinfo(caller: &Caller<'_>) -> String {
    let model = caller.kernel.programs.processor.get().map_or("model name\t: simulated\n", String::as_str);
    let (count, mut text) = (caller.processors(), String::new());
    for index in 0..count {
        _ = write!(text, "processor\t: {index}\n{model}cpu MHz\t\t: 1000.000\nphysical id\t: 0\n");
        _ = write!(text, "siblings\t: {count}\ncore id\t\t: {index}\ncpu cores\t: {count}\n\n");
    }
    text
}

fn meminfo(caller: &Caller<'_>) -> String {
    let (total, used) = (caller.kernel.memory_total(), caller.kernel.memory_used());
    let free = total.saturating_sub(used);
    let empty = [
        "Buffers",
        "Cached",
        "SwapCached",
        "Inactive",
        "SwapTotal",
        "SwapFree",
        "Dirty",
        "Shmem",
        "Slab",
        "SReclaimable",
    ];
    kilobytes(&[("MemTotal", total), ("MemFree", free), ("MemAvailable", free)])
        + &kilobytes(&empty.map(|name| (name, 0)))
        + &kilobytes(&[("Active", used), ("AnonPages", used), ("CommitLimit", total), ("Committed_AS", used)])
}

/// The busy and idle time of one CPU, in clock ticks. All CPUs report the same values.
struct ProcessorTicks {
    busy: u64,
    idle: u64,
}

fn processor_ticks(caller: &Caller<'_>) -> ProcessorTicks {
    let all = caller.processes();
    let used: Duration = all.iter().map(|it| it.family.used.get() + it.family.used_by_children.get()).sum();
    let busy = used / caller.processors();
    ProcessorTicks { busy: ticks(busy), idle: ticks(Clock::Monotonic.now().saturating_sub(busy)) }
}

fn stat(caller: &Caller<'_>) -> String {
    let ProcessorTicks { busy, idle } = processor_ticks(caller);
    let line =
        |name: &str, count: u64| format!("cpu{name} {} 0 0 {} 0 0 0 0 0 0\n", busy * count, idle * count);
    let mut text = line(" ", caller.processors().into());
    text.extend((0..caller.processors()).map(|index| line(&index.to_string(), 1)));
    let boot = Clock::Wall.now().saturating_sub(Clock::Monotonic.now()).as_secs();
    let processes = caller.processes().len();
    format!(
        "{text}intr 0\nctxt 0\nbtime {boot}\nprocesses {processes}\nprocs_running 1\nprocs_blocked 0\nsoftirq{}\n",
        " 0".repeat(11)
    )
}

fn uuid(bytes: &[u8]) -> String {
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!(
        "{}-{}-4{}-8{}-{}\n",
        &digits[..8],
        &digits[8..12],
        &digits[13..16],
        &digits[17..20],
        &digits[20..]
    )
}

impl Caller<'_> {
    pub(super) fn in_procfs(&self, path: &[&str]) -> Option<Pseudo> {
        let pid = self.process.pid;
        Some(match *path {
            [] => Pseudo::in_tree(path, FIXED, COMPUTED)?
                .with(["1", "mounts", "net", "self", "thread-self"])
                .with(self.processes().iter().map(|process| process.pid)),
            ["self"] => Pseudo::Link(pid.to_string()),
            ["thread-self"] => Pseudo::Link(format!("{pid}/task/{}", self.thread.tid)),
            [name @ ("mounts" | "net")] => Pseudo::Link(format!("self/{name}")),
            _ => Pseudo::in_tree(path, FIXED, COMPUTED)?,
        })
    }
}
