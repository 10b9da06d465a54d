//! Tests the check of the recovery against a fake store.

use super::*;
use crate::outcome::{Ability, MissingEvidence};

const SECOND: Duration = Duration::from_secs(1);
const CLIENTS: [&str; 3] = ["c1", "c2", "c3"];

/// Decides whether a write succeeds, by its client and its key.
type FakeStore<'a> = &'a dyn Fn(&str, &str) -> bool;

struct ProbedRun {
    availability: Availability,
    now: Duration,
}

impl ProbedRun {
    fn new(policy: PartialOutages, before: FakeStore<'_>) -> Self {
        let mut run = Self { availability: Availability::new(policy), now: SECOND };
        run.availability.scope.clients = CLIENTS.map(|name| Participant::new(name, name)).into();
        run.work(before);
        run.availability.take_baseline();
        run
    }

    fn write(&mut self, client: &str, key: &str, store: FakeStore<'_>) {
        let ending = if store(client, key) { OpEnding::Answered } else { OpEnding::Unknown };
        let during = self.now..self.now + SECOND / 100;
        self.now = during.end;
        self.availability.add_operation(
            client,
            &Attempt {
                name: "put".into(),
                large_bytes: 0,
                access: DataAccess::Write(vec![key.into()]),
                during,
                ending,
                error: None,
                error_source: crate::outcome::ErrorSource::Program,
            },
        );
    }

    fn work(&mut self, store: FakeStore<'_>) {
        for key in ["a", "b", "c"] {
            for client in CLIENTS.iter() {
                self.write(client, key, store);
            }
        }
    }

    /// Probes a store that behaves like `after` for the time `lasts`, and then works.
    fn probe_for(mut self, lasts: Duration, after: FakeStore<'_>) -> Vec<Outage> {
        self.availability.begin_recovered(self.now);
        let mut probes = ProbeRounds::new(&self.availability, self.now, 60 * SECOND);
        while let Some(next) = probes.next(&self.availability, self.now) {
            let store = if self.now < lasts { after } else { WORKS };
            match next {
                ProbeStep::Pause(pause) => self.now += pause,
                ProbeStep::Probe(Probe { task: ProbeOp::Read, .. }) => {}
                ProbeStep::Probe(Probe { client, task: ProbeOp::WriteKey(key), .. }) => {
                    self.write(&client, &key, store)
                }
                ProbeStep::Probe(Probe { client, .. }) => {
                    self.write(&client, &format!("{:?}", self.now), store)
                }
            }
        }
        self.availability.outages()
    }

    fn probe(self, after: FakeStore<'_>) -> Vec<Outage> {
        self.probe_for(Duration::MAX, after)
    }
}

const WORKS: FakeStore<'static> = &|_, _| true;

fn auto(before: FakeStore<'_>) -> ProbedRun {
    ProbedRun::new(PartialOutages::Auto, before)
}

fn clients(names: &[&str], prevents_pass: bool) -> [Outage; 1] {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    [Outage {
        gap: MissingEvidence::FewerWork { ability: Ability::ClientWrites, names },
        prevents_pass,
        error: None,
    }]
}

fn key(key: &str, prevents_pass: bool) -> [Outage; 1] {
    [Outage { gap: MissingEvidence::KeyNotWritable { key: key.into() }, prevents_pass, error: None }]
}

#[test]
fn outages_are_found_although_no_earlier_write_met_them() {
    assert_eq!(auto(WORKS).probe(WORKS), []);
    let total = Outage { gap: MissingEvidence::NoWriteAfterRecovery, prevents_pass: true, error: None };
    assert_eq!(auto(WORKS).probe(&|_, _| false), [total]);
    assert_eq!(auto(WORKS).probe(&|client, _| client != "c2"), clients(&["c2"], true));
    assert_eq!(auto(WORKS).probe(&|_, key| key != "c"), key("c", true));
}

#[test]
fn a_slow_recovery_is_no_outage() {
    assert_eq!(auto(WORKS).probe_for(55 * SECOND, &|client, key| client != "c2" && key != "b"), []);
}

#[test]
fn a_role_may_move_even_if_two_held_it_for_a_while() {
    let mut run = auto(&|client, _| client == "c1");
    run.work(&|client, _| client != "c3");
    assert_eq!(run.probe(&|client, _| client == "c2"), []);
}

#[test]
fn a_role_that_moves_to_fewer_clients_is_only_a_warning() {
    let outages = auto(&|client, _| client != "c2").probe(&|client, _| client == "c2");
    assert_eq!(outages, clients(&["c1", "c3"], false));
}

#[test]
fn the_policy_decides_about_a_key_that_was_written_only_once() {
    for policy in [PartialOutages::Auto, PartialOutages::Fail] {
        let run = ProbedRun::new(policy, &|client, key| key != "a" || client == "c1");
        assert_eq!(run.probe(&|_, key| key != "a"), key("a", policy == PartialOutages::Fail));
    }
    assert_eq!(ProbedRun::new(PartialOutages::Warn, WORKS).probe(&|_, key| key != "a"), key("a", false));
}

#[test]
fn a_key_that_was_written_only_once_hides_no_locked_one() {
    let run = auto(&|client, key| key != "a" || client == "c1");
    assert_eq!(run.probe(&|_, key| key != "a" && key != "c"), key("c", true));
}

#[test]
fn two_roles_that_move_to_one_client_are_only_a_warning() {
    assert_eq!(
        auto(&|client, _| client != "c3").probe(&|client, _| client == "c1"),
        clients(&["c2", "c3"], false)
    );
}

#[test]
fn nothing_is_asked_that_has_succeeded_since_the_recovery() {
    let mut run = auto(WORKS);
    run.availability.begin_recovered(run.now);
    run.work(WORKS);
    let mut probes = ProbeRounds::new(&run.availability, run.now, SECOND);
    let steps: Vec<_> = std::iter::from_fn(|| probes.next(&run.availability, run.now)).collect();
    let reads = CLIENTS.map(|client| ProbeStep::Probe(Probe::new(client.into(), ProbeOp::Read)));
    assert_eq!(steps[1..], reads);
}

#[test]
fn declined_writes_do_not_turn_one_failure_into_an_outage() {
    for (ending, outages) in [(OpEnding::Declined, 0), (OpEnding::Unknown, 1)] {
        let mut run = auto(WORKS);
        run.availability.begin_recovered(run.now);
        for client in CLIENTS.iter() {
            run.write(client, "b", WORKS);
        }
        for ending in [ending, ending, OpEnding::Unknown] {
            let attempt = Attempt {
                name: "put".into(),
                large_bytes: 0,
                access: DataAccess::Write(vec!["a".into()]),
                during: run.now..run.now,
                ending,
                error: None,
                error_source: crate::outcome::ErrorSource::Program,
            };
            run.availability.add_operation("c1", &attempt);
        }
        assert_eq!(run.availability.outages().len(), outages);
    }
}

#[test]
fn one_failure_of_each_client_is_only_a_warning_if_the_key_cannot_be_written_again() {
    let twice = ["c1", "c2", "c1"];
    for (clients, others_work, prevents_pass) in
        [(CLIENTS, true, false), (twice, true, true), (twice, false, false)]
    {
        let mut run = ProbedRun::new(PartialOutages::Fail, WORKS);
        run.availability.begin_recovered(run.now);
        run.write("c3", "b", &|_, _| others_work);
        for client in clients.iter() {
            run.write(client, "a", &|_, _| false);
        }
        run.write("c3", "b", WORKS);
        run.availability.skip(&Probe {
            is_brief: false,
            client: "c1".into(),
            server: None,
            task: ProbeOp::WriteKey("a".into()),
        });
        assert_eq!(run.availability.outages(), key("a", prevents_pass));
    }
}
