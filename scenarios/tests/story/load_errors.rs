//! The comparison of ordinary load with the rehearsal's.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use stormglass::checker::models::counter::{Counter, Input, Output};
use stormglass::cluster::{Feature, OpError, StoreOp, Workload};
use stormglass::{Stage, Weather, story};

use super::{Ran, run};

const SECOND: Duration = Duration::from_secs(1);

const VARIANTS: [&str; 9] = [
    "every-fourth",
    "large-values",
    "wide-scans",
    "bursts",
    "fragile",
    "always-aborts",
    "slow-recovery",
    "quota",
    "size-limit",
];

/// Tests a store outside of its two nodes. The first five variants stay broken after a restart; the others are
/// correct.
async fn test(stage: Stage) {
    let world = stage.world();
    let nodes = ["n1", "n2"].map(|name| world.node(name, pending::<()>));
    let data = RefCell::new(BTreeMap::<String, String>::new());
    let (variant, requests) = (stage.bug().unwrap_or_default().to_owned(), Cell::new(0));
    let (gets_in_a_row, since_restart) = (Cell::new(0), Cell::new(0));
    let cluster = stage
        .cluster()
        .servers("n", nodes)
        .idle("n")
        .weather(Weather::lasting(5 * SECOND, 5 * SECOND).crashes());
    let call = async move |_, op: StoreOp| {
        let count = requests.replace(requests.get() + 1);
        let restarted_at =
            nodes.into_iter().filter(|it| world.starts(*it) > 1).map(|it| world.started_at(it)).max();
        let is_large = matches!(&op, StoreOp::Put { value, .. } if value.len() > 100);
        let number = |key: &str| key[1..].parse::<u64>().unwrap();
        let is_wide = matches!(&op, StoreOp::Scan { from, to } if number(to) > number(from) + 1);
        gets_in_a_row.update(|gets| if matches!(op, StoreOp::Get { .. }) { gets + 1 } else { 0 });
        since_restart.update(|count| count + u64::from(restarted_at.is_some()));
        assert!(
            variant != "fragile" || restarted_at.is_none() || gets_in_a_row.get() < 250,
            "only a sample has so many reads"
        );
        let fails = match variant.as_str() {
            "bursts" => since_restart.get() % 240 < 160 && count % 2 == 0 && restarted_at.is_some(),
            "every-fourth" | "fragile" => restarted_at.is_some() && count % 4 == 0,
            "large-values" => restarted_at.is_some() && is_large,
            "wide-scans" => restarted_at.is_some() && is_wide,
            "always-aborts" => world.stream("aborts").below(4) == 0,
            "slow-recovery" => {
                restarted_at.is_some_and(|at| world.now() < at + 90 * SECOND) && count % 4 == 0
            }
            "quota" => count > 400 && count % 4 == 0,
            "size-limit" => is_large,
            _ => false,
        };
        match op {
            _ if fails => Err(OpError::from("no worker")),
            StoreOp::Get { key } => Ok(data.borrow().get(&key).cloned().into()),
            StoreOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).into()),
            StoreOp::Scan { from, to } => Ok(Vec::from_iter(
                data.borrow().range(from..to).map(|(key, value)| (key.clone(), value.clone())),
            )
            .into()),
            other => unreachable!("{other:?}"),
        }
    };
    cluster.run(Workload::store([Feature::LargeValues, Feature::Scan]), call).await;
}

#[story(seeds = 1, from = 1, native = true, catches = VARIANTS)]
async fn binding(stage: Stage) {
    test(stage).await;
}

/// Tests a counter as a model of the user's own. One request in ten fails, either after a restart or always.
#[story(seeds = 1, from = 1, native = true, catches = ["after-restart", "always"])]
async fn own_model(stage: Stage) {
    let world = stage.world();
    let nodes = ["n1", "n2"].map(|name| world.node(name, pending::<()>));
    let weather = Weather::lasting(5 * SECOND, 5 * SECOND).crashes();
    let cluster = stage.cluster().servers("n", nodes).idle("n").weather(weather);
    let (sum, variant) = (Cell::new(0), stage.bug().unwrap_or_default().to_owned());
    let call = async move |_, op| {
        let has_restarted = nodes.into_iter().any(|node| world.starts(node) > 1);
        let is_broken = variant == "always" || variant == "after-restart" && has_restarted;
        match op {
            _ if is_broken && world.stream("errors").below(10) == 0 => Err(OpError::from("no worker")),
            Input::Inc { by, .. } => {
                sum.update(|sum| sum + by);
                Ok(Output::Done)
            }
            Input::Read { .. } => Ok(Output::Value(sum.get())),
        }
    };
    let workload = Workload::new(Counter, |draw| match draw.is_read() {
        true => Input::Read { key: "x".into() },
        false => Input::Inc { key: "x".into(), by: 1 },
    });
    cluster.run(workload, call).await;
}

#[test]
fn an_own_model_has_the_same_threshold() {
    fuzz("own_model", "after-restart").has(3, &["(0 % without faults)", "no worker"]);
    fuzz("own_model", "always").has(0, &[]);
}

fn fuzz(story: &str, variant: &str) -> Ran {
    let line =
        format!("stormglass fuzz story/load_errors/{story} --bug {variant} --from 1 --seeds 4 --jobs 1");
    run(tempfile::tempdir().unwrap().path(), &Vec::from_iter(line.split(' ')))
}

#[test]
fn errors_that_outlast_the_faults_prevent_a_pass() {
    fuzz("binding", "every-fourth").has(3, &["(0 % without faults), after: server 1 failed: no worker"]);
    fuzz("binding", "large-values").has(3, &["a write of", "no worker"]);
    fuzz("binding", "bursts").has(3, &["still fails", "no worker"]);
    fuzz("binding", "wide-scans").has(3, &["a `scan` still fails", "no worker"]);
}

#[test]
fn a_sample_can_fail_a_server() {
    fuzz("binding", "fragile").has(1, &["only a sample"]);
}

#[test]
fn errors_that_cease_or_need_no_fault_pass() {
    for variant in ["always-aborts", "slow-recovery", "quota", "size-limit"] {
        fuzz("binding", variant).has(0, &[]);
    }
}

#[test]
fn requests_that_never_work_are_quoted() {
    let line = ["stormglass", "rehearse", "story/load_errors/binding", "--bug", "size-limit"];
    run(tempfile::tempdir().unwrap().path(), &line)
        .has(0, &["no write of a large value succeeded", "no worker"]);
}
