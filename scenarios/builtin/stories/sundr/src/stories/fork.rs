//! The failure for which the paper is known: the server tells two groups of users different histories.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_base::outgoing::Outgoing;
use stormglass_checker::{Budget, Verdict};
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;
use stormglass_sundr::spec;

use super::cluster::{Cluster, TALKS};

const APART: &str = "users read different things in one file, and none noticed";

pub(super) fn story() -> Story {
    Story::new(
        "sundr/fork",
        "Users detect a fork attack by the server once they talk to each other, and no sooner",
        run,
    )
    .sometimes(APART)
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("fork"));
    let users = 2 + stream.below(4) as u32;
    let (cluster, forger) = Cluster::with_forger(&stage, users, |forger| {
        Outgoing::replaced(move |_, reply| vec![forger.truth(reply)])
    });
    // Users cannot talk at first.
    for (at, user) in cluster.users.iter().enumerate() {
        world.partition(&[*user], &cluster.users[at + 1..]);
    }
    cluster.add_work(1 + stream.below(5));
    cluster.finish().await;
    let apart: BTreeSet<u32> = (0..1 + stream.below(u64::from(users) - 1) as u32).collect();
    forger.part(&apart);
    cluster.add_work(3 + stream.below(5));
    cluster.finish().await;
    sleep(3 * TALKS).await;
    stage.claim(cluster.deceived() == 0, "users who do not talk notice no fork", || {
        format!("{} users have noticed it", cluster.deceived())
    });
    // The paper's promise to those who see each other's changes, which these do not.
    let all = spec::fetch_modify_consistent(&cluster.probe, Budget::default());
    if matches!(all, Verdict::NotLinearizable(_)) {
        stage.sometimes(APART);
    }
    world.heal();
    check_first_talk(&stage, &cluster, &apart).await;
    let claim = "users who talk notice a fork";
    let noticed = || cluster.deceived() == users as usize;
    let describe = || format!("of {users} users, {} have noticed it", cluster.deceived());
    stage.converges(Duration::from_secs(30), claim, noticed, describe).await;
}

/// Waits for the first talk between users to whom the server tells different histories. Both must notice it.
async fn check_first_talk(stage: &Stage, cluster: &Cluster, apart: &BTreeSet<u32>) {
    let is_apart = |user: usize| apart.contains(&(user as u32));
    let users = 0..cluster.users.len();
    let pairs: Vec<(usize, usize)> = users
        .clone()
        .flat_map(|one| users.clone().map(move |other| (one, other)))
        .filter(|(one, other)| is_apart(*one) && !is_apart(*other))
        .collect();
    let received =
        |from: usize, to: usize| stage.world().sent(cluster.users[from], cluster.users[to]).delivered;
    let before: Vec<_> =
        pairs.iter().map(|(one, other)| (received(*one, *other), received(*other, *one))).collect();
    // A question and its answer.
    let talk = || {
        let mut all = pairs.iter().zip(&before);
        all.find(|((one, other), before)| {
            received(*one, *other) > before.0 && received(*other, *one) > before.1
        })
    };
    let first = loop {
        match talk() {
            Some((pair, _)) => break pair,
            None => sleep(Duration::from_millis(5)).await,
        }
    };
    sleep(Duration::from_millis(100)).await;
    let both = cluster.is_deceived(first.0) && cluster.is_deceived(first.1);
    stage.claim(both, "one talk is enough for both users", || format!("users {first:?} have talked"));
}
