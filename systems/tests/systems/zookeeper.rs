//! ZooKeeper as a client sees it: nodes, versions, watches, sessions; and a lost disk.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::zookeeper::client::{Client, Lost};
use stormglass_systems::zookeeper::message::{Change, Failure, Op, Outcome, Part};
use stormglass_systems::zookeeper::server::{self, Config};
use stormglass_systems::zookeeper::spec::{Ghost, Probe};

/// The timeout of the sessions.
const SESSION: Duration = Duration::from_secs(2);

/// The servers of one world.
struct Ensemble {
    probe: Probe,
    addresses: Vec<String>,
    nodes: Vec<NodeId>,
}

impl Ensemble {
    fn start(world: World, count: u32) -> Ensemble {
        let probe = Probe::new(move || world.now());
        let checked = probe.clone();
        world.watch("zookeeper", move || checked.verdict());
        let addresses: Vec<String> = (0..count).map(|id| format!("s{id}:7000")).collect();
        let nodes = (0..count).map(|id| {
            let (servers, probe) = (addresses.clone(), probe.clone());
            let config = Config { servers, id, compact_after: 1000, probe, ..Config::default() };
            world.node(&format!("s{id}"), move || server::run(config.clone()))
        });
        Ensemble { nodes: nodes.collect(), probe, addresses }
    }

    fn client(&self) -> Client {
        Client::new(self.addresses.clone(), SESSION, self.probe.clone())
    }
}

fn create(path: &str, is_ephemeral: bool, is_sequential: bool) -> Change {
    Change::Create(path.to_owned(), "data".to_owned(), is_ephemeral, is_sequential)
}

fn set(path: &str, version: Option<u64>) -> Change {
    Change::Set(path.to_owned(), "new".to_owned(), version)
}

fn delete(path: &str) -> Change {
    Change::Delete(path.to_owned(), None)
}

fn children(path: &str) -> Part {
    Part(path.to_owned(), true)
}

async fn write(client: &mut Client, changes: impl Into<Vec<Change>>) -> Outcome {
    client.call(&[Op::Write(changes.into())]).await.unwrap().remove(0)
}

fn done(paths: &[&str]) -> Outcome {
    Outcome::Done(paths.iter().map(|path| (*path).to_owned()).collect())
}

async fn names(client: &mut Client, path: &str) -> Vec<String> {
    match client.call(&[Op::Write(Vec::new()), Op::Read(children(path), false)]).await.unwrap().remove(1) {
        Outcome::Found(_, names) => names,
        other => panic!("{other:?}"),
    }
}

#[test]
fn nodes_are_created_set_and_deleted() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let mut client = Ensemble::start(world, 1).client();
        assert_eq!(write(&mut client, [create("/a", false, false)]).await, done(&["/a"]));
        for path in ["/a/b/c", "a", "", "/a/", "//a", "/a//b"] {
            let expected = Outcome::Failed(Failure::NoNode);
            assert_eq!(write(&mut client, [create(path, false, false)]).await, expected, "{path:?}");
        }
        // A number is not used again, although its node is gone.
        let both = [create("/a/n", false, true), create("/a/n", false, true)];
        assert_eq!(write(&mut client, both).await, done(&["/a/n0000000000", "/a/n0000000001"]));
        assert_eq!(write(&mut client, [delete("/a/n0000000001")]).await, done(&[]));
        assert_eq!(write(&mut client, [create("/a/n", false, true)]).await, done(&["/a/n0000000002"]));

        assert_eq!(write(&mut client, [set("/a", Some(0))]).await, done(&[]));
        // The second change fails, so the first is not made.
        let changes = [delete("/a/n0000000000"), set("/a", Some(0))];
        assert_eq!(write(&mut client, changes).await, Outcome::Failed(Failure::BadVersion));
        assert_eq!(write(&mut client, [delete("/a")]).await, Outcome::Failed(Failure::NotEmpty));
        assert_eq!(
            write(&mut client, [create("/a", false, false)]).await,
            Outcome::Failed(Failure::NodeExists)
        );
        assert_eq!(names(&mut client, "/a").await, ["n0000000000", "n0000000002"]);
        assert_eq!(names(&mut client, "/").await, ["a"]);
    });
    outcome.unwrap();
}

#[test]
fn an_ephemeral_node_ends_with_its_session_and_watchers_are_notified() {
    let outcome = Sim::new(Seed(2)).run(|world| async move {
        let ensemble = Ensemble::start(world, 3);
        let (mut owner, mut watcher) = (ensemble.client(), ensemble.client());
        assert_eq!(write(&mut owner, [create("/lock", true, false)]).await, done(&["/lock"]));
        assert_eq!(
            write(&mut owner, [create("/lock/a", false, false)]).await,
            Outcome::Failed(Failure::EphemeralParent)
        );
        let lock = Part("/lock".to_owned(), false);
        _ = watcher.call(&[Op::Write(Vec::new()), Op::Read(lock.clone(), true)]).await.unwrap();
        // The owner is silent.
        assert_eq!(watcher.events(SESSION / 2).await, Ok(Vec::new()));
        // The watch moves with its client.
        watcher.disconnect();
        assert_eq!(watcher.events(2 * SESSION).await, Ok(vec![lock]));
        assert_eq!(owner.call(&[]).await, Err(Lost::Connection));
        assert_eq!(owner.call(&[]).await, Err(Lost::Session));
        assert_eq!(write(&mut owner, [create("/lock", true, false)]).await, done(&["/lock"]));
        assert_eq!(write(&mut owner, [Change::Close]).await, done(&[]));
        assert_eq!(names(&mut watcher, "/").await, [""; 0]);
    });
    outcome.unwrap();
}

/// A new leader must not count how long sessions were silent before its election.
#[test]
fn a_session_outlives_the_leader() {
    let outcome = Sim::new(Seed(4)).run(|world| async move {
        let ensemble = Ensemble::start(world, 3);
        let mut owner = ensemble.client();
        for _ in 0..3 {
            sleep(SESSION / 4).await;
            _ = owner.call(&[Op::Write(vec![create("/lock", true, false)])]).await;
            let leader = ensemble.probe.ghost(Ghost::epoch).unwrap() % 3;
            world.crash(ensemble.nodes[leader as usize]);
            assert_eq!(owner.events(2 * SESSION).await, Ok(Vec::new()));
            assert_eq!(names(&mut owner, "/").await, ["lock"]);
            world.restart(ensemble.nodes[leader as usize]);
        }
    });
    outcome.unwrap();
}

/// Negative control: servers that lose their disks are outside of what the protocol tolerates.
#[test]
fn a_lost_disk_is_noticed() {
    let outcome = Sim::new(Seed(3)).run(|world| async move {
        let ensemble = Ensemble::start(world, 3);
        let mut client = ensemble.client();
        for _ in 0..3 {
            write(&mut client, [create("/n", false, true)]).await;
        }
        assert!(ensemble.probe.ghost(Ghost::epoch) > Some(0));
        for node in &ensemble.nodes {
            world.crash(*node);
            world.wipe(*node);
            world.restart(*node);
        }
        sleep(Duration::from_secs(1)).await;
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("Z3 promises_survive_crashes"), "{finding}");
}
