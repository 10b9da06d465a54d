//! The parts that all replicated services share, with Raft as the default log. [`stormglass_base::rsm`] describes them.

#[expect(deprecated, reason = "former names stay")]
pub use server::Front;
pub use server::RequestHandler;
#[doc(inline)]
pub use stormglass_base::rsm::*;

/// The server's half of a replicated service.
pub mod server {
    #[doc(inline)]
    pub use stormglass_base::rsm::server::*;
    use stormglass_raft::server::ProposalQueue;

    /// Answers the requests of clients at one server, whose handle to the log is `L`.
    pub type RequestHandler<L = ProposalQueue> = stormglass_base::rsm::RequestHandler<L>;

    /// Answers the requests of clients at one server.
    #[deprecated(since = "0.2.0", note = "renamed to `RequestHandler`")]
    pub type Front = RequestHandler;
}

/// The server's half, under its former name.
#[deprecated(since = "0.2.0", note = "renamed to `server`")]
pub mod front {
    #[expect(deprecated, reason = "former names stay")]
    pub use super::server::{Front, Way};
}

/// The session table, under its former name.
#[deprecated(since = "0.2.0", note = "renamed to `server`")]
pub mod sessions {
    pub use super::server::{Session, Sessions};
}
