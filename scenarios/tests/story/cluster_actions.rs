//! Tests the actions and the changes of members of cluster tests.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::pending;
use std::rc::Rc;

use stormglass::cluster::{Change, Cluster, ListOp, Membership, OpError, Workload};
use stormglass::sim::task;
use stormglass::sim::time::sleep;
use stormglass::{Stage, Weather, story};

use super::cluster_workloads::{SECOND, idle_servers, search};
use super::run;

type List = Rc<RefCell<Vec<u64>>>;

/// Runs a list that all servers share. `serves` says whether one of them answers.
async fn run_list(cluster: Cluster, list: List, serves: impl Fn(u64) -> bool + 'static) {
    let call = async move |server, op| {
        if !serves(server) {
            return Err(OpError::Refused);
        }
        if let ListOp::Append { element } = op {
            list.borrow_mut().push(element);
        }
        Ok(list.borrow().clone())
    };
    cluster.deadline(40 * SECOND).run(Workload::list(), call).await;
}

#[story(seeds = 20, from = 1, native = true, catches = ["not-atomic", "hangs"])]
async fn compaction(stage: Stage) {
    let (list, world, is_running) = (List::default(), stage.world(), Cell::new(false));
    let (data, cluster) =
        (list.clone(), idle_servers(&stage).weather(Weather::lasting(10 * SECOND, 10 * SECOND).crashes()));
    let cluster = cluster.action("compact", async move |server| {
        let node = world.id("n2").unwrap();
        if server != 2 || !world.is_up(node) {
            return Err(OpError::Refused);
        }
        if stage.bug() == Some("hangs") {
            pending::<()>().await;
        }
        assert!(!is_running.replace(true));
        sleep(SECOND / 1000).await;
        is_running.set(false);
        if stage.bug().is_some() && !world.is_up(node) {
            data.take();
        }
        Ok(())
    });
    run_list(cluster, list, |_| true).await;
}

#[test]
fn faults_strike_during_a_short_action() {
    let folder = tempfile::tempdir().unwrap();
    let command = |line: &str| run(folder.path(), &Vec::from_iter(line.split(' ')));
    let story = "story/cluster_actions/compaction";
    let seed = (1..20)
        .find(|seed| {
            command(&format!("stormglass run {story} --bug not-atomic --seed {seed}")).code == Some(1)
        })
        .unwrap();
    let shrunk = command(&format!("stormglass shrink {story}:{seed}:not-atomic -v")).text;
    assert!(shrunk.contains("after:   one command, one crash"), "{shrunk}");
}

#[test]
fn an_action_must_end_after_the_storm() {
    search("cluster_actions/compaction", "hangs", 2)
        .has(2, &["the action `compact` finishes", "n2 timed out"]);
}

#[story(seeds = 2, native = true)]
async fn an_action_may_be_slow(stage: Stage) {
    let cluster = idle_servers(&stage).action("move", async |_| {
        sleep(10 * SECOND).await;
        Ok(())
    });
    run_list(cluster, List::default(), |_| true).await;
}

#[story(seeds = 4, from = 1, native = true)]
async fn a_cancelled_action_may_block_writes_until_it_is_repeated(stage: Stage) {
    // A long watch would hide how long the recovery took.
    stage.condition("watch", "brief");
    let (list, is_frozen) = (List::default(), Rc::new(Cell::new(false)));
    let freezes = is_frozen.clone();
    let cluster = idle_servers(&stage).action("move", async move |_| {
        freezes.set(true);
        sleep(5 * SECOND).await;
        freezes.set(false);
        Ok(())
    });
    let call = async move |_, op| {
        match op {
            ListOp::Append { .. } if is_frozen.get() => return Err(OpError::Unknown),
            ListOp::Append { element } => list.borrow_mut().push(element),
            ListOp::Read => {}
        }
        Ok(list.borrow().clone())
    };
    cluster.run(Workload::list(), call).await;
    assert!(stage.world().now() < 60 * SECOND, "the test has waited for a write first");
}

#[story(seeds = 6, from = 1, native = true)]
async fn a_cancelled_action_is_repeated_after_its_late_requests(stage: Stage) {
    let (world, arrives_at) = (stage.world(), Cell::new(None));
    let cluster = idle_servers(&stage).weather(Weather::lasting(5 * SECOND, 5 * SECOND));
    let cluster = cluster.action("move", async move |_| {
        // In the storm, it sends a request after 2.5 s that takes 4 s, and is cancelled after 3 s.
        if world.now() < 5 * SECOND + SECOND / 2 {
            sleep(5 * SECOND / 2).await;
            arrives_at.set(Some(world.now() + 4 * SECOND));
            sleep(4 * SECOND).await;
        }
        assert!(arrives_at.get() <= Some(world.now()));
        Ok(())
    });
    run_list(cluster, List::default(), |_| true).await;
}

/// The new member leads at once, and the deposed leader closes the connection without a reply.
#[story(seeds = 6, from = 1, native = true)]
async fn a_join_that_failed_quickly_may_have_been_committed(stage: Stage) {
    let (leader, members) = (Rc::new(Cell::new(1)), RefCell::new(BTreeSet::from([1, 2, 3])));
    let serving = leader.clone();
    let change = async move |server, change| {
        let members = &mut *members.borrow_mut();
        match change {
            _ if server != leader.get() => return Err(OpError::Refused),
            Change::Join(member) if members.insert(member) => {
                leader.set(member);
                Err("connection closed")?;
            }
            Change::Leave(member) if members.remove(&member) => leader.set(*members.first().unwrap()),
            _ => {}
        }
        Ok(())
    };
    let cluster = stage.cluster().nodes("n", 4, |_| pending::<()>());
    let cluster = cluster.weather(Weather::lasting(5 * SECOND, 10 * SECOND));
    let cluster = cluster.membership(Membership::default().spares(1), change);
    run_list(cluster, List::default(), move |server| server == serving.get()).await;
}

/// A request for a change may be lost, or arrive late.
#[story(seeds = 30, from = 1, native = true, catches = ["counts-removed", "newcomer-is-mute"])]
async fn members(stage: Stage) {
    let world = stage.world();
    let node = move |server: u64| world.id(&format!("n{server}")).unwrap();
    let members = Rc::new(RefCell::new(BTreeSet::from([1, 2, 3])));
    let changed = members.clone();
    let change = async move |_, change| {
        let members = changed.clone();
        let apply = move || match change {
            Change::Leave(server) => _ = members.borrow_mut().remove(&server),
            Change::Join(server) => _ = members.borrow_mut().insert(server),
        };
        sleep(SECOND / 50).await;
        match world.stream("requests").below(12) {
            0 => pending().await,
            1 => drop(task::spawn(async move {
                sleep(3 * SECOND).await;
                apply();
            })),
            _ => {
                apply();
                return Ok(());
            }
        }
        Err(OpError::Unknown)
    };
    let cluster = stage.cluster().nodes("n", 5, |_| pending::<()>()).weather(Weather::default().pauses());
    let cluster = cluster.membership(Membership::default().spares(2), change).progress(2 * SECOND);
    let serves = move |server| {
        let members = members.borrow();
        let up = Vec::from_iter(members.iter().filter(|it| world.is_up(node(**it))));
        let reached = up.iter().filter(|it| !world.is_cut(node(server), node(***it))).count();
        let size = if stage.bug() == Some("counts-removed") {
            *members.last().unwrap() as usize
        } else {
            members.len()
        };
        let is_mute = stage.bug() == Some("newcomer-is-mute") && server > 3;
        assert!(up.len() >= 2 && world.starts(node(server)) > 0);
        up.contains(&&server) && 2 * reached > size && !is_mute
    };
    run_list(cluster, List::default(), serves).await;
}

#[test]
fn majorities_follow_the_members() {
    search("cluster_actions/members", "counts-removed", 2)
        .has(2, &["a connected majority acknowledges a write"]);
}

/// A server that joins becomes the leader before the change is acknowledged.
#[story(seeds = 5, from = 1, native = true)]
async fn a_newcomer_leads(stage: Stage) {
    let leader = Cell::new(None);
    let change = async move |server, change| match (change, leader.get()) {
        (Change::Join(newcomer), None) => {
            leader.set(Some(newcomer));
            Err(OpError::Unknown)
        }
        (_, Some(leader)) if leader != server => Err(OpError::Refused),
        _ => {
            leader.set(None);
            Ok(())
        }
    };
    run_list(idle_servers(&stage).membership(Membership::default(), change), List::default(), |_| true).await;
}
