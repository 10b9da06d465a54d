//! Notes which classes of requests a run has made, and which of them fail again although they have recovered.

use super::{Attempt, Availability, OpCategory};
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
    pub(crate) classes: Vec<RequestClass>,
    /// The classes that have failed for a client after it had recovered. Its first failure, as on a connection from
    /// before the faults, does not count.
    pub(crate) relapsed: Vec<RequestClass>,
    pub(crate) requests: u64,
    /// The sample that is being taken.
    pub(crate) sample: Option<LoadSample>,
}

impl Availability {
    pub(super) fn add_to_load(&mut self, client: &str, operation: &Attempt) {
        let (class, has_failed) = (operation.class(), !operation.ending.is_answer());
        self.load.requests += 1;
        if let Some(sample) = &mut self.load.sample {
            sample.requests += 1;
            sample.failures += u64::from(has_failed);
            if let Some(text) = operation.error.as_ref().filter(|_| has_failed) {
                sample.errors.add(QuotedError {
                    subject: "",
                    text,
                    count: 1,
                    source: operation.error_source,
                });
            }
        }
        if has_failed
            && !self.load.relapsed.contains(&class)
            && self.recovered_clients(&class).iter().any(|name| name == client)
        {
            self.load.relapsed.push(class.clone());
        }
        if !self.load.classes.contains(&class) {
            self.load.classes.push(class);
        }
    }

    /// Returns the clients for which an operation like those of `class`, of any size, has succeeded since the recovery.
    pub(crate) fn recovered_clients(&self, class: &RequestClass) -> Vec<String> {
        self.recovered_at(match class.name() {
            Some(name) if self.category_of(class).is_some() => RequestKind::Operation(name.to_owned()),
            _ if matches!(class, RequestClass::Read(_)) => RequestKind::Read,
            _ => RequestKind::Write,
        })
    }

    /// Returns the clients that have written since the recovery.
    pub(crate) fn recovered_writers(&self) -> Vec<String> {
        self.recovered_at(RequestKind::Write)
    }

    fn recovered_at(&self, request: RequestKind) -> Vec<String> {
        let capability = Capability::Clients(request);
        let recovered = self.scope.clients.iter().filter(|it| self.attempts(&capability, it).has_recovered);
        recovered.map(|client| client.name.clone()).collect()
    }

    /// Returns the category of a class, unless it is a plain read or write.
    pub(crate) fn category_of(&self, class: &RequestClass) -> Option<OpCategory> {
        self.scope.category_of(class.name()?)
    }
}
