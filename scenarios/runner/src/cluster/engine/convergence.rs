//! The step after the final reads that checks whether the replicas of each group eventually report the same state.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;

use super::retry::{Backoff, Retry};
use super::{Participants, Phases, RETRY, Server};
use crate::outcome::{Failure, Health, Remark, Verdict, Violation, ViolationKind, excerpt};
use crate::support::{printable, span};

/// The longest pause between two comparisons.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// A witness quotes `SHOWN` characters of each state, starting `CONTEXT` characters before the first difference.
const CONTEXT: usize = 40;
const SHOWN: usize = 160;

/// What a server has said about its state, or why it has not.
pub(super) type DescribedState = Result<String, String>;

impl Phases {
    /// Waits until the replicas of each group agree.
    ///
    /// Replicas may differ only because a fault interrupted an action, such as a resynchronisation. Such
    /// actions are therefore run again, and the replicas are compared a second time if one succeeds.
    ///
    /// `read_again` is called before that second comparison. It repeats the final reads, since the action may have
    /// destroyed data.
    pub(super) async fn converge(
        &self,
        participants: &Participants,
        read_again: impl AsyncFn() -> Health,
    ) -> Health {
        let mut failures = self.disagreements(participants).await;
        let differ = failures.iter().any(|failure| failure.verdict == Verdict::Liveness);
        if differ {
            let compared =
                || participants.servers.iter().filter(|server| self.must_agree(server.as_ref())).count();
            let compared_before = compared();
            let completed = self.complete_actions(participants).await;
            // Stopped servers are not compared, so the counts must match: stopping the odd replica is no repair.
            if !completed.is_empty()
                && read_again().await == Health::Healthy
                && self.disagreements(participants).await.is_empty()
                && compared() == compared_before
            {
                failures.clear();
                for name in completed {
                    self.evidence.note_outage(Remark::AgreedAfterRepeat { name: &name });
                }
            }
        }
        let health = if failures.is_empty() { Health::Healthy } else { Health::Broken };
        // The run continues, so that the history is checked with its final reads.
        self.evidence.add_final_check(|| failures);
        health
    }

    async fn disagreements(&self, participants: &Participants) -> Vec<Failure> {
        let mut failures = Vec::new();
        for group in participants.groups_with_state() {
            failures.extend(self.await_agreement(&group).await);
        }
        failures
    }

    /// Returns whether a server must have the state of its group.
    pub(super) fn must_agree(&self, server: &dyn Server) -> bool {
        let (member_list, id) = (self.faults.member_list(), server.id());
        // Without a list of members, an action may have removed the server.
        let has_left = !member_list.is_member(id) || server.has_finished() && !member_list.has(id);
        !(has_left || server.is_spare() || self.stage.is_damaged(id))
    }

    /// Asks the replicas for their states, with growing pauses, until all agree. Returns a failure at the deadline.
    async fn await_agreement(&self, group: &[Rc<dyn Server>]) -> Option<Failure> {
        let mut asked = Vec::new();
        let measure = async |retry: &mut Retry| {
            asked = group.iter().filter(|server| self.must_agree(server.as_ref())).cloned().collect();
            let answers = states(&asked).await;
            for error in answers.iter().filter_map(|answer| answer.as_ref().err()) {
                self.evidence.quote_error("state", error);
            }
            // If the schedule was unfair until now, it may have delayed the replicas, so the timeout restarts.
            if !agree(&answers) && self.stage.use_fair_schedule() {
                (retry.deadline, retry.needs_another) = (self.world.now() + self.plan.deadline, true);
            }
            answers
        };
        let retry = Retry::new(self.world, self.plan.deadline, RETRY, Backoff::DoubleUpTo(MAX_PAUSE));
        let answers = retry.run(measure, |answers| agree(answers)).await;
        let name = group[0].group();
        let states: Vec<_> = answers.iter().filter_map(|answer| answer.as_deref().ok()).collect();
        if agree(&answers) {
            self.record_agreement(name, &states);
            return None;
        }
        let (verdict, check, claim) = if differ(&answers) {
            let claim = format!("the replicas of `{name}` have the same state");
            (Verdict::Liveness, ViolationKind::Converges.name(), claim)
        } else {
            (Verdict::Undecided, "convergence", format!("every replica of `{name}` describes its state"))
        };
        let names = asked.iter().map(|server| self.world.name(server.id()));
        let (waited, lines) = (span(self.plan.deadline), describe_states(names.zip(&answers), &states));
        let witness = format!("the replicas' answers after {waited} (`deadline` gives more time):{lines}");
        Some(Failure::new(verdict, Violation::new(check, claim, witness)))
    }

    /// Records that the replicas agree. That tests something only if there are two states that are not empty.
    fn record_agreement(&self, group: &str, states: &[&str]) {
        let event = format!("two replicas of `{group}` describe a state that is not empty");
        if states.len() > 1 && !states[0].trim().is_empty() {
            if reads_like_error(states[0]) {
                let state = excerpt(states[0]);
                self.evidence.note(Remark::StateLooksLikeError { group, state: &format!("{state:?}") });
            }
            self.require_once(event, None);
            self.evidence.check_ran(&format!("the convergence of `{group}`"));
        } else {
            self.require_once(event, Some(Remark::ConvergenceUnchecked { group }));
        }
    }
}

pub(super) async fn states(group: &[Rc<dyn Server>]) -> Vec<DescribedState> {
    join_all(group.iter().map(|server| server.state())).await
}

fn agree(states: &[DescribedState]) -> bool {
    states.iter().all(Result::is_ok) && !differ(states)
}

/// Returns whether two replicas have described different states.
pub(super) fn differ(states: &[DescribedState]) -> bool {
    let mut described = states.iter().flatten();
    described.next().is_some_and(|first| described.any(|other| other != first))
}

/// Returns whether the output of a command that has exited with 0 begins like an error message.
pub fn reads_like_error(output: &str) -> bool {
    let mut words = output.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty());
    let (Some(first), Some(second)) = (words.next(), words.next()) else { return false };
    let is_among = |word: &str, all: &[&str]| all.iter().any(|other| word.eq_ignore_ascii_case(other));
    let rest = output.split_once(first).map_or("", |(_, rest)| rest);
    let value = rest.trim_start_matches(['"', '\'']).trim_start_matches([':', '=', ' ']);
    // Fields such as `"error": ""` and `error=0` report a success.
    let is_empty_field = ["\"\"", "''", "[]", "{}"].into_iter().any(|empty| value.starts_with(empty));
    !is_empty_field
        && is_among(first, &["err", "error", "fatal", "usage", "noauth", "noperm"])
        && !is_among(second, &["0", "false", "nil", "none", "null"])
}

/// Returns a line for each server, which shows its state around the first difference. Each follows a line break.
fn describe_states<'a>(all: impl Iterator<Item = (String, &'a DescribedState)>, states: &[&str]) -> String {
    let common =
        |state: &&str| state.chars().zip(states[0].chars()).take_while(|(one, other)| one == other).count();
    let first_difference = states.iter().filter(|state| **state != states[0]).map(common).min();
    let skipped = first_difference.unwrap_or(0).saturating_sub(CONTEXT);
    let line = |(server, state): (String, &DescribedState)| {
        let text = match state {
            Ok(state) => {
                let mut rest = state.chars().skip(skipped);
                let shown: String = rest.by_ref().take(SHOWN).collect();
                let [before, after] =
                    [skipped > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
                format!("{server} has {before}{shown}{after}")
            }
            Err(why) => format!("{server} {why:.SHOWN$}"),
        };
        // Reports would shorten a line that is not quoted, and could cut out the difference.
        format!("\n| {}", printable(&text.replace('\n', "\\n")))
    };
    all.map(line).collect()
}
