//! The three values with which each step of an ending answers whether a system works.

/// What is known about a part of a system. Only `Healthy` ends a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It was seen to work.
    Healthy,
    /// It was seen to fail.
    Broken,
    /// Neither is certain, for example because no request could be sent.
    NoEvidence,
}
