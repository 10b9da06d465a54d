//! One replica among three that the story plays: it must do exactly its part, and believe nothing that is not proven.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_pbft::message::{
    Batch, Change, Checkpoint, Message, Order, Phase, Request, Signed, State, Status, Vote,
};
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::played::{EVERY, Others, REAL};

pub(super) fn story() -> Story {
    Story::new(
        "pbft/one_replica",
        "A replica does exactly its part in agreements and view changes, and believes only what enough others have signed",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let others = Others::new(&stage);
    stage.client("others", async move {
        others.listen().await;
        // The replica reads its log.
        sleep(Duration::from_millis(50)).await;
        let mut trial = Trial {
            others,
            state: State::default(),
            view: 0,
            seq: 0,
            stable: 0,
            proof: Vec::new(),
            timestamp: 0,
        };
        trial.agree(true).await;
        trial.agree(false).await;
        trial.agree(false).await;
        trial.stabilize().await;
        trial.catch_up().await;
        trial.take_state().await;
        trial.check_status().await;
        trial.change_views().await;
        trial.agree(true).await;
    });
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// What the group has agreed on.
pub(super) struct Trial {
    pub(super) others: Others,
    /// The state after the batch `seq`.
    pub(super) state: State,
    pub(super) view: u64,
    pub(super) seq: u64,
    /// The number of the stable checkpoint of the real replica.
    pub(super) stable: u64,
    /// Its proof.
    pub(super) proof: Vec<Signed<Checkpoint>>,
    pub(super) timestamp: u64,
}

impl Trial {
    /// Returns a new request of one of two clients.
    pub(super) fn request(&mut self) -> Request {
        self.timestamp += 1;
        let (client, value) = (SecretKey::simulated(10 + self.timestamp % 2), self.timestamp.to_string());
        let change = match self.timestamp % 3 {
            0 => None,
            1 => Some(Change::Append(value)),
            _ => Some(Change::Put(value)),
        };
        let order = Order { client: client.public(), timestamp: self.timestamp, key: "a".to_owned(), change };
        Request { signature: client.sign(&order), order }
    }

    /// Executes a batch, which is the next one. Only requests that are later than the last one of their client have an effect.
    pub(super) fn execute(&mut self, batch: &Batch) {
        self.seq += 1;
        for Order { client, timestamp, key, change } in batch.iter().map(|request| request.order.clone()) {
            let State { objects, replies } = &mut self.state;
            if replies.get(&client).is_some_and(|(last, _)| *last >= timestamp) {
                continue;
            }
            let old = objects.get(&key).cloned();
            let (new, result) = match change {
                None => (old.clone(), old),
                Some(Change::Put(value)) => (Some(value), None),
                Some(Change::Append(value)) => (Some(old.unwrap_or_default() + &value), None),
            };
            objects.extend(new.map(|new| (key, new)));
            replies.insert(client, (timestamp, result));
        }
    }

    /// Returns the checkpoint after the last batch.
    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint { seq: self.seq, digest: Digest::of(&self.state) }
    }

    /// Returns the status of a replica that has the last checkpoint, and has executed this much.
    pub(super) fn status(&self, from: u32, executed: u64) -> Status {
        Status { from, view: self.view, is_active: true, stable: self.stable, executed }
    }

    /// Returns the two others that are not the primary.
    fn backups(&self) -> [u32; 2] {
        let primary = self.others.settings.primary(self.view);
        let others: Vec<u32> = (0..4).filter(|id| ![REAL, primary].contains(id)).collect();
        [others[0], others[1]]
    }

    /// Lets the group agree on the next batch. All votes come before the proposal; or if `is_hard`, the last replica lies, also in the name of
    /// others, so that each other vote is needed.
    async fn agree(&mut self, is_hard: bool) {
        // The last request is a copy.
        let (one, two) = (self.request(), self.request());
        let batch = vec![one.clone(), two, one];
        let (seq, [honest, liar]) = (self.seq + 1, self.backups());
        let primary = self.others.settings.primary(self.view);
        let proposal = Vote { phase: Phase::PrePrepare, view: self.view, seq, digest: Digest::of(&batch) };
        let [prepare, commit] = [Phase::Prepare, Phase::Commit].map(|phase| Vote { phase, ..proposal });
        let vote = |by: u32, vote: Vote| Message::Vote(self.others.sign(by, vote));
        let pre_prepare = Message::PrePrepare(self.others.sign(primary, proposal), batch.clone());
        let (own, last) = ([vote(REAL, prepare), vote(REAL, commit)], vote(primary, commit));
        let (last, mut expected) = if is_hard {
            self.refuse_proposals(proposal, &batch).await;
            self.vote_hard(proposal, &pre_prepare).await;
            (last, Vec::new())
        } else {
            let early = vec![vote(honest, prepare), vote(honest, commit), last];
            self.others.refuses("after votes for an unknown batch", early).await;
            (pre_prepare, own.to_vec())
        };
        self.others.send(vec![last]);
        self.execute(&batch);
        let checkpoint = Message::Checkpoint(self.others.sign(REAL, self.checkpoint()));
        let taken = if seq.is_multiple_of(EVERY) { vec![checkpoint] } else { vec![] };
        expected.extend(taken.clone());
        self.others.expect("after the last message of an agreement", &expected).await;
        let mut signers = [REAL, primary, honest];
        signers.sort_unstable();
        let committed = Message::Committed(self.others.sign_all(&signers, &commit), batch);
        let answer = [taken, vec![committed]].concat();
        self.others.ask("asked for a batch", self.status(liar, seq - 1), &answer).await;
    }

    /// Sends a proposal and all votes but the last, among others that must not count.
    async fn vote_hard(&self, proposal: Vote, pre_prepare: &Message) {
        let (others, [honest, liar]) = (&self.others, self.backups());
        let primary = others.settings.primary(proposal.view);
        let [prepare, commit] = [Phase::Prepare, Phase::Commit].map(|phase| Vote { phase, ..proposal });
        let vote = |by: u32, vote: Vote| Message::Vote(others.sign(by, vote));
        others.send(vec![pre_prepare.clone()]);
        others.expect("after a proposal", &[vote(REAL, prepare)]).await;
        let empty = Vote { digest: Digest::of(&Batch::new()), ..proposal };
        let rival = Message::PrePrepare(others.sign(primary, empty), Batch::new());
        others.refuses("after a second proposal", vec![rival]).await;
        self.refuse_votes(prepare, primary).await;
        others.send(vec![vote(honest, prepare)]);
        others.expect("after two prepares", &[vote(REAL, commit)]).await;
        self.refuse_votes(commit, honest).await;
        let wrong = |vote: Vote| Vote { digest: Digest::default(), ..vote };
        let right = |by: u32| [(by, prepare), (by, commit)];
        let mut votes =
            [right(honest), right(REAL), [(liar, wrong(prepare)), (liar, wrong(commit))]].concat();
        votes.sort_by_key(|(by, vote)| (vote.phase, *by));
        let mut known = vec![pre_prepare.clone()];
        known.extend(votes.into_iter().map(|(by, value)| vote(by, value)));
        others.ask("before the last commit", self.status(honest, proposal.seq - 1), &known).await;
    }

    /// Sends wrong versions of a proposal.
    async fn refuse_proposals(&self, right: Vote, batch: &Batch) {
        let (others, primary, [other, _]) =
            (&self.others, self.others.settings.primary(right.view), self.backups());
        let mut invented = batch.clone();
        invented[1].order.timestamp += 1000;
        let of_invented = Vote { digest: Digest::of(&invented), ..right };
        let by_primary = |vote: Vote| others.sign(primary, vote);
        let high = self.stable + 2 * EVERY;
        let wrong = [
            ("by a backup", others.sign(other, right), batch),
            ("in the name of the primary", Signed { by: primary, ..others.sign(other, right) }, batch),
            ("by no replica", Signed { by: 4, ..by_primary(right) }, batch),
            ("without the requests", by_primary(right), &Batch::new()),
            ("with an invented request", by_primary(of_invented), &invented),
            ("as a vote", by_primary(Vote { phase: Phase::Prepare, ..right }), batch),
            (
                "of the next view",
                others.sign(others.settings.primary(right.view + 1), Vote { view: right.view + 1, ..right }),
                batch,
            ),
            ("that is too high", by_primary(Vote { seq: high + 1, ..right }), batch),
            ("that is too low", by_primary(Vote { seq: self.stable, ..right }), batch),
        ];
        for (what, vote, batch) in wrong {
            let message = Message::PrePrepare(vote, batch.clone());
            others.refuses(&format!("after a proposal {what}"), vec![message]).await;
        }
    }

    /// Sends votes that must not count: those of `done` were counted, or cannot be.
    async fn refuse_votes(&self, right: Vote, done: u32) {
        let (others, [honest, liar]) = (&self.others, self.backups());
        let missing =
            if right.phase == Phase::Prepare { honest } else { others.settings.primary(right.view) };
        let wrong = [
            others.sign(done, right),
            others.sign(done, right),
            others.sign(liar, Vote { digest: Digest::default(), ..right }),
            Signed { by: missing, ..others.sign(liar, right) },
            others.sign(missing, Vote { phase: Phase::PrePrepare, ..right }),
            others.sign(REAL, right),
        ];
        others.refuses("after votes that do not count", wrong.map(Message::Vote).to_vec()).await;
    }

    /// The others have the same checkpoint, but for one that lies.
    async fn stabilize(&mut self) {
        let (checkpoint, [honest, liar]) = (self.checkpoint(), self.backups());
        let vote = |by: u32, value: Checkpoint| Message::Checkpoint(self.others.sign(by, value));
        let false_one = vote(liar, Checkpoint { digest: Digest::default(), ..checkpoint });
        let forged = Message::Checkpoint(Signed { by: honest, ..self.others.sign(liar, checkpoint) });
        let between = vote(honest, Checkpoint { seq: checkpoint.seq + 1, ..checkpoint });
        self.others.refuses("after wrong checkpoints", vec![false_one.clone(), forged, between]).await;
        self.others.refuses("after a second checkpoint", vec![vote(0, checkpoint)]).await;
        let known = [vote(0, checkpoint), vote(REAL, checkpoint), false_one];
        self.others.ask("asked for checkpoints", self.status(honest, self.seq), &known).await;
        self.others.refuses("after a third checkpoint", vec![vote(honest, checkpoint)]).await;
        let proof = self.others.sign_all(&[0, REAL, honest], &checkpoint);
        let all: Vec<Message> = proof.iter().cloned().map(Message::Checkpoint).collect();
        self.others.ask("asked for the proof", self.status(honest, self.seq), &all).await;
        let state = [Message::State(proof, self.state.clone())];
        self.others.ask("asked for the state", self.status(honest, self.seq - 1), &state).await;
        (self.stable, self.proof) = (self.seq, self.others.sign_all(&[0, REAL, honest], &checkpoint));
    }

    /// The others have gone on without the replica, and give it what they have committed. It takes what is proven, and executes it in order.
    async fn catch_up(&mut self) {
        let batches = [0; 3].map(|_| vec![self.request()]);
        let first = self.seq + 1;
        let vote = |at: u64, phase| Vote {
            phase,
            view: self.view,
            seq: first + at,
            digest: Digest::of(&batches[at as usize]),
        };
        let others = &self.others;
        let proof = |at: u64, by: &[u32]| others.sign_all(by, &vote(at, Phase::Commit));
        let with = |wrong: Signed<Vote>| [proof(0, &[0, 2]), vec![wrong]].concat();
        let wrong = [
            ("of two replicas", proof(0, &[0, 2])),
            ("with a copy", proof(0, &[0, 2, 2])),
            ("with another vote", with(others.sign(3, vote(1, Phase::Commit)))),
            ("with a forged vote", with(Signed { by: 3, ..others.sign(2, vote(0, Phase::Commit)) })),
            ("of prepares", others.sign_all(&[0, 2, 3], &vote(0, Phase::Prepare))),
            ("of nothing", Vec::new()),
        ];
        for (what, votes) in wrong {
            others.refuses(what, vec![Message::Committed(votes, batches[0].clone())]).await;
        }
        let right = |at: u64| Message::Committed(proof(at, &[0, 2, 3]), batches[at as usize].clone());
        let swapped = Message::Committed(proof(0, &[0, 2, 3]), batches[1].clone());
        others.refuses("after the proof of another batch", vec![swapped]).await;
        others.ask("after wrong proofs only", self.status(2, self.seq), &[]).await;
        others.refuses("after later batches", vec![right(2), right(1)]).await;
        others.send(vec![right(0)]);
        let known: Vec<Message> = (0..3).map(right).collect();
        let status = self.status(2, self.seq);
        batches.iter().for_each(|batch| self.execute(batch));
        let checkpoint = Message::Checkpoint(self.others.sign(REAL, self.checkpoint()));
        self.others.expect("after the missing batch", std::slice::from_ref(&checkpoint)).await;
        self.others.ask("asked for them", status, &[vec![checkpoint], known].concat()).await;
    }

    /// The others have discarded what the replica lacks, and give it their state.
    async fn take_state(&mut self) {
        for _ in 0..EVERY {
            let batch = vec![self.request()];
            self.execute(&batch);
        }
        let (checkpoint, others) = (self.checkpoint(), &self.others);
        let right = others.sign_all(&[0, 2, 3], &checkpoint);
        let wrong = [
            ("of two replicas", others.sign_all(&[0, 2], &checkpoint), self.state.clone()),
            ("with a copy", others.sign_all(&[0, 2, 2], &checkpoint), self.state.clone()),
            ("of another state", right.clone(), State::default()),
        ];
        for (what, proof, state) in wrong {
            others.refuses(what, vec![Message::State(proof, state)]).await;
        }
        others.refuses("after a state", vec![Message::State(right.clone(), self.state.clone())]).await;
        let state = [Message::State(right.clone(), self.state.clone())];
        others.ask("asked for it", self.status(2, self.seq - 1), &state).await;
        (self.stable, self.proof) = (self.seq, right);
    }

    /// A replica that lacks nothing tells another one each second how far it is.
    async fn check_status(&self) {
        self.others.take();
        sleep(Duration::from_secs(3)).await;
        let told: Vec<Status> = self.others.take().into_iter().flat_map(|got| got.statuses).collect();
        let right = vec![self.status(REAL, self.seq); 3];
        self.others.stage.claim(told == right, "a replica says how far it is", || {
            format!("in 3 s it said {told:?}; expected: {right:?}")
        });
    }
}
