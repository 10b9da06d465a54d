//! Tests of the controller, with stores whose answers are scripted.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_base::retry::Unanswered;
use stormglass_kv::client::VersionedKv;
use stormglass_kv::message::{Version, Versioned};
use stormglass_kv::protocol::PutError;
use stormglass_sim::time::Instant;
use stormglass_sim::{Seed, Sim};

use super::controller::{CURRENT, ChangeOutcome, Controller, ControllerConfig, NEXT, parse, text};
use super::lease::{LEASE, parse_lease};
use crate::bugs::Bugs;
use crate::message::{Config, ConfigChange, Gid};
use crate::protocol::{Grant, LeaseConfig};

/// A store in which another controller's configuration is posted as soon as something has been put.
struct Contended {
    first: Config,
    theirs: Config,
    error: PutError,
    was_put: Cell<bool>,
}

impl VersionedKv for Contended {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        let found = if key == CURRENT { Some(&self.first) } else { Some(&self.theirs) };
        let found = found.filter(|_| key == CURRENT || self.was_put.get());
        Ok(found.map(|config| Versioned { value: text(config), version: 1 }))
    }

    async fn put(&self, _: &str, _: &str, _: Version) -> Result<(), PutError> {
        self.was_put.set(true);
        Err(self.error)
    }
}

fn join(config: &Config, gid: Gid) -> Config {
    let groups = [(gid, vec![format!("g{gid}:1")])];
    config.after(&ConfigChange::Join(groups.into()), Bugs::NONE, 0).unwrap()
}

#[test]
fn a_put_without_a_clear_result_leaves_the_outcome_unknown() {
    let first = join(&Config::empty(2), 1);
    let (mine, other) = (join(&first, 2), join(&first, 3));
    let outcome = |error, theirs: &Config| {
        let (first, theirs) = (first.clone(), theirs.clone());
        let store = Contended { first, theirs, error, was_put: Cell::new(false) };
        Controller::new(store, ControllerConfig::default()).change_to(&mine).now_or_never()
    };
    assert_eq!(outcome(PutError::Maybe, &join(&mine, 4)), Some(ChangeOutcome::Unknown));
    assert_eq!(outcome(PutError::Unknown, &join(&mine, 4)), Some(ChangeOutcome::Unknown));
    assert_eq!(outcome(PutError::Maybe, &other), Some(ChangeOutcome::Lost), "each number is posted once");
    assert_eq!(outcome(PutError::Version, &join(&mine, 4)), Some(ChangeOutcome::Lost));
}

/// A store that answers a limited number of reads.
struct Silent {
    current: Config,
    reads: Cell<usize>,
}

impl VersionedKv for Silent {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        self.reads.set(self.reads.get().checked_sub(1).ok_or(Unanswered)?);
        let found = (key == CURRENT).then(|| Versioned { value: text(&self.current), version: 1 });
        Ok(found)
    }

    async fn put(&self, key: &str, _: &str, _: Version) -> Result<(), PutError> {
        if key == NEXT { Ok(()) } else { Err(PutError::Unknown) }
    }
}

#[test]
fn a_silent_store_leaves_the_outcome_unknown() {
    let current = join(&Config::empty(2), 1);
    // The configurations assign the same shards, so that only the store is needed.
    let next = current.after(&ConfigChange::Move(0, 1), Bugs::NONE, 0).unwrap();
    let controller = |reads| {
        let store = Silent { current: current.clone(), reads: Cell::new(reads) };
        Controller::new(store, ControllerConfig::default())
    };
    for reads in 0..4 {
        assert_eq!(
            controller(reads).change_to(&next).now_or_never(),
            Some(ChangeOutcome::Unknown),
            "{reads}"
        );
    }
    assert_eq!(controller(0).recover().now_or_never(), Some(ChangeOutcome::Unknown));
    assert_eq!(controller(1).recover().now_or_never(), Some(ChangeOutcome::Unknown));
    assert_eq!(controller(2).recover().now_or_never(), Some(ChangeOutcome::Changed));
}

const DURATION: Duration = Duration::from_secs(1);

/// A store that answers at once. If `thief` is set, another controller takes the lease as soon as a
/// configuration is posted, and the next put never returns.
#[derive(Default)]
struct Shared {
    stored: RefCell<BTreeMap<String, Versioned>>,
    thief: Option<u64>,
}

impl Shared {
    fn set(&self, key: &str, value: String) {
        let version = self.stored.borrow().get(key).map_or(0, |found| found.version) + 1;
        self.stored.borrow_mut().insert(key.into(), Versioned { value, version });
    }

    fn lease(&self, holder: Option<u64>) {
        self.set(LEASE, serde_json::to_string(&Grant { holder, duration: DURATION }).unwrap());
    }

    fn value(&self, key: &str) -> String {
        self.stored.borrow().get(key).map(|found| found.value.clone()).unwrap_or_default()
    }

    fn controller(self: &Rc<Self>) -> Controller<Rc<Self>> {
        let lease = Some(LeaseConfig { duration: DURATION, drift_ppm: 1000 });
        Controller::new(self.clone(), ControllerConfig { lease, ..ControllerConfig::default() })
    }
}

impl VersionedKv for Shared {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        Ok(self.stored.borrow().get(key).cloned())
    }

    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        if key == CURRENT && self.thief.is_some() {
            pending::<()>().await;
        }
        if self.stored.borrow().get(key).map_or(0, |found| found.version) != version {
            return Err(PutError::Version);
        }
        self.set(key, value.to_owned());
        if key == NEXT && self.thief.is_some() {
            self.lease(self.thief);
        }
        Ok(())
    }
}

/// Configurations 1 to 3, which assign the same shards.
fn chain() -> [Config; 3] {
    let first = join(&Config::empty(2), 1);
    let after = |config: &Config| config.after(&ConfigChange::Move(0, 1), Bugs::NONE, 0).unwrap();
    let second = after(&first);
    [first, second.clone(), after(&second)]
}

#[test]
fn a_controller_waits_for_an_abandoned_lease_and_completes_the_change() {
    let [first, second, third] = chain();
    let outcome = Sim::new(Seed(1)).run(move |_| async move {
        let store = Rc::new(Shared::default());
        store.set(CURRENT, text(&first));
        store.set(NEXT, text(&second));
        store.lease(Some(7));
        let began = Instant::now();
        assert_eq!(store.controller().change_to(&third).await, ChangeOutcome::Changed);
        let waited = began.elapsed();
        assert!(DURATION <= waited && waited < DURATION * 2, "{waited:?}");
        assert_eq!(parse(&store.value(CURRENT)), Some(third));
        assert_eq!(parse_lease(&store.value(LEASE)).unwrap().holder, None, "released");
        let began = Instant::now();
        assert_eq!(store.controller().recover().await, ChangeOutcome::Changed);
        assert_eq!(began.elapsed(), Duration::ZERO, "the lease is free");
    });
    outcome.unwrap();
}

#[test]
fn a_controller_that_loses_its_lease_stops() {
    let [first, second, _] = chain();
    let outcome = Sim::new(Seed(1)).run(move |_| async move {
        let store = Rc::new(Shared { thief: Some(7), ..Shared::default() });
        store.set(CURRENT, text(&first));
        assert_eq!(store.controller().change_to(&second).await, ChangeOutcome::Unknown);
        assert_eq!(parse(&store.value(CURRENT)), Some(first));
        assert_eq!(parse_lease(&store.value(LEASE)).unwrap().holder, Some(7));
    });
    outcome.unwrap();
}
