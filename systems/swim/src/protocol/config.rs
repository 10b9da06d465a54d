//! The parameters of the protocol.

use std::time::Duration;

/// The parameters of the protocol, which are the same for all members.
#[derive(Debug, Clone)]
pub struct Config {
    /// The protocol period T′: in each of them a member probes one other.
    pub period: Duration,
    /// The time after which a ping without an acknowledgement is repeated by others.
    pub ack: Duration,
    /// The number of members that repeat it: k in the paper.
    pub helpers: usize,
    /// The most updates in a message.
    pub piggyback: usize,
    /// λ: how often an update is sent, as a multiple of the logarithm of the number of members.
    pub transmissions: u32,
    /// The time for which a member is suspected, in periods, as a multiple of the same logarithm.
    pub suspicion: u32,
    /// The number of periods after which a member exchanges all that it knows with another.
    pub sync: u32,
    /// The time after which members that have failed or left are forgotten.
    pub forget: Duration,
}

impl Default for Config {
    /// A period of one second, three helpers, eight updates in a message, and 3 log n for copies of an update and for
    /// periods of suspicion.
    fn default() -> Self {
        Config {
            period: Duration::from_secs(1),
            ack: Duration::from_millis(300),
            helpers: 3,
            piggyback: 8,
            transmissions: 3,
            suspicion: 3,
            sync: 10,
            forget: Duration::from_secs(3600),
        }
    }
}

impl Config {
    /// Returns how often a member sends an update if there are `members`.
    pub fn copies(&self, members: usize) -> u32 {
        self.transmissions * logarithm(members)
    }

    /// Returns how long a member is suspected before it is declared faulty.
    pub fn suspicion_time(&self, members: usize) -> Duration {
        self.period * self.suspicion * logarithm(members)
    }
}

/// Returns the logarithm of `members + 1` to base 2, rounded up.
fn logarithm(members: usize) -> u32 {
    usize::BITS - members.leading_zeros()
}
