//! Records which servers have lost synced data, and so may refuse to run.

use std::ops::Range;
use std::time::Duration;

use stormglass_sim::NodeId;

use crate::weather::Kind;

#[derive(Default)]
pub(crate) struct DataLosses(Vec<DataLoss>);

struct DataLoss {
    server: NodeId,
    kind: Kind,
    /// The period in which the server may fail because of this loss.
    during: Range<Duration>,
}

impl DataLosses {
    pub(super) fn add(&mut self, server: NodeId, kind: Kind, now: Duration) {
        self.0.push(DataLoss { server, kind, during: now..Duration::MAX });
    }

    /// Returns the servers that have ever lost data, in the order of their first losses.
    pub(crate) fn servers(&self) -> Vec<NodeId> {
        let mut servers = Vec::new();
        for loss in &self.0 {
            if !servers.contains(&loss.server) {
                servers.push(loss.server);
            }
        }
        servers
    }

    /// Returns whether a loss explains a failure of the server at this time.
    pub(crate) fn explain(&self, server: NodeId, time: Duration) -> bool {
        self.0.iter().any(|loss| loss.server == server && loss.during.contains(&time))
    }

    /// Notes that a server has been ready during this time. It has then recovered from any earlier wipe, so the losses
    /// up to that wipe explain no later failure. Damage after the wipe still does, since any read may discover it.
    pub(crate) fn note_ready(&mut self, server: NodeId, during: Range<Duration>) {
        let is_earlier = |loss: &&mut DataLoss| loss.server == server && loss.during.start <= during.start;
        let newest_first = self.0.iter_mut().rev().filter(is_earlier);
        for loss in newest_first.skip_while(|loss| loss.kind != Kind::Wipes) {
            loss.during.end = loss.during.end.min(during.end);
        }
    }
}
