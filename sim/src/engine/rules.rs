//! The switches that change how the simulator behaves for a whole run.

/// Deviations from the simulator's usual behaviour. They are set before a run begins.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimulatorRules {
    /// Whether the simulator behaves as it did for findings of format 4 and earlier.
    pub is_before_format_5: bool,
    /// Whether it behaves as it did for findings of format 5 and earlier.
    pub is_before_format_6: bool,
    /// Whether it behaves as it did for findings of format 8 and earlier.
    pub is_before_format_9: bool,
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
    pub(crate) const USUAL: SimulatorRules = SimulatorRules {
        is_before_format_5: false,
        is_before_format_6: false,
        is_before_format_9: false,
        forces_ext4: false,
        gets_output_of_own_thread: false,
        owns_thread: false,
    };
}
