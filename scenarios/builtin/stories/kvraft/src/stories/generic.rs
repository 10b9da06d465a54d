//! The cluster test that a user would write for this store. It sees only what clients and operators see: no observer checks
//! the servers' states.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::checker::models::versioned_kv::{Input, Output};
use stormglass_harness::cluster::{
    Change, Cluster, Feature, Membership, OpError, PartialOutages, StoreOp, StoreReply,
};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kvraft::bugs::Bug;
use stormglass_kvraft::client::{self, Clerk, WriteError};
use stormglass_kvraft::message::{PAGE_KEYS, ReadPath};
use stormglass_kvraft::protocol::PutError;
use stormglass_kvraft::server;
use stormglass_kvraft::spec::Probe;
use stormglass_raft as raft;
use stormglass_raft::admin::{Inspect, Obeyed, Order};
use stormglass_sim::chance::Stream;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::generic::{self, Faults, Settings};

/// The timeout of an administrative RPC, such as a status query or a change of members.
const TIMEOUT: Duration = Duration::from_millis(200);

/// What a run tests besides the history.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Focus {
    Convergence,
    Progress,
    /// Servers leave, and are stopped until they join again.
    Membership,
    /// Several operators give any orders at once.
    Reconfiguration,
}

pub(super) fn stories() -> Vec<Story> {
    let story = Story::new("kvraft/generic", "Clients must see one store, despite faults", generic);
    vec![story.may_plant(raft::bugs::Bug::ALL.iter().map(|bug| bug.name()))]
}

fn address(id: u64) -> String {
    format!("s{id}:7000")
}

async fn generic(stage: Stage) {
    use Focus::*;
    let focus = stage.setting(
        "focus",
        [
            Convergence,
            Convergence,
            Convergence,
            Convergence,
            Progress,
            Membership,
            Reconfiguration,
            Reconfiguration,
            Reconfiguration,
        ],
    );
    let (count, bugs) = (stage.setting("servers", [3, 3, 3, 4, 5]), kit::planted_bugs::<Bug>(&stage));
    let (settings, sessions) = (settings(&stage, focus), stage.setting("sessions", [64, 6, 3]));
    let of_servers = settings.clone();
    let cluster = stage.cluster().nodes("s", count, move |id| {
        let peers = BTreeMap::from_iter((1..=count).map(|id| (id, address(id))));
        let store =
            server::Config { snapshots: of_servers.snapshots(), sessions, bugs, probe: Probe::disabled() };
        let mut config = of_servers.apply(server::config(store, of_servers.protocol(id), peers.clone()));
        let services = [config.serve, raft::admin::serve(peers)];
        config.serve = Rc::new(move |server, queue| services.iter().for_each(|serve| serve(server, queue)));
        raft::server::run(config)
    });
    let reads = stage.setting("reads", [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease]);
    let timeout = settings.client_timeout(&stage);
    let open = move |first: u64| {
        let mut config = client::Config { reads, bugs, ..client::Config::default() };
        config.retry.patience = timeout;
        Client(Clerk::new((first..=count).chain(1..first).map(address).collect(), config))
    };
    let cluster = settings.surround(&stage, operate(&stage, cluster, focus, count));
    generic::run(&stage, cluster, open).await;
}

fn settings(stage: &Stage, focus: Focus) -> Settings {
    use Faults::*;
    // Raft needs both of its extensions to make progress, and does not recognise the copy of an order.
    if matches!(focus, Focus::Progress | Focus::Membership) {
        return Settings::draw(stage, Plain);
    }
    let mut settings =
        Settings::draw(stage, stage.setting("faults", [Links, Links, Links, Timing, Clocks, Disks]));
    // A server with an old configuration keeps starting elections. If timeouts hardly differ, it can take each term just
    // before the only server that could win.
    let needs_pre_vote = focus == Focus::Reconfiguration
        && *settings.protocol.election.end() < 2 * *settings.protocol.election.start();
    settings.protocol.pre_vote = stage.setting("pre-vote", [true, needs_pre_vote]);
    settings.protocol.check_quorum = stage.setting("check quorum", [true, false]);
    settings
}

fn operate(stage: &Stage, cluster: Cluster, focus: Focus, count: u64) -> Cluster {
    let (applied, draw) = (async |server| Ok(status(server).await?.applied), stage.world().stream("orders"));
    match focus {
        Focus::Convergence => cluster.converges(applied),
        Focus::Progress => {
            // Each abandoned call would restart the time of the check.
            stage.condition("cancellation", "off");
            cluster.converges(applied).progress(Duration::from_secs(4))
        }
        Focus::Membership => cluster.converges(applied).membership(Membership::default().keep_data(), change),
        Focus::Reconfiguration => cluster
            .converges(async move |server| Ok(status_of_member(server, count).await?.configuration))
            .static_state()
            .action("first operator", async move |_| order_any(draw, count).await)
            .action("second operator", async move |_| order_any(draw, count).await)
            .max_actions(2)
            .partial_outages(PartialOutages::Warn),
    }
}

async fn status(server: u64) -> Result<raft::server::Status, OpError> {
    rpc::call(&address(server), &Inspect, TIMEOUT).await.ok().flatten().ok_or(OpError::Refused)
}

/// Returns the status of a server, or that of the leader if the leader has removed it.
async fn status_of_member(server: u64, count: u64) -> Result<raft::server::Status, OpError> {
    let mut leaders = Vec::new();
    for id in 1..=count {
        leaders.extend(status(id).await.ok().filter(|status| status.leads));
    }
    let leader = leaders.into_iter().max_by_key(|status| status.term).ok_or(OpError::Refused)?;
    let members = &leader.configuration;
    if members.voters.contains(&server) || members.learners.contains(&server) {
        return status(server).await;
    }
    Ok(leader)
}

async fn order(server: u64, order: Order) -> Result<(), OpError> {
    match rpc::call(&address(server), &order, TIMEOUT).await {
        Ok(Obeyed::Done(_)) => Ok(()),
        Ok(Obeyed::Elsewhere(_) | Obeyed::Refused(_)) => Err(OpError::Refused),
        Ok(Obeyed::Unknown) | Err(_) => Err(OpError::Unknown),
    }
}

/// Returns the order that gives a member its next role: learner, voter, or none.
fn next_role(status: &raft::server::Status, member: u64) -> Order {
    match &status.configuration {
        members if members.learners.contains(&member) => Order::Promote(member),
        members if members.voters.contains(&member) => Order::Remove(member),
        _ => Order::AddLearner(member),
    }
}

/// Gives a few random orders to servers that believe they lead.
async fn order_any(draw: Stream, count: u64) -> Result<(), OpError> {
    let (any, mut result) = (|| 1 + draw.below(count), Err(OpError::Unknown));
    for _ in 0..4 * count {
        let server = any();
        sleep(TIMEOUT / 4).await;
        let Some(leader) = status(server).await.ok().filter(|status| status.leads) else { continue };
        let next = match draw.below(5) {
            0 => Order::Transfer(Some(any())),
            1 => Order::Replace((0..count).map(|_| any()).collect()),
            _ => next_role(&leader, any()),
        };
        result = order(server, next).await.or(result);
    }
    result
}

async fn change(server: u64, change: Change) -> Result<(), OpError> {
    let (Change::Leave(member) | Change::Join(member)) = change;
    let (mut before, mut error) = (status(server).await?, OpError::Refused);
    while before.leads && before.configuration.voters.contains(&member) != (change == Change::Join(member)) {
        order(server, next_role(&before, member)).await?;
        error = OpError::Unknown;
        before = status(server).await.or(Err(OpError::Unknown))?;
    }
    if !before.leads {
        return Err(error);
    }
    // A later entry that this leader commits shows that its configuration is committed and current.
    let mut config = client::Config::default();
    config.retry.patience = Some(2 * TIMEOUT);
    _ = Clerk::new(vec![address(server)], config).put("barrier", "").await;
    let after = status(server).await.map_err(|_| error.clone())?;
    (after.term == before.term && after.commit > before.last_index).then_some(()).ok_or(error)
}

pub(super) struct Client(pub(super) Clerk);

impl generic::Clerk for Client {
    const FEATURES: &[Feature] = &[Feature::Cas, Feature::Append, Feature::Scan];

    async fn call(&mut self, op: StoreOp) -> Result<StoreReply, OpError> {
        let written = match op {
            StoreOp::Get { key } => return Ok(self.0.get(&key).await?.map(|found| found.value).into()),
            StoreOp::Scan { from, to } => {
                let entries = self.0.scan(&from, Some(&to), PAGE_KEYS).await?.entries;
                return Ok(Vec::from_iter(entries.into_iter().map(|(key, found)| (key, found.value))).into());
            }
            StoreOp::Put { key, value } => self.0.put(&key, &value).await.map(Into::into),
            StoreOp::Append { key, value } => self.0.append(&key, &value).await.map(Into::into),
            StoreOp::Cas { key, from, value } => {
                self.0.cas(&key, from.as_deref(), &value).await.map(Into::into)
            }
            other => unreachable!("the store has no {other:?}"),
        };
        written.map_err(|error| if error == WriteError::NotDone { OpError::Refused } else { error.into() })
    }

    async fn call_versioned(&mut self, op: Input) -> Result<Output, OpError> {
        match op {
            Input::Get { key } => Ok(self
                .0
                .get(&key)
                .await?
                .map_or(Output::NoKey, |it| Output::Value { value: it.value.into(), version: it.version })),
            Input::Put { key, value, version } => match self.0.put_at(&key, &value, version).await {
                Ok(()) => Ok(Output::Ok),
                Err(PutError::Version) => Ok(Output::Version),
                Err(PutError::NoKey) => Ok(Output::NoKey),
                Err(other) => Err(other.into()),
            },
        }
    }
}
