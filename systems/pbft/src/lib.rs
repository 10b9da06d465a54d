//! PBFT: replicated objects that stay right although some replicas lie.
//!
//! After Castro and Liskov, "Practical Byzantine Fault Tolerance" (OSDI 1999). Of 3f + 1 replicas up to f may be faulty in any
//! way: say different things to different nodes, forge, keep silent, lose their data. Everything that matters is signed
//! ([`signature`](stormglass_signature)).
//!
//! # A request
//!
//! 1. The client sends it to all replicas.
//! 2. The *primary* of the *view* gives it a sequence number (`PrePrepare`). Requests that wait share one: a batch.
//! 3. A replica that accepts this says so (`Prepare`). With the proposal and 2f such votes the batch is *prepared*: no other
//!    one can be prepared for this number in this view.
//! 4. A replica that has it prepared says so (`Commit`). With 2f + 1 such votes the batch is committed: also later views keep its
//!    number. It is executed after those with lower numbers.
//! 5. The client believes a result when f + 1 replicas report it, since one of them is honest.
//!
//! If a request waits for too long, the replicas replace the primary: they move to the next view (`ViewChange`), and its
//! primary proposes again what may have been committed, with the proof that it leaves nothing out (`NewView`).
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | objects look as if one server had them | all | linearizable ([`spec`]) |
//! | replicas execute the same requests in the same order | `protocol/agreement.rs` | P1, P2, P6 |
//! | view changes lose nothing that was committed | `protocol/view_change.rs` | P3 |
//! | a replica keeps its word, also after a power loss | `protocol/record.rs`, [`server`] | P4 |
//! | what is discarded can be had from others | `protocol/checkpoint.rs` | P5 |
//! | clients get right results | [`client`] | P7 |
//! | a lying primary can neither exhaust the others nor invent requests | `protocol/proof.rs` | P8, P9 |
//! | liars alone cannot replace a primary | `protocol/view_change.rs` | P10, P11 |
//!
//! # Differences from the paper
//!
//! * **Clients send each request to all replicas.** In §4.1 they do so only after a timeout, and first ask the primary. Here replies
//!   need no view, and use the client's own connection: replicas never send anything to an address that a client names.
//! * **A client is its key.** Replicas need no list of clients, and every client may read and change every object.
//! * **Logs are on disk.** The paper does not describe recovery (§4). Here a replica may restart: nothing leaves it before the votes
//!   that it contains are durable.
//! * **Lost messages**, which §4 also omits. A replica that lacks something asks the others for it, one after the other (`Status`).
//!   The question is not signed. All answers prove themselves, so it does not matter who answers.
//! * **View changes contain the requests**, and not only their digests (§4.4), so that the new primary has all of them.
//! * **Each waiting request has a timer**, also at the primary. In §4.4 each backup has one for all requests.
//! * **The timeout doubles at most three times**, in §4.5.2 without limit. So progress needs delays below a fixed bound.
//!
//! # What is left out
//!
//! * Proactive recovery (TOCS, 2002). A replica that has lost its disk has forgotten its promises, and so counts as one of the f.
//! * Operations that are not deterministic (§4.6), and the file system BFS (§6): the service is a map of strings.
//! * The optimisations: digests as replies, tentative execution, reads without agreement (§5.1), authenticators in place of
//!   signatures (§5.2), incremental checkpoints (§6.3).
//! * Transfer in parts (§4.4). A state, and a `NewView` with all its requests, must fit in a message of 64 MiB and arrive in a second.
//! * Removing clients: replicas remember the last reply to each one indefinitely.

pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
