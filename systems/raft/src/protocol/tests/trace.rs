//! The notation of the scripts: messages, state changes and answers as lines of text. An entry is written
//! `index@term`.

use std::collections::BTreeSet;

use super::cluster::{Body, Message};
use crate::message::{
    AppendEntries, Appended, Configuration, Installed, Outcome, PreVote, Reply, Request, RequestVote,
    ServerId, Vote,
};
use crate::protocol::Answer;
use crate::spec::{Mark, Observation};

pub(super) fn message(message: &Message) -> String {
    let text = match &message.body {
        Body::Request(request) => self::request(request),
        Body::Reply(reply) => self::reply(reply),
    };
    format!("n{} → n{} {text}", message.from, message.to)
}

fn request(request: &Request) -> String {
    match request {
        Request::PreVote(PreVote { term, last_index, last_term }) => {
            format!("PreVote term={term} last={last_index}@{last_term}")
        }
        Request::RequestVote(RequestVote { term, last_index, last_term, transfer }) => {
            let transfer = if *transfer { " transfer" } else { "" };
            format!("RequestVote term={term} last={last_index}@{last_term}{transfer}")
        }
        Request::AppendEntries(AppendEntries { term, prev_index, prev_term, entries, commit, .. }) => {
            let entries = list(entries.iter().map(|entry| format!("{}@{}", entry.index, entry.term)));
            format!(
                "AppendEntries term={term} prev={prev_index}@{prev_term} entries=[{entries}] commit={commit}"
            )
        }
        Request::InstallSnapshot(request) => {
            let (meta, end) = (&request.meta, request.offset + request.chunk.len() as u64);
            format!(
                "InstallSnapshot term={} last={}@{} bytes {} to {end} of {}",
                request.term, meta.last_index, meta.last_term, request.offset, request.total
            )
        }
        Request::TimeoutNow(request) => format!("TimeoutNow term={}", request.term),
    }
}

fn reply(reply: &Reply) -> String {
    let vote = |Vote { term, granted }: &Vote| {
        format!("term={term} {}", if *granted { "granted" } else { "refused" })
    };
    match reply {
        Reply::PreVote(reply) => format!("PreVote {}", vote(reply)),
        Reply::Vote(reply) => format!("Vote {}", vote(reply)),
        Reply::Appended(Appended { term, outcome, .. }) => match outcome {
            Outcome::Matched(index) => format!("Appended term={term} matched={index}"),
            Outcome::Conflict { term: Some(conflict), first, refused } => {
                format!("Appended term={term} conflict at {refused}: term {conflict} from {first} on")
            }
            Outcome::Conflict { term: None, first, refused } => {
                format!("Appended term={term} conflict at {refused}: log ends before {first}")
            }
            Outcome::Stale => format!("Appended term={term} refused"),
        },
        Reply::Installed(Installed { term, last_index, next, .. }) => match next {
            Some(next) => format!("Installed term={term} last={last_index} next={next}"),
            None => format!("Installed term={term} last={last_index} refused"),
        },
    }
}

/// Returns the line of a state change, or `None` if it is not shown.
pub(super) fn observation(seen: &Observation) -> Option<String> {
    Some(match seen {
        Observation::TermRose { server, term } => format!("n{server} enters term {term}"),
        Observation::Voted { server, term, candidate } => {
            format!("n{server} votes for n{candidate} in term {term}")
        }
        Observation::Leads { server, term, votes } => {
            format!("n{server} leads term {term} with the votes of {}", servers(votes.iter().copied()))
        }
        Observation::SteppedDown { server, term } => format!("n{server} no longer leads term {term}"),
        Observation::Log { server, from, marks } if marks.is_empty() => {
            format!("n{server} removes entries from {from} on")
        }
        Observation::Log { server, marks, .. } => {
            let mark = |mark: &Mark| format!("{}@{}", mark.index, mark.term);
            format!("n{server} appends {}", list(marks.iter().map(mark)))
        }
        Observation::Configured { server, config, .. } => {
            format!("n{server} uses {}", configuration(config))
        }
        Observation::Committed { server, index, .. } => format!("n{server} commits {index}"),
        Observation::Compacted { server, index } => format!("n{server} compacts its log up to {index}"),
        Observation::Installed { server, index, term, keep_suffix } => {
            let rest = if *keep_suffix { "keeps the entries after it" } else { "removes its log" };
            format!("n{server} installs the snapshot up to {index}@{term} and {rest}")
        }
        _ => return None,
    })
}

pub(super) fn configuration(config: &Configuration) -> String {
    let part = |name: &str, ids: &BTreeSet<ServerId>| match ids.is_empty() {
        true => String::new(),
        false => format!(", {name} {}", servers(ids.iter().copied())),
    };
    let voters = servers(config.voters.iter().copied());
    format!("voters {voters}{}{}", part("outgoing", &config.outgoing), part("learners", &config.learners))
}

pub(super) fn answer(answer: &Answer) -> String {
    match answer {
        Answer::Proposed { index, term, .. } => format!("proposed as {index}@{term}"),
        Answer::Refused { why, .. } => format!("refused, {why}"),
        Answer::ReadAt { index, .. } => format!("read permitted at {index}"),
        Answer::Transferred { .. } => "leadership transferred".into(),
        Answer::NotTransferred { .. } => "leadership not transferred".into(),
    }
}

fn servers(ids: impl Iterator<Item = ServerId>) -> String {
    list(ids.map(|id| format!("n{id}")))
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(" ")
}
