//! The client of the workload `kafka`, which keeps a position for each key that it is assigned.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};
use stormglass_checker::format::edn::Value;
use stormglass_sim::time::{Instant, sleep};

use super::{Op, Worker};
use crate::maelstrom::client::{Failure, Field};
use crate::maelstrom::history::micro_operations;

/// For how long a client polls at the end.
const FINAL_POLLS: Duration = Duration::from_secs(10);

const MESSAGES: Field = Field {
    name: "msgs",
    form: "an object that has a list of pairs [offset, message] for each key",
    fits: |messages| {
        let is_pair = |pair: &Json| pair.as_array().is_some_and(|pair| pair.len() == 2 && pair[0].is_i64());
        has_only(messages, |pairs| {
            pairs.is_null() || pairs.as_array().is_some_and(|pairs| pairs.iter().all(is_pair))
        })
    },
};

const OFFSETS: Field = Field {
    name: "offsets",
    form: "an object that has an integer for each key",
    fits: |offsets| has_only(offsets, Json::is_i64),
};

fn has_only(object: &Json, fits: impl Fn(&Json) -> bool) -> bool {
    object.as_object().is_some_and(|fields| fields.values().all(fits))
}

impl Worker {
    pub(super) async fn send(&self, key: &str, message: u64) -> Result<Value, Failure> {
        let field = Field { name: "offset", form: "an integer", fits: Json::is_i64 };
        let reply = self.call(json!({"type": "send", "key": key, "msg": message}), Some(field)).await?;
        Ok(micro_operations(&json!([["send", key, [reply.body["offset"], message]]])))
    }

    /// Polls, and commits the highest offsets. The positions advance only if both succeed.
    pub(super) async fn poll(&self) -> Result<Value, Failure> {
        let request = json!({"type": "poll", "offsets": *self.positions.borrow()});
        let mut messages = self.call(request, Some(MESSAGES)).await?.body["msgs"].take();
        let mut highest = BTreeMap::new();
        for (key, pairs) in messages.as_object_mut().into_iter().flatten() {
            if pairs.is_null() {
                *pairs = json!([]);
            }
            let offsets = pairs.as_array().into_iter().flatten().filter_map(|pair| pair[0].as_i64());
            highest.extend(offsets.max().map(|offset| (key.clone(), offset)));
        }
        if !highest.is_empty() {
            self.call(json!({"type": "commit_offsets", "offsets": highest}), None).await?;
        }
        for (key, offset) in highest {
            let mut positions = self.positions.borrow_mut();
            let position = positions.entry(key).or_default();
            *position = offset.saturating_add(1).max(*position);
        }
        Ok(micro_operations(&json!([["poll", messages]])))
    }

    /// A new key is polled from its beginning. Maelstrom's client asks for the committed offsets, too, and does not use them.
    pub(super) async fn assign(&self, keys: &[String]) -> Result<(), Failure> {
        self.call(json!({"type": "list_committed_offsets", "keys": keys}), Some(OFFSETS)).await?;
        let known = self.positions.take();
        self.positions
            .replace(keys.iter().map(|key| (key.clone(), known.get(key).copied().unwrap_or(0))).collect());
        Ok(())
    }

    /// Polls each key's log from its beginning up to the highest offset that a `send` has returned.
    /// Returns false if time ran out and the last request made no progress.
    pub(super) async fn poll_everything(&self) -> bool {
        let mut is_stuck = false;
        let (ends, start) = (self.highest_sent(), Instant::now());
        let is_behind =
            || ends.iter().any(|(key, end)| self.positions.borrow().get(key).is_none_or(|next| next <= end));
        self.perform(Op::Crash, true).await;
        while is_behind() && start.elapsed() < FINAL_POLLS {
            let before = self.positions.borrow().clone();
            let op = if before.is_empty() { Op::Assign(ends.keys().cloned().collect()) } else { Op::Poll };
            self.perform(op, true).await;
            is_stuck = before == *self.positions.borrow();
            if is_stuck {
                sleep(Duration::from_millis(500)).await;
            }
        }
        !is_stuck
    }

    fn highest_sent(&self) -> BTreeMap<String, i64> {
        let mut ends = BTreeMap::new();
        for operation in &self.client.network.journal.borrow().history.recorder.operations {
            let step = operation.answer().and_then(|answer| answer.items()?.first()?.items());
            if let Some([_, Value::Text(key), Value::List(sent)]) = step
                && let [Value::Int(offset), _] = sent[..]
            {
                let end = ends.entry(key.clone()).or_insert(offset);
                *end = offset.max(*end);
            }
        }
        ends
    }
}
