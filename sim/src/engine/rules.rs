//! The switches that change how the simulator behaves for a whole run.

/// Deviations from the simulator's usual behaviour. They are set before a run begins, most of them to
/// replay a finding that an earlier version has saved.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimulatorRules {
    /// Whether all disks use the POSIX model, whatever the test has chosen.
    pub defaults_to_posix: bool,
    /// Whether connecting to a node without power times out, instead of finding it unreachable.
    pub lacks_arp_timeouts: bool,
    /// Whether the buffers of a TCP connection never grow.
    pub has_fixed_tcp_buffers: bool,
    /// Whether setting the wall clock leaves the deadlines that are based on it as they are.
    pub deadlines_ignore_clock_steps: bool,
    /// Whether requests to drop pages from the page cache have no effect.
    pub never_evicts_pages: bool,
    /// Whether no wait ends spuriously.
    pub lacks_spurious_wakeups: bool,
    /// Whether a busy executable is throttled without an allowance for useful work.
    pub lacks_work_allowance: bool,
    /// Whether the rules for the thread stalls of long-running servers are off.
    pub stalls_servers_like_tests: bool,
    /// Whether `smaps` in procfs describes a forked process like any other.
    pub smaps_ignores_forks: bool,
    /// Whether threads do not stall at lock functions.
    pub lacks_stalls_at_locks: bool,
    /// Whether the breakpoints of servers are never thinned.
    pub keeps_dense_breakpoints: bool,
    /// Whether only leaf 4 of `cpuid` describes the caches.
    pub lacks_cache_descriptors: bool,
    /// Whether all programs get the ext4 model, whatever the test has chosen.
    pub forces_ext4: bool,
    /// Whether what the thread of the world prints always reaches the world. A test runner may capture it in
    /// one run and not in the next, so otherwise it triggers nothing.
    pub gets_output_of_own_thread: bool,
    /// Whether the world has a thread of its own, on which no user code runs. The simulator may then change the
    /// thread's settings on the host to save time, which does not affect the run.
    pub owns_thread: bool,
}

impl SimulatorRules {
    /// The rules without any deviation.
    pub const USUAL: SimulatorRules = SimulatorRules {
        defaults_to_posix: false,
        lacks_arp_timeouts: false,
        has_fixed_tcp_buffers: false,
        deadlines_ignore_clock_steps: false,
        never_evicts_pages: false,
        lacks_spurious_wakeups: false,
        lacks_work_allowance: false,
        stalls_servers_like_tests: false,
        smaps_ignores_forks: false,
        lacks_stalls_at_locks: false,
        keeps_dense_breakpoints: false,
        lacks_cache_descriptors: false,
        forces_ext4: false,
        gets_output_of_own_thread: false,
        owns_thread: false,
    };
}
