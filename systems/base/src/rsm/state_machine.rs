//! The interface of a replicated service.

use super::log::{Index, Term};

/// A deterministic state machine: servers that applied the same commands are in the same state (§2).
pub trait StateMachine: 'static {
    /// Executes a command, which lies at `index` in the log and was appended in `term`. Returns the result
    /// for the caller that submitted it.
    fn apply(&mut self, index: Index, term: Term, command: &[u8]) -> Vec<u8>;

    /// Answers a query, which must not change the state.
    fn read(&self, query: &[u8]) -> Vec<u8>;

    /// Returns the whole state.
    fn snapshot(&self) -> Vec<u8>;

    /// Replaces the state by a snapshot.
    ///
    /// # Errors
    /// If the bytes are not a snapshot of this machine; says why. The server then stops.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String>;
}
