//! Checks that actions, such as a compaction, still work after the faults. Only those count that could be repeated in
//! the rehearsal, the run without faults.
//!
//! `rehearse_actions` finds out which those are. `repeat_actions` is the last step of a run with faults, because an
//! action may change anything. A *sweep* tries one action on each of its servers.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::{sleep, timeout};

use super::convergence::reads_like_error;
use super::retry::{Backoff, Retry};
use super::{Action, ActionEnd, ClusterFrontEnd, Participants, Phases, ProbeLog, RESTART, RETRY, Server};
use crate::outcome::{Baseline, Capability, Doubt, Measurement, MissingEvidence, Remark, WorkingShare};

/// How many rounds over all servers an action gets to succeed once. The pause between the rounds grows.
const BRIEF_ROUNDS: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// The most successes that a rehearsal asks of an action.
const MAX_REPEATS: u64 = 200;

/// An action that is being examined.
struct ActionTrial {
    name: String,
    action: Action,
    /// The servers on which it has not succeeded.
    failing: Vec<NodeId>,
    successes: u64,
    last_error: Option<String>,
}

impl ActionTrial {
    /// Returns whether the action works on no server, on all, or on some, for which `Only(1)` stands.
    fn measurement(&self) -> Measurement {
        let share = match self.successes {
            0 => WorkingShare::Only(0),
            _ if self.failing.is_empty() => WorkingShare::All,
            _ => WorkingShare::Only(1),
        };
        Measurement { capability: Capability::Action(self.name.clone()), share }
    }
}

impl Phases {
    /// Returns a trial for each action that names its servers and is meant to finish.
    fn trials(&self) -> Vec<ActionTrial> {
        let mut all = self.faults.actions().all.clone();
        all.retain(|_, action| !action.servers.is_empty() && !action.is_endless);
        let trial = |(name, action)| ActionTrial {
            name,
            action,
            failing: Vec::new(),
            successes: 0,
            last_error: None,
        };
        all.into_iter().map(trial).collect()
    }

    fn working_servers(&self, trial: &ActionTrial) -> Vec<NodeId> {
        let mut servers = trial.action.servers.to_vec();
        servers.retain(|&node| self.world.is_up(node) && !self.stage.is_damaged(node));
        servers.retain(|&node| self.faults.member_list().is_member(node));
        servers
    }

    async fn attempt(&self, trial: &mut ActionTrial, server: NodeId) -> ActionEnd {
        self.world.note_on(server, &format!("the action {} is examined", trial.name));
        let limit = self.plan.deadline;
        let outcome =
            timeout(limit, (trial.action.perform)(server, limit)).await.unwrap_or(ActionEnd::TimedOut);
        match &outcome {
            ActionEnd::Done => {
                trial.successes += 1;
                self.evidence.note_probed_action(&trial.name);
            }
            // A refusal says less than an earlier error, so keep that.
            ActionEnd::Refused if trial.last_error.is_some() => {}
            _ => trial.last_error = Some(format!("{} {}", self.world.name(server), outcome.describe())),
        }
        outcome
    }

    /// Runs each action several times, and once more after all the others.
    ///
    /// Adds to the baseline which actions kept succeeding, and whether the clients' operations still work afterwards.
    pub(super) async fn rehearse_actions(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
        repeats: u64,
    ) {
        let (all, mut repeatable) = (self.trials(), Vec::new());
        let action_count = all.len();
        for mut trial in all {
            self.faults.note_rehearsed(&trial.action);
            let mut sweeps = 0;
            while self.sweep(participants, &mut trial, sweeps).await {
                sweeps += 1;
                if sweeps >= 2 && trial.successes >= repeats.min(MAX_REPEATS) {
                    repeatable.push(trial);
                    break;
                }
            }
        }
        let mut found = Vec::new();
        for mut trial in repeatable {
            // A third sweep shows whether the other actions have broken this one.
            if action_count == 1 || self.sweep(participants, &mut trial, 2).await {
                found.push(trial.measurement());
            }
        }
        let mut survives = true;
        if let Some(driver) = &participants.driver {
            let examiner =
                self.examiner(driver, self.scope(front_end, ProbeLog::InHistory), ProbeLog::InHistory);
            let after = examiner.measure(&mut Vec::new()).await;
            if self.meter.with(|availability| availability.baseline.exceeds(&after)) {
                self.evidence.transcribe("the operations after the actions", "fewer of them succeed", false);
                survives = false;
            }
        }
        let mut report = self.evidence.rehearsal();
        let baseline = report.baseline.get_or_insert_default();
        baseline.survives_actions = survives;
        baseline.extend(&found);
    }

    /// Tries an action on each server. Returns whether it has succeeded on one, without timing out or stopping a
    /// server. `nth` numbers the sweeps of this action from 0.
    async fn sweep(&self, participants: &Participants, trial: &mut ActionTrial, nth: u64) -> bool {
        let start_of = |node| self.world.is_up(node).then(|| self.world.starts(node));
        let starts = || -> Vec<_> { participants.server_nodes().map(start_of).collect() };
        let (starts_before, successes_before) = (starts(), trial.successes);
        let mut servers = self.working_servers(trial);
        // Alternate the order, or an action that hands the leadership to the next server would seem to work on all.
        if nth % 2 == 1 {
            servers.reverse();
        }
        for round in 0..BRIEF_ROUNDS {
            for &server in &servers {
                let outcome = self.attempt(trial, server).await;
                let is_done = outcome == ActionEnd::Done;
                let (name, output) = (&trial.name, self.faults.take_action_output());
                // The transcript shows the first two sweeps, without their failed retries.
                if nth < 2 && (round == 0 || is_done) {
                    let again = if nth == 0 { "" } else { ", again" };
                    let request = format!("action {name} on {}{again}", self.world.name(server));
                    let answer = if is_done { &output } else { outcome.describe() };
                    self.evidence.transcribe(request.trim_end(), answer, is_done);
                }
                if is_done
                    && trial.successes == 1
                    && let Some(error) = output.lines().find(|line| reads_like_error(line))
                {
                    self.evidence.warn(Remark::ActionPrintsError { name, error: &format!("{error:.200}") });
                }
                if !is_done {
                    trial.failing.push(server);
                }
                sleep(RESTART).await;
                if outcome == ActionEnd::TimedOut || starts() != starts_before {
                    // Start the servers that the action has stopped, as the end of a storm does.
                    for (node, start) in participants.server_nodes().zip(&starts_before) {
                        if start.is_some() {
                            self.world.restart(node);
                        }
                    }
                    return false;
                }
            }
            if trial.successes > successes_before {
                return true;
            }
            sleep(RETRY * (1 << round)).await;
        }
        false
    }

    /// Repeats the actions that have not succeeded since the last fault, and records those that no longer work.
    pub(super) async fn repeat_actions(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        let was_shut_down =
            |server: &Rc<dyn Server>| server.has_finished() && self.world.has_ever_listened(server.id());
        let baseline = &self.setup.controls.baseline.clone().unwrap_or_default();
        if self.setup.rehearsal.is_some() || participants.servers.iter().any(was_shut_down) {
            return;
        }
        let (mut due, mut others) = (Vec::new(), Vec::new());
        for trial in self.trials() {
            let servers = self.working_servers(&trial);
            if servers.is_empty() {
                continue;
            }
            if !baseline.is_repeatable(&trial.name) {
                // The rehearsal of this seed's own settings may be able to repeat it.
                let is_in_doubt = self.faults.actions().in_doubt(&trial.name).is_some();
                self.evidence.raise(is_in_doubt.then(|| Doubt::Shortfall(trial.measurement())));
                continue;
            }
            // If a fault may have broken the action, `in_doubt` returns the servers on which it last failed.
            match self.faults.actions().in_doubt(&trial.name) {
                Some(mut failing) => {
                    failing.retain(|server| servers.contains(server));
                    due.push(ActionTrial { failing, ..trial });
                }
                None => others.push(trial),
            }
        }
        self.evidence.raise(due.iter().map(|trial| Doubt::RepeatedAction(trial.name.clone())));
        let broken = self.await_working_actions(baseline, due, others).await;
        self.evidence.raise(broken.iter().map(|trial| Doubt::Shortfall(trial.measurement())));
        // A client of the test's own, or a fault, may have removed what an action needs.
        let is_certain = baseline.survives_actions
            && !(front_end.has_final_checks()
                || front_end.may_change_members()
                || self.may_refuse_writes(participants));
        for ActionTrial { name, last_error, .. } in broken {
            let missing = MissingEvidence::ActionStaysBroken { name };
            self.report_outages([self.outage(missing, is_certain, last_error)]);
        }
    }

    /// Retries the `due` actions until they work as in the baseline. Returns those that never do.
    async fn await_working_actions(
        &self,
        baseline: &Baseline,
        mut due: Vec<ActionTrial>,
        mut others: Vec<ActionTrial>,
    ) -> Vec<ActionTrial> {
        let works = |trial: &ActionTrial| !baseline.exceeds(&[trial.measurement()]);
        let measure = async |retry: &mut Retry| {
            for trial in &mut due {
                self.attempt_where_failing(trial).await;
            }
            others.extend(due.extract_if(.., |trial| works(trial)));
            retry.needs_another = !due.is_empty() && (retry.next_pause < MAX_PAUSE || !retry.is_overdue());
            if retry.needs_another {
                self.interleave(std::mem::take(&mut others), &mut due, works).await;
            }
            due.len()
        };
        let retry = Retry::new(self.world, self.recovery_timeout(), RETRY, Backoff::DoubleUpTo(MAX_PAUSE));
        retry.run(measure, |failing| *failing == 0).await;
        due
    }

    /// One action may prepare what a failing one needs, and the next may undo that. So this runs the `others` in the
    /// order of the rehearsal, and retries the `due` ones after each.
    async fn interleave(
        &self,
        mut others: Vec<ActionTrial>,
        due: &mut [ActionTrial],
        works: impl Fn(&ActionTrial) -> bool,
    ) {
        others.sort_by(|a, b| a.name.cmp(&b.name));
        for mut other in others {
            other.failing = self.working_servers(&other);
            self.attempt_where_failing(&mut other).await;
            for round in 0..BRIEF_ROUNDS {
                for trial in due.iter_mut().filter(|trial| !works(trial)) {
                    sleep(RESTART + RETRY * round).await;
                    self.attempt_where_failing(trial).await;
                }
            }
        }
    }

    /// Tries an action where it has failed, and on further servers until it has succeeded somewhere.
    async fn attempt_where_failing(&self, trial: &mut ActionTrial) {
        let mut servers = trial.failing.clone();
        servers.extend(self.working_servers(trial).into_iter().filter(|node| !trial.failing.contains(node)));
        for server in servers {
            if trial.successes > 0 && !trial.failing.contains(&server) || !self.world.is_up(server) {
                continue;
            }
            trial.failing.retain(|other| *other != server);
            if self.attempt(trial, server).await != ActionEnd::Done {
                trial.failing.push(server);
            }
        }
    }
}
