//! How a replica falsifies its messages. It signs them with its own key, and at times in the name of another replica, which
//! must not help.
//!
//! The false batch is always the empty one, so that lying replicas agree on it without a word.

use stormglass_pbft::message::{
    Batch, Change, Message, NewView, Order, Phase, Reply, Request, Signed, State, ViewChange, Vote,
};
use stormglass_signature::{Digest, SecretKey};

/// The number of replicas of the smallest group.
const SMALLEST: u32 = 4;

/// A lying replica.
pub(super) struct Forger {
    pub(super) id: u32,
    pub(super) key: SecretKey,
}

impl Forger {
    /// Returns a false version of a message, and what is false about it. `way` decides between several.
    pub(super) fn falsify(&self, message: &Message, way: u64) -> Option<(Message, String)> {
        match message {
            Message::PrePrepare(vote, batch) => Some(self.proposal(vote.value, batch)),
            Message::Vote(vote) => Some(self.vote(vote.value, way)),
            Message::Checkpoint(vote) => {
                let mut value = vote.value;
                value.digest = nothing();
                Some((Message::Checkpoint(self.sign(value)), format!("has another state at {}", value.seq)))
            }
            Message::ViewChange(change) => {
                let change = ViewChange { prepared: Vec::new(), ..change.value.clone() };
                let text = format!("has prepared nothing before view {}", change.view);
                Some((Message::ViewChange(self.sign(change)), text))
            }
            Message::NewView(new) => self.new_view(&new.value, way),
            Message::State(proof, _) => {
                Some((Message::State(proof.clone(), State::default()), "gives an empty state".into()))
            }
            Message::Committed(votes, _) => {
                Some((Message::Committed(votes.clone(), Batch::new()), "gives an empty batch".into()))
            }
            Message::Reply(reply) => {
                let wrong = reply.value.result.as_ref().map_or(Some("wrong".to_owned()), |_| None);
                let text = format!("replies {wrong:?} to request {}", reply.value.timestamp);
                let reply = Reply { result: wrong, ..reply.value.clone() };
                Some((Message::Reply(self.sign(reply)), text))
            }
            Message::Status(status) if way.is_multiple_of(2) => {
                let (stable, prepared) = (Vec::new(), Vec::new());
                let change = ViewChange { view: status.view + 1 + way % 3, stable, prepared };
                let text = format!("wants to enter view {} without a reason", change.view);
                Some((Message::ViewChange(self.sign(change)), text))
            }
            Message::Request(_) | Message::Status(_) => None,
        }
    }

    fn sign<T: stormglass_signature::Signed>(&self, value: T) -> Signed<T> {
        Signed::new(self.id, &self.key, value)
    }

    /// Falsifies a proposal. What is false depends on its number, so that all who are lied to hear the same.
    fn proposal(&self, vote: Vote, batch: &Batch) -> (Message, String) {
        let seq = vote.seq;
        match (seq % 5, batch.first()) {
            (1, _) => {
                let text = format!("proposes nothing with the digest of batch {seq}");
                (Message::PrePrepare(self.sign(vote), Batch::new()), text)
            }
            (2, _) => {
                let vote = Vote { seq: seq + 1_000_000, ..vote };
                let text = format!("proposes batch {seq} as number {}", vote.seq);
                (Message::PrePrepare(self.sign(vote), batch.clone()), text)
            }
            (3, Some(request)) => {
                let client = request.order.client;
                let (key, change) = ("a".to_owned(), Some(Change::Put("invented".to_owned())));
                let order = Order { client, timestamp: request.order.timestamp + 1, key, change };
                let batch = vec![Request { signature: self.key.sign(&order), order }];
                let vote = Vote { digest: Digest::of(&batch), ..vote };
                let text = format!("proposes an invented request as number {seq}");
                (Message::PrePrepare(self.sign(vote), batch), text)
            }
            _ => {
                let vote = Vote { digest: nothing(), ..vote };
                let text = format!("proposes nothing as number {seq} in view {}", vote.view);
                (Message::PrePrepare(self.sign(vote), Batch::new()), text)
            }
        }
    }

    fn vote(&self, vote: Vote, way: u64) -> (Message, String) {
        let vote = Vote { digest: nothing(), ..vote };
        let Vote { phase, view, seq, .. } = vote;
        match way % 8 {
            0 => {
                let by = (self.id + 1) % SMALLEST;
                let text = format!("forges the {phase:?} of replica {by} for nothing as number {seq}");
                (Message::Vote(Signed { by, ..self.sign(vote) }), text)
            }
            1 => {
                let vote = Vote { phase: Phase::Commit, ..vote };
                let text = format!("shows its own signature ten times as proof that number {seq} is nothing");
                (Message::Committed(vec![self.sign(vote); 10], Batch::new()), text)
            }
            2 => {
                let vote = self.sign(Vote { phase: Phase::Commit, ..vote });
                let votes = (0..SMALLEST).map(|by| Signed { by, ..vote.clone() }).collect();
                let text = format!("forges the votes of all others as proof that number {seq} is nothing");
                (Message::Committed(votes, Batch::new()), text)
            }
            _ => {
                let text = format!("sends {phase:?} for nothing as number {seq} in view {view}");
                (Message::Vote(self.sign(vote)), text)
            }
        }
    }

    /// Proposes nothing in place of the first batch of a new view, or forges the view changes of the others.
    fn new_view(&self, new: &NewView, way: u64) -> Option<(Message, String)> {
        let mut new = new.clone();
        if way.is_multiple_of(2) {
            for change in new.view_changes.iter_mut().filter(|change| change.by != self.id) {
                let value = ViewChange { prepared: Vec::new(), ..change.value.clone() };
                *change = Signed { by: change.by, ..self.sign(value) };
            }
            new.pre_prepares.clear();
            let text = format!("begins view {} as if the others had prepared nothing", new.view);
            return Some((Message::NewView(self.sign(new)), text));
        }
        let vote = new.pre_prepares.iter_mut().find(|vote| vote.value.digest != nothing())?;
        *vote = self.sign(Vote { digest: nothing(), ..vote.value });
        let text = format!("begins view {} without batch {}", new.view, vote.value.seq);
        Some((Message::NewView(self.sign(new)), text))
    }
}

/// Returns the digest of the empty batch.
fn nothing() -> Digest {
    Digest::of(&Batch::new())
}
