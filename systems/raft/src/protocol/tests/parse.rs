//! Messages as the scripts write them.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::str::FromStr;

use bytes::Bytes;

use super::cluster::Body;
use super::voters;
use crate::message::{
    AppendEntries, Appended, Entry, InstallSnapshot, Installed, Outcome, Payload, PreVote, Reply, Request,
    RequestVote, SnapshotMeta, TimeoutNow, Vote,
};

/// Numbers in quotes: "1 2 3".
#[derive(Debug, Clone, Default)]
pub(super) struct Numbers(pub(super) Vec<u64>);

impl FromStr for Numbers {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split_whitespace().map(str::parse).collect::<Result<_, _>>().map(Numbers)
    }
}

/// Key/value arguments.
pub(super) type Fields = BTreeMap<String, String>;

/// Parses a message whose fields are named as in the output. `round` is the current heartbeat round of a
/// leader that receives it.
pub(super) fn parse_message(kind: &str, fields: &Fields, round: u64) -> Result<Body, Box<dyn Error>> {
    let number = |name: &str| fields.get(name).map_or(Ok(0), |value| value.parse::<u64>());
    let flag = |name: &str| fields.get(name).is_some_and(|value| value == "true");
    let entry = |name: &str| -> Result<(u64, u64), Box<dyn Error>> {
        let text = fields.get(name).map_or("0@0", String::as_str);
        let (index, term) = text.split_once('@').ok_or("write INDEX@TERM")?;
        Ok((index.parse()?, term.parse()?))
    };
    let known: BTreeSet<&str> = [
        "term", "last", "transfer", "granted", "prev", "entries", "commit", "matched", "from", "to", "total",
        "next",
    ]
    .into();
    if let Some(unknown) = fields.keys().find(|name| !known.contains(name.as_str())) {
        return Err(format!("unknown field {unknown}").into());
    }
    let term = number("term")?;
    Ok(match kind {
        "PreVote" if fields.contains_key("granted") => {
            Body::Reply(Reply::PreVote(Vote { term, granted: flag("granted") }))
        }
        "PreVote" => {
            let (last_index, last_term) = entry("last")?;
            Body::Request(Request::PreVote(PreVote { term, last_index, last_term }))
        }
        "RequestVote" => {
            let (last_index, last_term) = entry("last")?;
            let request = RequestVote { term, last_index, last_term, transfer: flag("transfer") };
            Body::Request(Request::RequestVote(request))
        }
        "Vote" => Body::Reply(Reply::Vote(Vote { term, granted: flag("granted") })),
        "TimeoutNow" => Body::Request(Request::TimeoutNow(TimeoutNow { term })),
        "AppendEntries" => {
            let (prev_index, prev_term) = entry("prev")?;
            let terms: Numbers = fields.get("entries").map_or("", String::as_str).parse()?;
            let new = |(index, term): (u64, u64)| Entry {
                index,
                term,
                payload: Payload::Command(Bytes::from(format!("c{index}.{term}"))),
            };
            let entries = (prev_index + 1..).zip(terms.0).map(new).collect();
            let commit = number("commit")?;
            Body::Request(Request::AppendEntries(AppendEntries {
                term,
                prev_index,
                prev_term,
                entries,
                commit,
                round: 1,
            }))
        }
        "Appended" => {
            let matched = fields.get("matched").map(|value| value.parse()).transpose()?;
            let outcome = matched.map_or(Outcome::Stale, Outcome::Matched);
            Body::Reply(Reply::Appended(Appended { term, outcome, round }))
        }
        "InstallSnapshot" => {
            let (last_index, last_term) = entry("last")?;
            let meta = SnapshotMeta { last_index, last_term, config: voters(1..=3) };
            let (offset, total) = (number("from")?, number("total")?);
            let chunk = Bytes::from(vec![b'x'; usize::try_from(number("to")? - offset)?]);
            let request = InstallSnapshot { term, meta, total, offset, chunk, round: 1 };
            Body::Request(Request::InstallSnapshot(request))
        }
        "Installed" => {
            let next = fields.get("next").map(|value| value.parse()).transpose()?;
            Body::Reply(Reply::Installed(Installed { term, last_index: number("last")?, next, round }))
        }
        _ => return Err(format!("unknown message {kind}").into()),
    })
}
