//! Counts the errors of a sample of ordinary requests, and decides whether one sample has more of them than another.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ErrorCounts, Health, QuotedError};

/// Requests of a workload that are alike in name and size, and so should fail equally often.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestClass {
    /// An operation with this name that changes nothing.
    Read(String),
    /// An operation with this name that writes at most one key.
    Write(String),
    /// An operation with this name that writes several keys.
    WideWrite(String),
    /// Any write of a large value below [`HUGE`](Self::HUGE) bytes.
    LargeValue,
    /// Any write of a value that is larger still.
    HugeValue,
    /// A plain read or write of the watch, which sends them seconds apart.
    Sparse,
}

impl RequestClass {
    /// The number of bytes from which a value is huge.
    pub const HUGE: usize = 16 << 10;

    pub(crate) fn is_small(&self) -> bool {
        matches!(self, Self::Read(_) | Self::Write(_) | Self::Sparse)
    }

    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Read(name) | Self::Write(name) | Self::WideWrite(name) => Some(name),
            Self::LargeValue | Self::HugeValue | Self::Sparse => None,
        }
    }
}

impl fmt::Display for RequestClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(name) | Self::Write(name) => write!(f, "`{name}`"),
            Self::WideWrite(name) => write!(f, "`{name}` of several keys"),
            Self::LargeValue => f.write_str("write of a large value"),
            Self::HugeValue => write!(f, "write of {} KiB or more", Self::HUGE >> 10),
            Self::Sparse => f.write_str("request in the following minutes"),
        }
    }
}

/// The outcomes of requests of one class, which were sent while no fault was active.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LoadSample {
    pub(crate) class: RequestClass,
    /// The number of clients that took part.
    pub(crate) clients: usize,
    /// The number of requests in the run before this sample. They may have used up a resource.
    pub(crate) earlier: u64,
    pub(crate) requests: u64,
    /// The number of requests without an answer.
    pub(crate) failures: u64,
    pub(crate) errors: ErrorCounts,
}

/// How far two shares of errors must be apart.
#[derive(Clone, Copy)]
pub(crate) enum Confidence {
    /// Far enough to gather more evidence.
    Hint,
    /// Too far for chance, which explains about one such difference in 4,000.
    Verdict,
}

impl LoadSample {
    pub(crate) fn new(class: RequestClass) -> Self {
        Self { class, clients: 0, earlier: 0, requests: 0, failures: 0, errors: ErrorCounts::default() }
    }

    pub(crate) fn clear(&mut self) {
        (self.requests, self.failures, self.errors) = Default::default();
    }

    /// Returns `Broken` if more requests fail than in `before`. A correct system may refuse a share of them, and errors
    /// come in bursts, so the share of all errors, or of one kind, must also have doubled.
    pub(crate) fn compared_with(&self, before: &LoadSample, confidence: Confidence) -> Health {
        let standard_errors = match confidence {
            Confidence::Hint => 1.0,
            Confidence::Verdict => 3.5,
        };
        let [requests, requests_before] = [self.requests as f64, before.requests as f64];
        // This is the one-sided test of two proportions.
        let has_grown = |count: u64, count_before: u64, factor: f64| {
            let [share, share_before] = [count as f64 / requests, count_before as f64 / requests_before];
            let pooled = (count + count_before) as f64 / (requests + requests_before);
            let variance = pooled * (1.0 - pooled) * (1.0 / requests + 1.0 / requests_before);
            share > factor * share_before && share - share_before >= standard_errors * variance.sqrt()
        };
        let is_worse = has_grown(self.failures, before.failures, 1.0)
            && (has_grown(self.failures, before.failures, 2.0)
                || self.errors.all().any(|error| has_grown(error.count, before.count_of(error), 2.0)));
        match is_worse {
            _ if self.requests == 0 || before.requests == 0 && self.failures > 0 => Health::NoEvidence,
            // If more clients work, the roles are spread over more servers, each of which refuses what others serve.
            true if self.clients > before.clients => Health::NoEvidence,
            true => Health::Broken,
            false => Health::Healthy,
        }
    }

    /// Returns the error that has grown most, compared with a sample of the same size.
    pub(crate) fn telling_error(&self, before: &LoadSample) -> Option<String> {
        let growth = |error: &QuotedError<'_>| error.count.saturating_sub(before.count_of(*error));
        self.errors.all().max_by_key(growth).map(|error| error.text.to_owned())
    }

    /// Returns the percentage of requests that have failed.
    pub(crate) fn percent(&self) -> u64 {
        100 * self.failures / self.requests.max(1)
    }

    fn count_of(&self, error: QuotedError<'_>) -> u64 {
        self.errors.all().filter(|own| own.is_like(error)).map(|own| own.count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(aborts: u64, refusals: u64) -> LoadSample {
        let (mut errors, source) = (ErrorCounts::default(), crate::outcome::ErrorSource::Program);
        errors.add(QuotedError {
            subject: "",
            text: &format!("{aborts} was aborted"),
            count: aborts,
            source,
        });
        errors.add(QuotedError { subject: "", text: "refused", count: refusals, source });
        let class = RequestClass::LargeValue;
        LoadSample { class, clients: 3, earlier: 0, requests: 300, failures: aborts + refusals, errors }
    }

    #[test]
    fn only_a_clear_growth_of_errors_is_worse() {
        let compare = |after: LoadSample, before| after.compared_with(&before, Confidence::Verdict);
        let empty = || LoadSample { requests: 0, ..sample(0, 0) };
        assert_eq!(compare(sample(0, 15), sample(0, 0)), Health::Broken);
        assert_eq!(compare(sample(90, 75), sample(120, 0)), Health::Broken);
        assert_eq!(compare(sample(0, 0), sample(0, 0)), Health::Healthy);
        assert_eq!(compare(sample(0, 5), sample(0, 0)), Health::Healthy);
        assert_eq!(compare(sample(180, 0), sample(120, 0)), Health::Healthy);
        assert_eq!(compare(sample(0, 130), sample(120, 0)), Health::Healthy);
        assert_eq!(compare(sample(0, 200), LoadSample { clients: 1, ..sample(0, 0) }), Health::NoEvidence);
        assert_eq!(compare(sample(0, 200), empty()), Health::NoEvidence);
        assert_eq!(compare(empty(), sample(0, 0)), Health::NoEvidence);
        assert_eq!(sample(90, 75).telling_error(&sample(120, 0)).unwrap(), "refused");
    }
}
