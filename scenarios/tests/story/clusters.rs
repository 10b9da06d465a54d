//! Tests the API of cluster tests: workloads, clients, invariants, and mistakes in their setup.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass::checker::models::counter::{Counter, Input, Output};
use stormglass::cluster::{Cluster, Invariant, ListOp, OpError, Workload};
use stormglass::sim::time::sleep;
use stormglass::{Stage, Weather, story};

use super::{Ran, run};

const SECOND: Duration = Duration::from_secs(1);

/// Runs a story of this file with seed 1.
fn run_story(name: &str, bug: Option<&str>) -> Ran {
    let folder = tempfile::tempdir().unwrap();
    let story = format!("story/clusters/{name}");
    let bug = bug.into_iter().flat_map(|bug| ["--bug", bug]);
    run(folder.path(), &Vec::from_iter(["stormglass", "run", &story, "--seed", "1"].into_iter().chain(bug)))
}

/// Returns three servers that do nothing. The clients of these tests keep the data themselves.
fn idle_servers(stage: &Stage) -> Cluster {
    stage.cluster().nodes("n", 3, |_| std::future::pending::<()>())
}

fn crashes() -> Weather {
    Weather::lasting(5 * SECOND, 5 * SECOND).crashes().every_kind()
}

/// Runs a list that only server 3 serves, and that has the planted bug.
async fn run_list(stage: &Stage, cluster: Cluster) {
    let (list, stage) = (RefCell::new(Vec::new()), stage.clone());
    let call = async move |server, op| {
        let has_faults = stage.world().now() > SECOND;
        match (op, stage.bug()) {
            _ if server != 3 => return Err(OpError::Refused),
            (_, Some("never-ready")) => Err("no quorum yet")?,
            (ListOp::Read, _) => {}
            (ListOp::Append { element }, Some("appends-twice")) => list.borrow_mut().extend([element; 2]),
            (ListOp::Append { element }, Some("refuses-falsely")) => {
                list.borrow_mut().push(element);
                return Err(OpError::Refused);
            }
            (ListOp::Append { .. }, Some("stalls")) if has_faults && stage.world().now() < 5 * SECOND => {
                return Err(OpError::Refused);
            }
            (ListOp::Append { element }, _) => list.borrow_mut().push(element),
        }
        Ok(list.borrow().clone())
    };
    cluster.run(Workload::list(), call).await;
}

#[story(seeds = 10, native = true, catches = ["appends-twice", "refuses-falsely", "never-ready"])]
async fn a_list(stage: Stage) {
    run_list(&stage, idle_servers(&stage).weather(crashes())).await;
}

#[test]
fn the_list_shows_repeated_and_refused_writes() {
    run_story("a_list", Some("appends-twice")).has(1, &["NOT LINEARIZABLE"]);
    run_story("a_list", Some("refuses-falsely")).has(1, &["NOT LINEARIZABLE"]);
}

#[test]
fn the_table_of_bugs_says_what_went_wrong() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["stormglass", "bugs", "story/clusters/a_list", "--bug", "appends-twice"])
        .has(0, &["the history is not linearizable"]);
}

#[test]
fn a_cluster_that_never_answers_is_explained_by_the_clients_errors() {
    run_story("a_list", Some("never-ready"))
        .has(2, &["there was no fault", "c1: server 3 failed: no quorum yet"]);
}

#[story(seeds = 10, native = true, catches = ["stalls"])]
async fn progress(stage: Stage) {
    let no_faults = Weather::lasting(6 * SECOND, 6 * SECOND);
    run_list(&stage, idle_servers(&stage).weather(no_faults).progress(2 * SECOND)).await;
}

#[test]
fn a_connected_majority_must_make_progress() {
    run_story("progress", Some("stalls")).has(2, &["no write was acknowledged for 2 s, although n1, n2, n3"]);
}

#[story(seeds = 10, native = true, catches = ["forgets"])]
async fn an_own_model(stage: Stage) {
    let workload = Workload::new(Counter, |draw| match draw.is_read() {
        true => Input::Read { key: "x".into() },
        false => Input::Inc { key: "x".into(), by: 1 + draw.below(3) as i64 },
    });
    let (sum, world, forgets) = (RefCell::new(0), stage.world(), stage.bug().is_some());
    let call = async move |_, op| match op {
        Input::Inc { by, .. } => {
            *sum.borrow_mut() += by;
            Ok(Output::Done)
        }
        // Only the final reads come this late.
        Input::Read { .. } if forgets && world.now() > 10 * SECOND => Ok(Output::Value(0)),
        Input::Read { .. } => Ok(Output::Value(*sum.borrow())),
    };
    idle_servers(&stage).weather(crashes()).recovery(30 * SECOND).run(workload, call).await;
}

#[test]
fn an_own_workload_gets_final_reads() {
    run_story("an_own_model", Some("forgets")).has(1, &["NOT LINEARIZABLE"]);
}

#[story(seeds = 10, native = true)]
async fn a_connection_is_not_used_after_a_timeout(stage: Stage) {
    let (list, timeouts) = (RefCell::new(Vec::new()), Rc::new(RefCell::new(0)));
    let counted = timeouts.clone();
    let call = async move |is_spoiled: &mut bool, op| {
        assert!(!*is_spoiled);
        if let ListOp::Append { element } = op {
            list.borrow_mut().push(element);
            if element % 8 == 1 {
                *is_spoiled = true;
                *counted.borrow_mut() += 1;
                std::future::pending::<()>().await;
            }
        }
        Ok(list.borrow().clone())
    };
    let cluster = idle_servers(&stage).weather(crashes()).timeout(SECOND / 10);
    cluster.run_with(Workload::list(), async |_| Ok(false), call).await;
    assert!(*timeouts.borrow() > 0);
}

/// Announces a leader for each term. With `is_split`, two servers claim the third term.
async fn elect(id: u64, is_split: bool, announce: fn(u64)) {
    for term in 1.. {
        if term % 3 + 1 == id || is_split && term == 3 {
            announce(term);
        }
        sleep(SECOND / 100).await;
        if term == 5 {
            std::future::pending::<()>().await;
        }
    }
}

fn with_one_leader(cluster: Cluster) -> Cluster {
    let invariant =
        Invariant::one(r"leads term (?<term>\d+)", "node").per(["term"]).named("one leader per term");
    cluster.weather(crashes()).leader_line("leads term").invariant(invariant)
}

#[story(seeds = 3, native = true, catches = ["split"])]
async fn printed_by_native_nodes(stage: Stage) {
    let is_split = stage.bug().is_some();
    let cluster =
        stage.cluster().nodes("n", 3, move |id| elect(id, is_split, |term| println!("leads term {term}")));
    run_list(&stage, with_one_leader(cluster)).await;
}

#[story(seeds = 3, native = true, catches = ["split"])]
async fn logged_by_native_nodes(stage: Stage) {
    let is_split = stage.bug().is_some();
    let announce: fn(u64) = |term| tracing::debug!("leads term {term}");
    let cluster = stage.cluster().nodes("n", 3, move |id| elect(id, is_split, announce));
    run_list(&stage, with_one_leader(cluster)).await;
}

#[story(seeds = 3, catches = ["split"])]
#[expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]
async fn logged_by_linked_processes(stage: Stage) {
    let is_split = stage.bug().is_some();
    let main = move |id| -> () {
        tracing::debug!("leads term {}", if is_split { 1 } else { id });
        loop {
            std::thread::sleep(SECOND);
        }
    };
    run_list(&stage, with_one_leader(stage.cluster().processes("n", 3, main))).await;
}

#[story(seeds = 2, catches = ["split"])]
async fn printed_by_executables(stage: Stage) {
    let script =
        |id| format!("echo leads term {}; exec sleep 1000", if stage.bug().is_some() { 1 } else { id });
    let shell = |id| stormglass::sim::process::Program::new("/bin/sh").args(["-c", &script(id)]);
    run_list(&stage, with_one_leader(stage.cluster().executables("n", 3, shell))).await;
}

#[test]
fn an_invariant_sees_the_lines_of_every_kind_of_node() {
    let stories = [
        "printed_by_native_nodes",
        "logged_by_native_nodes",
        "logged_by_linked_processes",
        "printed_by_executables",
    ];
    for story in stories {
        run_story(story, Some("split"))
            .has(1, &["one leader per term: node was \"n", "(start 1): leads term"]);
    }
}

#[story(native = true, catches = ["unmatched", "unknown-group", "no-servers"])]
#[ignore = "part of another test"]
async fn mistakes(stage: Stage) {
    let cluster = match stage.bug() {
        Some("unmatched") => idle_servers(&stage).invariant(Invariant::one("never printed", "node")),
        Some("unknown-group") => idle_servers(&stage).invariant(Invariant::one("(?<term>.*)", "trem")),
        _ => stage.cluster(),
    };
    run_list(&stage, cluster.weather(crashes())).await;
}

#[test]
fn a_mistake_in_the_test_is_no_pass() {
    run_story("mistakes", Some("unmatched")).has(3, &["never printed"]);
    run_story("mistakes", Some("unknown-group"))
        .has(70, &["no group `trem`; its values are term, node, start"]);
    run_story("mistakes", Some("no-servers")).has(70, &["at least one server"]);
}
