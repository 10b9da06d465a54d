//! The table of versions: what each format of findings and each edition of tests switches on.
//!
//! An old finding must replay as it ran, and an old test must keep passing. Code whose behaviour has changed asks
//! for a named switch, and only this file compares the numbers.

use stormglass_sim::activity::SimulatorRules;

/// The format of the findings that this version writes.
pub(crate) const FINDING_FORMAT: u32 = 9;

/// The first format in which the seeds that share a boot snapshot are not consecutive.
const FIRST_INTERLEAVED: u32 = 4;

/// The behaviours that depend on the format of a finding. All are on in a new run, and the replay of an older finding
/// turns off those that were added later.
#[derive(Clone, Copy)]
pub struct FormatSwitches {
    /// Several seeds continue from one boot snapshot.
    pub shares_starts: bool,
    /// The seeds that share a boot snapshot are not consecutive.
    pub interleaves_starts: bool,
    /// What a container writes during its first start is made durable.
    pub syncs_first_start: bool,
    /// Python does not buffer its output in a story with invariants.
    pub unbuffers_python: bool,
    /// Copied files keep their times, so that the bytecode of Python stays valid.
    pub keeps_file_times: bool,
    /// A program can ask for the faults to stop.
    pub programs_stop_faults: bool,
    /// A finding stores the scripts that repeat its faults.
    pub has_fault_scripts: bool,
    /// Reading the clock is slow in some seeds.
    pub varies_clock_reads: bool,
    /// A `#[story]` first runs without threads for its tasks, and gets them only if it turns out to need them.
    pub tries_without_threads: bool,
    /// The run without threads is skipped if the first step of the story already needs them.
    pub skips_futile_trials: bool,
    /// Consecutive seeds cycle through the values of a setting.
    pub rotates_settings: bool,
    /// The end of a client wakes the story, which need not poll for it.
    pub skips_polls: bool,
    /// A storm has short periods of heavy load.
    pub has_load_peaks: bool,
    /// A cancelled action is repeated only after its late requests have arrived.
    pub awaits_late_actions: bool,
    /// Clients without a state of their own divide the final reads among them.
    pub shares_final_reads: bool,
    /// A graceful stop closes an embedded library, instead of killing its process.
    pub closes_libraries: bool,
    /// An embedded library without peers gets no network faults.
    pub skips_unused_network: bool,
    /// Only as many servers as in the rehearsal must answer after the storm.
    pub uses_rehearsed_roles: bool,
    /// A shrunk run does not wait for operations that were removed.
    pub skips_removed_steps: bool,
    /// Only the clients of a single server have spikes of load.
    pub spikes_need_single_server: bool,
    /// A client's long pause ends with the ordinary operations.
    pub wakes_slow_clients: bool,
    /// What fails after the storm has the whole `deadline` to work again.
    pub recovers_until_deadline: bool,
    /// Samples of ordinary load follow the probes.
    pub samples_load: bool,
}

impl FormatSwitches {
    pub(crate) fn of(format: u32) -> Self {
        Self {
            shares_starts: format >= 3,
            interleaves_starts: format >= FIRST_INTERLEAVED,
            syncs_first_start: format >= 5,
            unbuffers_python: format >= 6,
            keeps_file_times: format >= 6,
            programs_stop_faults: format >= 6,
            has_fault_scripts: format >= 7,
            varies_clock_reads: format >= 7,
            tries_without_threads: format >= 7,
            skips_futile_trials: format >= 8,
            rotates_settings: format >= 8,
            skips_polls: format >= 8,
            has_load_peaks: format >= 8,
            awaits_late_actions: format >= 8,
            shares_final_reads: format >= 8,
            closes_libraries: format >= 8,
            skips_unused_network: format >= 8,
            uses_rehearsed_roles: format >= 9,
            skips_removed_steps: format >= 9,
            spikes_need_single_server: format >= 9,
            wakes_slow_clients: format >= 9,
            recovers_until_deadline: format >= 9,
            samples_load: format >= 9,
        }
    }
}

/// Returns the earlier behaviour that the simulator has for a finding of this format.
pub(crate) fn simulator_rules(format: u32) -> SimulatorRules {
    SimulatorRules {
        defaults_to_posix: format < 5,
        lacks_arp_timeouts: format < 5,
        has_fixed_tcp_buffers: format < 5,
        deadlines_ignore_clock_steps: format < 5,
        never_evicts_pages: format < 5,
        lacks_spurious_wakeups: format < 5,
        lacks_work_allowance: format < 5,
        stalls_servers_like_tests: format < 5,
        smaps_ignores_forks: format < 6,
        lacks_stalls_at_locks: format < 6,
        keeps_dense_breakpoints: format < 9,
        lacks_cache_descriptors: format < 9,
        ..SimulatorRules::USUAL
    }
}

pub(crate) fn is_readable(format: u64) -> bool {
    (1..=FINDING_FORMAT.into()).contains(&format)
}

/// Returns the format of the runs that verify the fix of a finding. They keep the finding's simulator rules, on which
/// the failure may depend, but always interleave the seeds that share a boot snapshot.
pub(crate) fn for_verification(format: u32) -> u32 {
    format.max(FIRST_INTERLEAVED)
}

/// Returns the format in which a run was first saved. Up to format 5, a finding that was shrunk from an older one
/// marked the older format with the name of a stream that does not exist.
pub(crate) fn original_format(stored: u32, mut take_marker: impl FnMut(&str) -> bool) -> u32 {
    let markers = [("before format 5", 4), ("interleaved starts", 3), ("shared start", 2)];
    markers.into_iter().filter(|(name, _)| take_marker(name)).map(|(_, format)| format).fold(stored, u32::min)
}

/// The load, faults and checks of a test; by default those of edition 1. Released editions are frozen, so whatever
/// could fail a correct, existing test needs a new one.
#[derive(Clone, Copy, Debug, Default)]
pub struct Edition {
    /// The test names its edition. Otherwise it has edition 1, and gets a warning.
    pub(crate) is_named: bool,
    /// Caught panics, errors and unfinished client processes are failures instead of warnings.
    pub(crate) fails_on_errors: bool,
    /// The story waits for client processes to finish, and for servers to recover.
    pub(crate) awaits_programs: bool,
    /// Storms without executables have a fault strategy too.
    pub(crate) has_fault_strategies: bool,
    /// Disks use the ext4 model, and an async main function gets the runtime of `#[tokio::main]`.
    pub(crate) has_realistic_defaults: bool,
    /// The story may be a cluster test, so a campaign rehearses it.
    pub(crate) has_cluster_tests: bool,
    /// Each seed draws its conditions, such as the time scale and the load.
    pub draws_conditions: bool,
    /// The default faults are all that a durable server must survive, and a disk error leads to a restart.
    pub has_all_faults: bool,
    /// Tests are strict and write distinctive values, unless they say otherwise.
    pub has_strict_defaults: bool,
    /// Errors of ordinary load that begin with the faults and outlast them prevent a pass, instead of being a warning.
    pub compares_load: bool,
    /// A replica whose state comes from another node keeps the test from passing, instead of causing a warning.
    pub(crate) needs_local_state: bool,
    /// If the replicas' states differ at the end, failed actions are run again, and the states are compared once more.
    pub(crate) completes_actions: bool,
    /// Failed assertions and crashes count although a script restarts the server, and native clients are awaited.
    pub counts_every_failure: bool,
    /// A runtime that a program builds with several workers has parallel tasks, without the setting `workers`.
    pub(crate) preempts_own_runtimes: bool,
}

impl Edition {
    /// Returns the edition of a Rust story.
    pub(crate) fn numbered(number: u32) -> Result<Self, String> {
        if !(1..=3).contains(&number) {
            return Err(format!("there is no edition {number}; the editions are 1, 2 and 3"));
        }
        Ok(Self {
            is_named: true,
            fails_on_errors: number >= 2,
            awaits_programs: number >= 2,
            has_fault_strategies: number >= 2,
            has_realistic_defaults: number >= 2,
            has_cluster_tests: number >= 2,
            draws_conditions: number >= 3,
            has_all_faults: number >= 3,
            has_strict_defaults: number >= 3,
            compares_load: number >= 3,
            needs_local_state: number >= 3,
            completes_actions: number >= 3,
            counts_every_failure: number >= 3,
            preempts_own_runtimes: number >= 3,
        })
    }

    /// Returns the edition of a story file. What edition 2 has changed concerns only Rust stories.
    ///
    /// # Errors
    /// If there is no such edition.
    pub fn of_story_file(number: u32) -> Result<Self, String> {
        Ok(Self {
            fails_on_errors: false,
            awaits_programs: false,
            has_fault_strategies: false,
            has_realistic_defaults: false,
            has_cluster_tests: false,
            ..Self::numbered(number)?
        })
    }
}
