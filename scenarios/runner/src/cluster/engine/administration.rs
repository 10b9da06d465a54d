//! The step of a cluster test after the storm that waits for running actions, such as a compaction, lets removed
//! servers join again, and records which actions succeeded.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use stormglass_sim::time::{sleep, timeout};

use super::{Participants, Phases};
use crate::faults::actions::{ActionEnd, ActionFailure, RunningAction};
use crate::faults::membership::MemberStatus;
use crate::faults::plan::LATE;
use crate::outcome::{Remark, Verdict, Violation};
use crate::story::context::RunEvidence;
use crate::support::{printable, span};

const POLL: Duration = Duration::from_millis(50);

/// The time after the storm in which a request to leave that has timed out may still arrive.
const LATE_REQUESTS: Duration = Duration::from_secs(10);

/// The time for which clients keep working after the last action.
const AFTER_ACTIONS: Duration = Duration::from_secs(1);

impl Phases {
    /// Lets the clients write after the last action, since what it has broken may only affect later writes. A rehearsal
    /// does not.
    pub(super) async fn outlast_actions(&self, participants: &Participants) {
        if self.stage.context().conditions.are_drawn() && !self.faults.actions().all.is_empty() {
            self.finish_actions(participants).await;
            sleep(AFTER_ACTIONS).await;
        }
    }

    /// Waits for the running actions, lets the removed servers join again, and repeats the actions that have timed out.
    pub(super) async fn finish_actions(&self, participants: &Participants) {
        self.await_actions(participants).await;
        self.rejoin_members(participants).await;
        self.repeat_timed_out_actions(participants).await;
    }

    async fn rejoin_members(&self, participants: &Participants) {
        let member_list = self.faults.member_list();
        for server in member_list.all(MemberStatus::Removed) {
            // A request to leave that is still in flight could undo the join.
            if member_list.is_doubtful(server) {
                sleep(LATE_REQUESTS).await;
            }
            self.world.note_on(server, "it is asked to join, since the storm is over");
            self.faults.administrator().add(server, None);
            self.await_actions(participants).await;
        }
    }

    /// Repeats each action that a timeout has cancelled. Only an attempt without faults shows whether it hangs.
    async fn repeat_timed_out_actions(&self, participants: &Participants) {
        let timed_out = self.faults.take_timed_out_actions();
        // Wait for delayed requests of the cancelled actions, which could undo the repetitions below.
        if !timed_out.is_empty() {
            sleep(LATE).await;
        }
        for (name, target) in timed_out {
            if self.world.is_up(target) {
                // A server that has just restarted would refuse it.
                self.wait_until_ready_again(participants).await;
                sleep(self.plan.recovery).await;
                self.faults.administrator().repeat(&name, target);
                self.await_actions(participants).await;
            }
        }
    }

    /// Runs each action again that has failed or was interrupted, as an operator would. Returns the names of those
    /// that succeed this time.
    pub(super) async fn complete_actions(&self, participants: &Participants) -> BTreeSet<String> {
        let mut completed = BTreeSet::new();
        let half_done = self.faults.actions().half_done.clone();
        for failure in half_done {
            let ActionFailure { name, server } = &failure;
            if self.world.is_up(*server) && self.faults.member_list().is_member(*server) {
                self.world
                    .note_on(*server, &format!("the action {name} is repeated, since the replicas differ"));
                self.faults.administrator().act(name, *server, false, None);
                self.await_actions(participants).await;
                if !self.faults.actions().half_done.contains(&failure) {
                    completed.insert(failure.name);
                }
            }
        }
        completed
    }

    /// Waits until no action runs. One that exceeds the deadline is abandoned, or else ends the run.
    pub(super) async fn await_actions(&self, participants: &Participants) {
        let is_idle = || self.faults.actions().running.is_empty();
        let end = async || {
            while !is_idle() {
                sleep(POLL).await;
            }
        };
        if is_idle() || timeout(self.plan.deadline, end()).await.is_ok() {
            return;
        }
        self.abandon_actions_that_may_hang();
        let Some(running) = self.faults.actions().running.values().next().cloned() else {
            return;
        };
        let claim = format!("the action `{}` finishes", printable(&running.name));
        let witness = self.describe_action(participants, &running);
        if self.may_refuse_writes(participants) {
            let witness = format!("{witness}\na failed disk may explain that");
            self.evidence.end(Verdict::Undecided, Violation::new("unfinished action", claim, witness));
            return pending().await;
        }
        self.evidence.stall(&claim, witness, &[self.world.name(running.target)]).await;
    }

    /// Stops waiting for the actions that could hang in a correct system too, unless the test is strict.
    fn abandon_actions_that_may_hang(&self) {
        let running = self.faults.actions().running.clone();
        for (key, RunningAction { name, .. }) in running {
            if self.faults.actions().may_hang(&name) && !self.plan.strictness.is_strict {
                self.faults.abandon_action(key);
                let what = format!("the action `{name}` has not finished");
                let declaration =
                    format!("give its [[node]] `endless = [{name:?}]`, or its requests a timeout");
                self.evidence.note(Remark::NotStrict { what: &what, declaration: &declaration });
            }
        }
    }

    fn describe_action(&self, participants: &Participants, running: &RunningAction) -> String {
        let RunningAction { name, target, since, attempts, .. } = running;
        let (server, waited) = (self.world.name(*target), span(self.world.now() - *since));
        let mut lines = vec![format!(
            "`{name}` of {server} has not finished after {waited} (`deadline` gives more time)"
        )];
        if !attempts.values().any(|outcome| *outcome == ActionEnd::Done) {
            for (node, outcome) in attempts {
                lines.push(format!("{} {:.300}", self.world.name(*node), outcome.describe()));
            }
        }
        let target = participants.servers.iter().find(|server| server.id() == *target);
        let obstacle = target.and_then(|target| target.obstacle());
        lines.extend(obstacle.map(|obstacle| format!("{server} {obstacle}")));
        printable(&lines.join("\n")) + &(self.last_lines)(&[])
    }

    /// Requires each action to succeed in some run of the campaign, since faults may fail all attempts of one run.
    pub(super) fn record_actions(&self) {
        let actions = self.faults.actions();
        for (name, counts) in &actions.counts {
            if counts.ok + counts.failed > 0 {
                let note = (counts.ok == 0).then_some(Remark::ActionNeverSucceeded { name });
                self.require_once(RunEvidence::event_of_success(name), note);
            } else if !actions.all.get(name).is_some_and(|action| action.is_endless) {
                // It may stop its own node on purpose.
                self.evidence.note(Remark::ActionNeverEnded { name });
            }
        }
    }
}
