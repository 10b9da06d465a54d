//! The parts that all replicated services share, with Raft as the default log. [`stormglass_base::rsm`] describes them.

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
}
