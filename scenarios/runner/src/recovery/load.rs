//! Notes which classes of requests a run has made, and counts those of their errors that no fault explains.

use super::{Attempt, AttemptCounts, Availability, OpCategory, Participant};
use crate::outcome::{Capability, LoadSample, QuotedError, RequestClass, RequestKind};

/// Which of the workload's own operations a probe accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WantedOp {
    /// One of this class.
    Of(RequestClass),
    /// One of any class but these.
    Except(Vec<RequestClass>),
}

impl WantedOp {
    pub(crate) const ANY: Self = Self::Except(Vec::new());

    pub(crate) fn accepts(&self, class: &RequestClass) -> bool {
        match self {
            Self::Of(wanted) => wanted == class,
            Self::Except(others) => !others.contains(class),
        }
    }
}

/// What a run has seen of its ordinary load.
#[derive(Debug, Default)]
pub(crate) struct LoadRecord {
    /// For each class, the requests of clients that had recovered. A client's first failure, as on a connection from
    /// before the faults, therefore does not count.
    pub(crate) observed: Vec<LoadSample>,
    pub(crate) requests: u64,
    /// The sample that is being taken.
    pub(crate) sample: Option<LoadSample>,
}

impl LoadRecord {
    pub(crate) fn classes(&self) -> Vec<RequestClass> {
        self.observed.iter().map(|sample| sample.class.clone()).collect()
    }
}

fn add(sample: &mut LoadSample, operation: &Attempt) {
    sample.requests += 1;
    if !operation.ending.is_answer() {
        sample.failures += 1;
        if let Some(text) = &operation.error {
            sample.errors.add(QuotedError { subject: "", text, count: 1, source: operation.error_source });
        }
    }
}

impl Availability {
    /// Counts an operation in the current sample, and in its class unless a fault may explain its failure. Call it
    /// before `add_operation` changes the client's earlier attempts. It `is_undisturbed` if no fault was active.
    pub(crate) fn add_to_load(&mut self, client: &str, operation: &Attempt, is_undisturbed: bool) {
        let class = operation.class();
        let earlier = self.scope.clients.iter().find(|other| other.name == client);
        let earlier = earlier.map_or(AttemptCounts::NONE, |client| self.attempts_like(&class, client));
        let (has_recovered, has_just_worked) = (earlier.has_recovered, earlier.works());
        let LoadRecord { observed, requests, sample } = &mut self.load;
        *requests += 1;
        sample.iter_mut().for_each(|sample| add(sample, operation));
        let index = observed.iter().position(|sample| sample.class == class).unwrap_or_else(|| {
            observed.push(LoadSample::new(class));
            observed.len() - 1
        });
        // No probe is large, so a large request that has failed during the storm counts until another succeeds.
        let observed = &mut observed[index];
        let is_large = !observed.class.is_small();
        if is_large && !has_recovered && operation.ending.is_answer() {
            observed.clear();
        } else if has_recovered || is_large && is_undisturbed && has_just_worked {
            add(observed, operation);
        }
    }

    /// Returns the clients for which an operation like those of `class`, of any size, has succeeded since the recovery.
    pub(crate) fn recovered_clients(&self, class: &RequestClass) -> Vec<String> {
        let recovered =
            self.scope.clients.iter().filter(|client| self.attempts_like(class, client).has_recovered);
        recovered.map(|client| client.name.clone()).collect()
    }

    /// Returns the clients that have written since the recovery.
    pub(crate) fn recovered_writers(&self) -> Vec<String> {
        // This class has no name, and so stands for any plain write.
        self.recovered_clients(&RequestClass::LargeValue)
    }

    /// Returns `sample` as it stands now, with the number of clients and of earlier requests.
    pub(crate) fn in_context(&self, sample: LoadSample) -> LoadSample {
        let clients = self.recovered_clients(&sample.class).len();
        LoadSample { clients, earlier: self.load.requests, ..sample }
    }

    fn attempts_like(&self, class: &RequestClass, client: &Participant) -> &AttemptCounts {
        let request = match class.name() {
            Some(name) if self.category_of(class).is_some() => RequestKind::Operation(name.to_owned()),
            _ if matches!(class, RequestClass::Read(_)) => RequestKind::Read,
            _ => RequestKind::Write,
        };
        self.attempts(&Capability::Clients(request), client)
    }

    /// Returns the category of a class, unless it is a plain read or write.
    pub(crate) fn category_of(&self, class: &RequestClass) -> Option<OpCategory> {
        self.scope.category_of(class.name()?)
    }
}
