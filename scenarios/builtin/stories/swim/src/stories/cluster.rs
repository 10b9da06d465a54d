//! The members of a story.

use std::cell::RefCell;
use std::ops::Deref;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;
use stormglass_swim::bugs::Bug;
use stormglass_swim::protocol::Config;
use stormglass_swim::spec::{Ghost, Observation};
use stormglass_swim::{client, member};

/// The members of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) members: Vec<NodeId>,
    /// The indices of the members that have left.
    left: RefCell<Vec<usize>>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts `min` members or up to `extra` more, which join through the first two. All properties of `spec` are checked after
    /// every step.
    pub(super) fn new(stage: &Stage, min: u64, extra: u64) -> Cluster {
        Cluster::with(stage, min, extra, &Config::default())
    }

    /// Does the same as [`new`](Cluster::new) with other parameters of the protocol.
    pub(super) fn with(stage: &Stage, min: u64, extra: u64, protocol: &Config) -> Cluster {
        let base = kit::Cluster::new(stage);
        let world = stage.world();
        let count = stage.server_count(min, world.stream("cluster").below(extra + 1)) as usize;
        let members = base.start_servers("member", 0..count, member::run, |index| member::Config {
            name: address(index),
            seeds: vec![address(0), address(1)],
            protocol: protocol.clone(),
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        Cluster { base, members, left: RefCell::default() }
    }

    /// Returns the number of probes without an answer so far.
    pub(super) fn unanswered(&self) -> u64 {
        self.ghost(|ghost| ghost.probes().1)
    }

    /// Returns whether these members know exactly each other as alive.
    fn agree(&self, group: &[usize]) -> bool {
        let alive: Vec<String> = group.iter().copied().map(address).collect();
        let left: Vec<String> = self.left.borrow().iter().copied().map(address).collect();
        let knows = |ghost: &Ghost| alive.iter().all(|member| ghost.knows(member, &alive, &left));
        self.ghost(knows)
    }

    /// Returns the indices of the members that are up and have not left.
    pub(super) fn up(&self) -> Vec<usize> {
        let left = self.left.borrow();
        let is_up = |index: &usize| !left.contains(index) && self.world().is_up(self.members[*index]);
        (0..self.members.len()).filter(is_up).collect()
    }

    /// Claims that the members that are up soon know each other as alive, and no other.
    pub(super) async fn converges(&self, within: Duration) {
        self.group_converges(&self.up(), within).await;
    }

    /// Claims that these members soon know each other as alive, and no other.
    pub(super) async fn group_converges(&self, group: &[usize], within: Duration) {
        // A process that was just started has forgotten what the observer still knows of its predecessor.
        sleep(Duration::from_secs(1)).await;
        self.ghost_converges(within, "the members agree", |_| self.agree(group), Ghost::progress).await;
    }

    /// Returns how many members one of them lists, itself and failed ones included.
    pub(super) async fn listed_by(&self, index: usize) -> usize {
        client::members(&address(index), Duration::from_secs(1)).await.map_or(0, |members| members.len())
    }

    /// Lets a member leave.
    pub(super) async fn leave(&self, index: usize) {
        self.left.borrow_mut().push(index);
        self.stage.client(&format!("admin{}", self.world().now().as_millis()), async move {
            _ = client::leave(&address(index), Duration::from_secs(5)).await;
        });
        self.stage.clients_finish(Duration::from_secs(5)).await;
        // Until the process has ended.
        sleep(Duration::from_millis(10)).await;
    }

    /// Starts a member again.
    pub(super) fn restart(&self, index: usize) {
        self.left.borrow_mut().retain(|left| *left != index);
        self.world().crash(self.members[index]);
        self.world().restart(self.members[index]);
    }

    /// Starts a member again, which has lost its disk.
    pub(super) fn restart_with_empty_disk(&self, index: usize) {
        self.world().power_off(self.members[index]);
        self.world().wipe(self.members[index]);
        self.probe.observe(|| Observation::LostDisk(address(index)));
        self.restart(index);
    }

    /// States that from now on each member that is up reaches each other one, at least through a third, or that this ends.
    /// While it holds, none may be suspected.
    pub(super) fn all_are_reachable(&self, are_reachable: bool) {
        self.probe.observe(|| Observation::Reachable(are_reachable));
    }
}

fn address(index: usize) -> String {
    format!("member{index}:7000")
}
