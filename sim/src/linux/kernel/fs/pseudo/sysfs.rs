//! Generates `/sys`, which describes a node's CPUs, memory and network interfaces. The node appears
//! to be in the root cgroup.

use super::procfs::cpu_list;
use super::{Computed, Pseudo};
use crate::linux::kernel::caller::Caller;

/// A path that ends with a slash is an empty directory.
const FIXED: [(&str, &str); 26] = [
    ("block/", ""),
    ("class/block/", ""),
    ("class/net/eth0/flags", "0x1003"),
    ("class/net/eth0/ifindex", "2"),
    ("class/net/eth0/mtu", "1500"),
    ("class/net/eth0/operstate", "up"),
    ("class/net/eth0/type", "1"),
    ("class/net/lo/flags", "0x9"),
    ("class/net/lo/ifindex", "1"),
    ("class/net/lo/mtu", "65536"),
    ("class/net/lo/operstate", "unknown"),
    ("class/net/lo/type", "772"),
    ("dev/block/", ""),
    ("devices/system/clocksource/clocksource0/available_clocksource", "tsc"),
    ("devices/system/clocksource/clocksource0/current_clocksource", "tsc"),
    ("devices/system/cpu/isolated", ""),
    ("devices/system/cpu/kernel_max", "63"),
    ("devices/system/cpu/offline", ""),
    ("devices/system/cpu/smt/active", "0"),
    ("fs/cgroup/cgroup.controllers", "cpuset cpu memory"),
    ("fs/cgroup/cpu.max", "max 100000"),
    ("fs/cgroup/memory.high", "max"),
    ("fs/cgroup/memory.max", "max"),
    ("kernel/mm/transparent_hugepage/defrag", "always defer defer+madvise madvise [never]"),
    ("kernel/mm/transparent_hugepage/enabled", "always madvise [never]"),
    ("kernel/mm/transparent_hugepage/hpage_pmd_size", "2097152"),
];

const COMPUTED: [Computed; 5] = [
    ("devices/system/cpu/online", all_processors),
    ("devices/system/cpu/possible", all_processors),
    ("devices/system/cpu/present", all_processors),
    ("fs/cgroup/cpuset.cpus.effective", all_processors),
    ("fs/cgroup/memory.current", |caller| format!("{}\n", caller.kernel.memory_used())),
];

fn all_processors(caller: &Caller<'_>) -> String {
    cpu_list(u64::MAX >> (64 - caller.processors())) + "\n"
}

/// Formats a CPU bit mask as comma-separated 32-bit hexadecimal words, such as `f,ffffffff`.
pub(super) fn cpu_mask(set: u64) -> String {
    if set >> 32 == 0 { format!("{set:x}") } else { format!("{:x},{:08x}", set >> 32, set as u32) }
}

impl Caller<'_> {
    pub(super) fn in_sysfs(&self, path: &[&str]) -> Option<Pseudo> {
        let mut processors = (0..self.processors()).map(|index| format!("cpu{index}"));
        let found = Pseudo::in_tree(path, &FIXED, &COMPUTED);
        match path {
            ["devices", "system", "cpu"] => Some(found?.with(processors)),
            ["devices", "system", "cpu", name, rest @ ..] if found.is_none() => {
                let index = processors.position(|processor| processor == *name)?;
                let all = u64::MAX >> (64 - self.processors());
                let files = [
                    ("online", "1"),
                    ("topology/core_id", &index.to_string()),
                    ("topology/core_siblings", &cpu_mask(all)),
                    ("topology/core_siblings_list", &cpu_list(all)),
                    ("topology/physical_package_id", "0"),
                    ("topology/thread_siblings", &cpu_mask(1 << index)),
                    ("topology/thread_siblings_list", &index.to_string()),
                ];
                Pseudo::in_tree(rest, &files, &[])
            }
            _ => found,
        }
    }
}
