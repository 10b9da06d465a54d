//! Waits for the message of an SDK that the setup is complete.

use std::time::Duration;

use stormglass_harness::internal::Remark;
use stormglass_sim::time::{sleep, timeout};

use super::Run;
use super::nodes::POLL;
use crate::story_file::member::{Announces, Member};

/// The wait for a message that may never come.
const UNCERTAIN: Duration = Duration::from_secs(30);

impl Run {
    /// Waits until any program has sent the message, if one of these members is expected to.
    pub(super) async fn wait_for_announcement(&self, members: impl IntoIterator<Item = &Member>) {
        let heard = async {
            while !self.listeners.borrow().values().any(|it| it.has_completed_setup.get()) {
                sleep(POLL).await;
            }
        };
        let Some(member) = members.into_iter().max_by_key(|it| it.announces) else { return };
        let describe = || {
            let (name, lines) = (&member.host.name, self.output.last_lines(&[]));
            format!("{name} has not sent `antithesis_setup` (`deadline` gives more time){lines}")
        };
        // Nodes and clients may share a script, in which only a client that has not started yet sends it.
        let is_to_come = |it: &Member| {
            it.announces != Announces::No && !self.listeners.borrow().contains_key(it.host.name.as_str())
        };
        let is_last_chance = !self.setup.clients.iter().any(is_to_come);
        match member.announces {
            Announces::No => {}
            Announces::Yes if is_last_chance => {
                self.phases
                    .within_deadline("the setup becomes complete", heard, describe, || {
                        vec![member.host.name.clone()]
                    })
                    .await
            }
            Announces::Probably if is_last_chance => {
                if timeout(self.setup.deadline, heard).await.is_err() {
                    self.stage.context().evidence.note(Remark::SetupNotAnnounced);
                }
            }
            _ => _ = timeout(UNCERTAIN, heard).await,
        }
    }
}
