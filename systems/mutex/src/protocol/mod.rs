//! The algorithms as pure functions. Times are arguments, and messages wait in the state until they are taken.

mod bully;
mod chang_roberts;
mod lamport;
mod maekawa;
mod member;
mod resource;
mod ricart_agrawala;
#[cfg(test)]
mod tests;
mod token_ring;

use std::fmt::Debug;
use std::time::Duration;

use crate::bugs::Bugs;
use crate::message::{FencingToken, Message, Vote};

pub use bully::Bully;
pub use chang_roberts::ChangRoberts;
pub use lamport::Lamport;
pub use maekawa::{Maekawa, quorum};
pub use member::Member;
pub use resource::{Record, Resource};
pub use ricart_agrawala::RicartAgrawala;
pub use token_ring::TokenRing;

/// Messages with their receivers.
pub type Messages<M = Message> = Vec<(u32, M)>;

/// What a member knows about itself and the others.
#[derive(Debug, Clone)]
pub struct Config {
    /// The index of this member.
    pub member: u32,
    /// The number of members.
    pub members: u32,
    /// A random number of this process.
    pub process: u64,
    /// The longest time for which a client may be in the critical section. After it another one enters.
    pub lease: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Returns all other members.
    fn others(&self) -> impl Iterator<Item = u32> + use<> {
        let member = self.member;
        (0..self.members).filter(move |other| *other != member)
    }

    /// Returns the member after this one in the ring.
    fn successor(&self, member: u32) -> u32 {
        (member + 1) % self.members
    }
}

/// An algorithm for mutual exclusion, as one member executes it. A member has one request at a time.
pub trait Exclusion: Debug {
    /// Requests the critical section.
    fn request(&mut self);

    /// Handles a message.
    fn receive(&mut self, from: u32, message: Message);

    /// Returns the fencing token while this member may be in the critical section.
    fn entered(&self) -> Option<FencingToken>;

    /// Leaves the critical section. If the resource has refused this entry because of a later one, that one is `refused`: all
    /// members had forgotten it.
    fn leave(&mut self, refused: Option<FencingToken>);

    /// Returns the messages that must be sent, once.
    fn take_messages(&mut self) -> Messages;

    /// Handles a message that was given up. Algorithms whose members never fail give up none.
    fn undelivered(&mut self, _to: u32, _message: Message) {}

    /// Sets the time, and does what is due.
    fn advance(&mut self, _now: Duration) {}

    /// Returns when something is due.
    fn deadline(&self) -> Option<Duration> {
        None
    }

    /// Returns the member that replaces a lost token, if this algorithm has one and this member knows it.
    fn coordinator(&self) -> Option<u32> {
        None
    }
}

/// An algorithm that elects the highest member that runs.
pub trait Election: Debug {
    /// Begins an election.
    fn start(&mut self, now: Duration);

    /// Handles a message.
    fn receive(&mut self, from: u32, vote: Vote, now: Duration);

    /// Handles a message that was given up.
    fn undelivered(&mut self, to: u32, vote: Vote);

    /// Does what is due.
    fn advance(&mut self, now: Duration);

    /// Returns when something is due.
    fn deadline(&self) -> Option<Duration>;

    /// Returns the elected member, if this one knows it.
    fn coordinator(&self) -> Option<u32>;

    /// Returns the messages that must be sent, once.
    fn take_messages(&mut self) -> Messages<Vote>;
}

/// The algorithms for mutual exclusion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// Lamport, 1978.
    Lamport,
    /// Ricart and Agrawala, 1981.
    RicartAgrawala,
    /// Maekawa, 1985.
    Maekawa,
    /// A token that passes round a ring (Le Lann, 1977), and elections by the bully algorithm (Garcia-Molina, 1982).
    RingBully,
    /// The same with elections on the ring (Chang and Roberts, 1979).
    RingChangRoberts,
}

impl Algorithm {
    /// All algorithms.
    pub const ALL: [Algorithm; 5] = [
        Algorithm::Lamport,
        Algorithm::RicartAgrawala,
        Algorithm::Maekawa,
        Algorithm::RingBully,
        Algorithm::RingChangRoberts,
    ];

    /// Returns whether members may fail. The others assume that none does.
    pub fn tolerates_failures(self) -> bool {
        matches!(self, Algorithm::RingBully | Algorithm::RingChangRoberts)
    }

    /// Creates the state of a member that starts.
    pub fn start(self, config: Config) -> Box<dyn Exclusion> {
        match self {
            Algorithm::Lamport => Box::new(Lamport::new(config)),
            Algorithm::RicartAgrawala => Box::new(RicartAgrawala::new(config)),
            Algorithm::Maekawa => Box::new(Maekawa::new(config)),
            Algorithm::RingBully => {
                let election = Box::new(Bully::new(config.member, config.members, config.bugs));
                Box::new(TokenRing::new(config, election))
            }
            Algorithm::RingChangRoberts => {
                let election = ChangRoberts::new(config.member, (0..config.members).collect(), config.bugs);
                Box::new(TokenRing::new(config, Box::new(election)))
            }
        }
    }
}
