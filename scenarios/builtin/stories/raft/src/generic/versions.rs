//! A workload and a model for versioned keys. Every write increments the version of its key. A conditional put succeeds
//! only if the key still has the version that the clients last saw.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_harness::checker::models::versioned_kv::{Input, Output};
use stormglass_harness::checker::{Model, Next};
use stormglass_harness::cluster::{Cluster, OpError, StoreOp, Workload};

use super::Clerk;

/// A key has few operations, since those with unknown outcomes make the check expensive.
const OPERATIONS_PER_KEY: u64 = 14;

/// All appends are equal, which a store must not take for a resend.
const SUFFIX: &str = "+";

#[derive(Clone, Debug)]
struct Op {
    key: String,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    Get,
    Append,
    Set(String),
    PutAt { value: String, version: u64 },
}

/// A missing key has the version 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Entry {
    value: String,
    version: u64,
}

#[derive(Clone)]
struct Versions;

impl Model for Versions {
    type State = Entry;
    type Input = Op;
    type Output = Output;

    fn init(&self) -> Entry {
        Entry::default()
    }

    fn step(&self, entry: &Entry, op: &Op, seen: Option<&Output>) -> Next<Entry> {
        let written = |value: &str| Entry { value: value.into(), version: entry.version + 1 };
        let (next, expected) = match &op.kind {
            Kind::Append => (written(&format!("{}{SUFFIX}", entry.value)), Output::Ok),
            Kind::Set(value) => (written(value), Output::Ok),
            Kind::PutAt { value, version } if *version == entry.version => (written(value), Output::Ok),
            _ if entry.version == 0 => (entry.clone(), Output::NoKey),
            Kind::PutAt { .. } => (entry.clone(), Output::Version),
            Kind::Get => {
                (entry.clone(), Output::Value { value: entry.value.as_str().into(), version: entry.version })
            }
        };
        if seen.is_none_or(|seen| *seen == expected) { Next::One(next) } else { Next::Nowhere }
    }

    fn key<'a>(&self, op: &'a Op) -> Option<&'a str> {
        Some(&op.key)
    }

    fn read_only(&self, op: &Op, seen: Option<&Output>) -> bool {
        matches!(op.kind, Kind::Get) || seen.is_some_and(|seen| *seen != Output::Ok)
    }
}

pub(super) async fn run<C: Clerk>(
    cluster: Cluster,
    connect: impl AsyncFn(u64) -> Result<C, OpError> + 'static,
) {
    let seen = Rc::<RefCell<BTreeMap<String, u64>>>::default();
    let (latest, mut count) = (seen.clone(), 0);
    let workload = Workload::new(Versions, move |draw| {
        count += 1;
        let (key, value) = (format!("k{}", count / OPERATIONS_PER_KEY), draw.unique().to_string());
        let kind = match draw.below(6) {
            _ if draw.is_read() => Kind::Get,
            0 => Kind::Append,
            1 => Kind::Set(value),
            _ => Kind::PutAt { value, version: latest.borrow().get(&key).copied().unwrap_or(0) },
        };
        Op { key, kind }
    });
    let call = async move |clerk: &mut C, op: Op| {
        let output = perform(clerk, op.clone()).await?;
        match output {
            Output::Value { version, .. } => _ = seen.borrow_mut().insert(op.key, version),
            Output::Ok => *seen.borrow_mut().entry(op.key).or_default() += 1,
            _ => {}
        }
        Ok(output)
    };
    cluster.run_with(workload, connect, call).await;
}

async fn perform(clerk: &mut impl Clerk, Op { key, kind }: Op) -> Result<Output, OpError> {
    let write = match kind {
        Kind::Get => return clerk.call_versioned(Input::Get { key: key.into() }).await,
        Kind::PutAt { value, version } => {
            return clerk.call_versioned(Input::Put { key: key.into(), value: value.into(), version }).await;
        }
        Kind::Append => StoreOp::Append { key, value: SUFFIX.into() },
        Kind::Set(value) => StoreOp::Put { key, value },
    };
    clerk.call(write).await.map(|_| Output::Ok).map_err(|_| OpError::Unknown)
}
