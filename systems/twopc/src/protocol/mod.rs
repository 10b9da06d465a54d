//! The algorithm: two-phase locking at the participants, two-phase commit between them and a coordinator.

mod coordinator;
mod locks;
mod participant;
#[cfg(test)]
mod tests;

pub use coordinator::{Admission, Coordinator, CoordinatorRecord};
pub use locks::Locks;
pub use participant::{Effects, Participant, ParticipantRecord, Promise};
pub use stormglass_base::transactions::participant_of;
