//! The settings with which the harness runs a world.

/// What the harness tells the simulator before a run begins.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimulatorRules {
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
    /// The rules of a plain [`Sim`](crate::Sim).
    pub const USUAL: SimulatorRules =
        SimulatorRules { forces_ext4: false, gets_output_of_own_thread: false, owns_thread: false };
}
