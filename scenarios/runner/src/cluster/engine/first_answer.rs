//! Delays a storm until the cluster has answered, and lengthens it for a slow cluster. Servers may be ready long before
//! they have a leader, and a cluster whose elections take seconds answers next to nothing in a short storm.

use std::time::Duration;

use stormglass_sim::time::sleep;

use super::Phases;

const POLL: Duration = Duration::from_millis(10);

/// The longest wait. A cluster that has not answered by then gets its storm anyway.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// The largest factor by which a storm is lengthened.
const MAX_FACTOR: u32 = 3;

impl Phases {
    /// Waits for the first answer to a client, which must be to a write if one was tried. Returns the factor by which to lengthen the storm: one more than the whole
    /// seconds from the first call to that answer.
    pub async fn await_first_answer(&self) -> u32 {
        let Some(answers) = &self.answers else { return 1 };
        let (began, mut waited) = (self.world.now(), Duration::ZERO);
        while answers.borrow().awaits_first_success()
            && self.world.now() < began + MAX_WAIT
            && !self.stage.context().clients.waits_for_removed_steps(began)
        {
            let has_called = !answers.borrow().was_answered.is_empty();
            sleep(POLL).await;
            waited += POLL * u32::from(has_called);
        }
        MAX_FACTOR.min(1 + waited.as_secs() as u32)
    }
}
