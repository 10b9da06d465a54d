//! Any change of the members of any cluster, whose servers answer one after the other.

use std::collections::BTreeSet;

use stormglass_harness::Stage;
use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::protocol::{Change, ReadProof, Refusal};
use stormglass_raft::server::{Config, SubmitError};
use stormglass_raft::spec::decides;
use stormglass_sim::time::sleep;

use super::peers::{Answers, SERVER};
use super::script::{HEARTBEAT, HOP, MOMENT, Script, Tape, play};

pub(super) async fn story(stage: Stage) {
    for name in ["one", "two", "three", "four"] {
        let voters = 1 + stage.world().stream("size").below(5);
        let with_learner = |config: &mut Config<Tape>| config.initial.learners = [voters + 1].into();
        play(&stage, name, voters, with_learner, change).await;
    }
}

/// Returns a valid change, and the configuration after it.
fn any_change(script: &Script, old: &Configuration) -> (Change, Configuration) {
    let (draw, learner, mut new) = (script.draw, script.voters + 1, old.clone());
    let mut all: Vec<ServerId> = (1..=learner + 1).collect();
    draw.shuffle(&mut all);
    let some: BTreeSet<ServerId> = all[..1 + draw.below(learner) as usize].iter().copied().collect();
    let gone = [SERVER, 1 + draw.below(learner)][draw.below(2) as usize];
    let change = match draw.below(8) {
        0..4 if some != old.voters => {
            new.voters.clone_from(&some);
            Change::Replace(some)
        }
        4 | 5 if old.voters != [gone].into() => {
            new.voters.remove(&gone);
            new.learners.remove(&gone);
            Change::Remove(gone)
        }
        6 => {
            new.learners.insert(learner + 1);
            Change::AddLearner(learner + 1)
        }
        _ => {
            new.voters.insert(learner);
            Change::Promote(learner)
        }
    };
    new.learners.retain(|id| !new.voters.contains(id));
    (change, new)
}

async fn change(script: &Script) {
    let mut order: Vec<ServerId> = (2..=script.voters + 2).collect();
    script.draw.shuffle(&mut order);
    script.answers(script.voters + 1, Answers::All);
    script.lead().await;
    script.next_round().await;
    if script.voters == 1 {
        let result = script.queue.change(Change::Remove(SERVER)).await;
        let is_refused = matches!(result, Err(SubmitError::Refused(Refusal::Pointless(_))));
        script.claim(is_refused, "the last voter cannot leave");
    }
    order.iter().for_each(|&id| script.answers(id, Answers::Nothing));
    let old = script.status().await.configuration;
    let (change, new) = any_change(script, &old);
    let outgoing = if matches!(change, Change::Replace(_)) { old.voters.clone() } else { BTreeSet::new() };
    let deciding = Configuration { outgoing, ..new.clone() };
    let change = script.begin(|queue| async move { queue.change(change).await });
    sleep(HOP).await;
    let read = script.read(ReadProof::Quorum);
    if !decides(&deciding, |id| id == SERVER) {
        meanwhile(script, &deciding).await;
    }
    for count in 0..=order.len() {
        order[..count].iter().for_each(|&id| script.answers(id, Answers::All));
        sleep(MOMENT).await;
        let is_decided = decides(&deciding, |id| id == SERVER || order[..count].contains(&id));
        let has_ended = [change.is_finished(), read.is_finished()];
        let claim = "a change, and a read during it, need the majorities of its voters, and no more";
        script.stage.claim(has_ended == [is_decided; 2], claim, || {
            format!("{:?} have answered in {deciding:?}; they have ended: {has_ended:?}", &order[..count])
        });
    }
    script.succeeds(change, "a valid change is made").await;
    check_completed_change(script, &old, &new).await;
}

/// Other calls arrive while the change is not committed.
async fn meanwhile(script: &Script, deciding: &Configuration) {
    let second = script.begin(|queue| async move { queue.change(Change::AddLearner(9)).await });
    let is_refused = script.error_of(second).await == Some(Refusal::ChangeInProgress.into());
    script.claim(is_refused, "a leader makes one change at a time");
    if let Some(&leaving) = deciding.outgoing.difference(&deciding.voters).last() {
        let transfer = script.begin(|queue| async move { queue.transfer(Some(leaving)).await });
        let error = script.error_of(transfer).await;
        let is_refused = matches!(error, Some(SubmitError::Refused(Refusal::Pointless(_))));
        script.claim(is_refused, "leadership is not transferred to a server that is leaving");
    }
    if script.draw.below(3) == 0 {
        drop(script.begin(|queue| async move { queue.transfer(None).await }));
    }
}

/// Checks a completed change of members: the new configuration is in force, removed servers have learnt that it is committed,
/// and they get no more messages.
async fn check_completed_change(script: &Script, old: &Configuration, new: &Configuration) {
    let (status, stays) = (script.status().await, new.voters.contains(&SERVER));
    let is_made = status.configuration == *new && status.leads == stays;
    script.stage.claim(is_made, "a change affects only the servers that it names", || {
        format!("{old:?} was to become {new:?}; {status:?}")
    });
    let is_gone = |id: &&ServerId| **id != SERVER && !new.voters.contains(id) && !new.learners.contains(id);
    let gone: Vec<ServerId> = old.voters.union(&old.learners).filter(is_gone).copied().collect();
    let knows = |id: &ServerId| script.peers.progress(*id).1 == status.last_index;
    let claim = "a leader says that a change is committed before it falls silent";
    script.claim(gone.iter().all(knows) && (stays || new.voters.iter().any(knows)), claim);
    let end = script.stage.world().now();
    sleep(HEARTBEAT * 3).await;
    let is_left_alone = gone.iter().all(|&id| script.peers.heard(id) <= end);
    script.claim(is_left_alone, "a server that was removed gets no more messages");
}
