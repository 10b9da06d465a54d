//! How one replica takes part in view changes, while the story plays the others.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_pbft::message::{
    Batch, Checkpoint, Message, NewView, Phase, Prepared, Reply, Signed, ViewChange, Vote,
};
use stormglass_signature::Digest;
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::one_replica::Trial;
use super::played::{EVERY, REAL};

/// The view changes to the views 1 and 2, after nine batches that are stable.
impl Trial {
    /// Replaces the primary twice. The real replica is the next one, and must forget nothing when it loses power.
    pub(super) async fn change_views(&mut self) {
        let stable = self.proof.clone();
        let ten = self.prepare_one().await;
        let (own, waiting, reply) = self.leave_late(&stable, &ten).await;
        let (new, twelve) = self.begin_view(&stable, own, &ten, &waiting).await;
        self.decide_again(&[ten, Batch::new(), twelve, waiting.clone()]).await;
        let right = self.others.sign(REAL, self.reply_to(&waiting));
        let replied = reply.borrow_mut().take();
        self.others.stage.claim(replied.as_ref() == Some(&right), "a client gets its reply", || {
            format!("it got {replied:?}; expected: {right:?}")
        });
        self.join(&stable, new, &waiting).await;
        self.enter_view(&stable, &waiting).await;
        self.restart().await;
    }

    /// Lets the real replica lose power, and read its log again.
    async fn restart(&self) {
        let world = self.others.stage.world();
        world.power_off(self.others.real);
        sleep(Duration::from_millis(10)).await;
        world.restart(self.others.real);
        sleep(Duration::from_millis(100)).await;
        self.others.take();
    }

    fn reply_to(&self, batch: &Batch) -> Reply {
        let client = batch[0].order.client;
        let (timestamp, result) = self.state.replies[&client].clone();
        Reply { client, timestamp, result }
    }

    /// Prepares one batch and proposes another one. The replica remembers both after a power loss, and its votes.
    async fn prepare_one(&mut self) -> Batch {
        let batches = [0; 2].map(|_| vec![self.request()]);
        let vote = |at: usize, phase| {
            let seq = self.seq + 1 + at as u64;
            Vote { phase, view: 0, seq, digest: Digest::of(&batches[at]) }
        };
        let propose = |at: usize| {
            Message::PrePrepare(self.others.sign(0, vote(at, Phase::PrePrepare)), batches[at].clone())
        };
        let votes = |by: u32, at: usize, phase| Message::Vote(self.others.sign(by, vote(at, phase)));
        self.others.send(vec![propose(0), votes(2, 0, Phase::Prepare), propose(1)]);
        let own =
            [votes(REAL, 0, Phase::Prepare), votes(REAL, 0, Phase::Commit), votes(REAL, 1, Phase::Prepare)];
        self.others.expect("after two proposals and a vote", &own).await;
        self.restart().await;
        let [prepare, commit, other] = own;
        let known = [propose(0), prepare, commit, propose(1), other];
        self.others.ask("after a power loss", self.status(2, self.seq), &known).await;
        batches[0].clone()
    }

    /// Lets a client's request wait. The replica reminds the primary of it twice, and then leaves the view. Returns its view change, the
    /// request, and what receives the reply.
    async fn leave_late(
        &mut self,
        stable: &[Signed<Checkpoint>],
        ten: &Batch,
    ) -> (Signed<ViewChange>, Batch, Rc<RefCell<Option<Signed<Reply>>>>) {
        let request = self.request();
        let (reply, address) = (Rc::new(RefCell::new(None)), self.others.address().to_owned());
        let (replied, asked) = (reply.clone(), request.clone());
        drop(spawn(async move {
            let result = rpc::call(address, &asked, Duration::from_secs(20)).await;
            *replied.borrow_mut() = result.ok();
        }));
        sleep(Duration::from_millis(50)).await;
        // The replica need not check the signature of a request that it knows. This is another one.
        let mut false_one = request.clone();
        false_one.order.key = "b".to_owned();
        let batch = vec![false_one];
        let vote = Vote { phase: Phase::PrePrepare, view: 0, seq: self.seq + 3, digest: Digest::of(&batch) };
        let proposal = Message::PrePrepare(self.others.sign(0, vote), batch);
        self.others.refuses("after a proposal with a changed request", vec![proposal]).await;
        sleep(Duration::from_millis(880)).await;
        let got = self.others.take();
        let reminded: Vec<usize> = got.iter().map(|got| got.requests).collect();
        let is_patient = got.iter().all(|got| got.messages.is_empty());
        self.others.stage.claim(
            is_patient && reminded == [2, 0, 0, 0],
            "a replica reminds the primary",
            || format!("the others got {reminded:?} requests; sent nothing else: {is_patient}"),
        );
        sleep(Duration::from_millis(200)).await;
        let prepared = vec![self.others.prepared(0, self.seq + 1, ten, &[REAL, 2])];
        let change = self.others.sign(REAL, ViewChange { view: 1, stable: stable.to_vec(), prepared });
        self.others.expect("a second after a request", &[Message::ViewChange(change.clone())]).await;
        (change, vec![request], reply)
    }

    /// Sends the view changes of two others, after some that are wrong. The replica is the primary of the new view: it proposes what they have
    /// prepared, and nothing for the number between.
    async fn begin_view(
        &mut self,
        stable: &[Signed<Checkpoint>],
        own: Signed<ViewChange>,
        ten: &Batch,
        waiting: &Batch,
    ) -> (Signed<NewView>, Batch) {
        let (first, nothing, twelve) = (self.seq + 1, Batch::new(), vec![self.request()]);
        let others = &self.others;
        let right = others.prepared(0, first + 2, &twelve, &[2, 3]);
        let change = |by: u32, stable: &[Signed<Checkpoint>], prepared: Vec<Prepared>| {
            others.sign(by, ViewChange { view: 1, stable: stable.to_vec(), prepared })
        };
        let zero = change(0, stable, vec![right.clone()]);
        others.refuses("after the view change of one replica", vec![Message::ViewChange(zero.clone())]).await;
        for (what, wrong) in self.wrong_proofs(&right) {
            let change = change(3, stable, vec![right.clone(), wrong]);
            others.refuses(what, vec![Message::ViewChange(change)]).await;
        }
        let forged = Signed { by: 3, ..change(2, stable, vec![]) };
        let early = change(3, &stable[..2], vec![]);
        let both = vec![Message::ViewChange(forged), Message::ViewChange(early)];
        others.refuses("after a forged view change, and one with a wrong checkpoint", both).await;

        let three = change(3, &[], vec![]);
        others.send(vec![Message::ViewChange(three.clone())]);
        let propose = |seq: u64, batch: &Batch| {
            others.sign(REAL, Vote { phase: Phase::PrePrepare, view: 1, seq, digest: Digest::of(batch) })
        };
        let pre_prepares = (first..).zip([ten, &nothing, &twelve]).map(|(seq, batch)| propose(seq, batch));
        let new =
            NewView { view: 1, view_changes: vec![zero, own, three], pre_prepares: pre_prepares.collect() };
        let new = others.sign(REAL, new);
        let next = Message::PrePrepare(propose(first + 3, waiting), waiting.clone());
        others
            .expect("after the view changes of three replicas", &[Message::NewView(new.clone()), next])
            .await;
        self.view = 1;
        (new, twelve)
    }

    /// Returns proofs that are each wrong in one way. The right one is that of a batch in view 0.
    fn wrong_proofs(&self, right: &Prepared) -> Vec<(&'static str, Prepared)> {
        let (others, batch, seq) = (&self.others, &right.batch, right.pre_prepare.value.seq);
        let other = others.prepared(0, seq, &Batch::new(), &[2, 3]);
        let of_backup = others.sign(3, right.pre_prepare.value);
        let mixed = vec![right.prepares[0].clone(), other.prepares[1].clone()];
        vec![
            ("after a proof with one vote", others.prepared(0, seq, batch, &[2])),
            ("after a proof with a copy", others.prepared(0, seq, batch, &[2, 2])),
            ("after a proof with a vote of the primary", others.prepared(0, seq, batch, &[0, 2])),
            ("after a proof with votes for two batches", Prepared { prepares: mixed, ..right.clone() }),
            (
                "after a proof with votes for another batch",
                Prepared { prepares: other.prepares, ..right.clone() },
            ),
            ("after a proof without its batch", Prepared { batch: Batch::new(), ..right.clone() }),
            (
                "after a proof with a proposal of a backup",
                Prepared { pre_prepare: of_backup, ..right.clone() },
            ),
            ("after a proof that is too low", others.prepared(0, self.stable, batch, &[2, 3])),
            (
                "after a proof that is too high",
                others.prepared(0, self.others.settings.high(self.stable) + 1, batch, &[2, 3]),
            ),
            ("after a proof from the new view", others.prepared(1, seq, batch, &[2, 3])),
        ]
    }

    /// Lets the group decide on batches that the real replica has proposed as the primary, up to a checkpoint or after it.
    async fn decide_again(&mut self, batches: &[Batch]) {
        let first = self.seq + 1;
        let votes = |by: u32, phase: Phase| {
            let vote = |(seq, batch)| Vote { phase, view: self.view, seq, digest: Digest::of(batch) };
            let votes = (first..).zip(batches).map(vote);
            votes.map(|vote| Message::Vote(self.others.sign(by, vote))).collect::<Vec<_>>()
        };
        // The primary has no vote in this phase.
        let backups: Vec<u32> = [0, 3].into_iter().take(if self.view == 1 { 2 } else { 1 }).collect();
        self.others.send(backups.iter().flat_map(|by| votes(*by, Phase::Prepare)).collect());
        self.others.expect("after the prepares of a new view", &votes(REAL, Phase::Commit)).await;
        self.others.send([votes(0, Phase::Commit), votes(3, Phase::Commit)].concat());
        let mut checkpoint = self.checkpoint();
        for batch in batches {
            self.execute(batch);
            if self.seq.is_multiple_of(EVERY) {
                checkpoint = self.checkpoint();
            }
        }
        let vote = |by: u32| Message::Checkpoint(self.others.sign(by, checkpoint));
        self.others.expect("after the commits of a new view", &[vote(REAL)]).await;
        self.others.refuses("after the checkpoints of the others", vec![vote(0), vote(2)]).await;
        (self.stable, self.proof) = (checkpoint.seq, self.others.sign_all(&[0, REAL, 2], &checkpoint));
    }

    /// Two others want to change to later views. The replica joins the first of them, and still knows that after a power loss.
    async fn join(&mut self, stable: &[Signed<Checkpoint>], new: Signed<NewView>, waiting: &Batch) {
        let change = |by: u32, view: u64| {
            let change = ViewChange { view, stable: stable.to_vec(), prepared: Vec::new() };
            vec![Message::ViewChange(self.others.sign(by, change))]
        };
        self.others.refuses("after the view change of a liar", change(3, 3)).await;
        self.others.send(change(0, 2));
        let (stable, prepared) =
            (self.proof.clone(), vec![self.others.prepared(1, self.seq, waiting, &[0, 3])]);
        let own = self.others.sign(REAL, ViewChange { view: 2, stable, prepared });
        let own = Message::ViewChange(own);
        self.others.expect("after those of two replicas", std::slice::from_ref(&own)).await;
        self.restart().await;
        let mut status = self.status(2, self.seq);
        status.view = 0;
        self.others.ask("asked for the view", status, &[Message::NewView(new), own]).await;
        self.view = 2;
    }

    /// Another primary begins the next view, after some attempts that are wrong. It must propose what was prepared in the latest view.
    async fn enter_view(&mut self, stable: &[Signed<Checkpoint>], waiting: &Batch) {
        let [old, new, other] = [0; 3].map(|_| vec![self.request()]);
        let (last, others) = (self.seq, &self.others);
        let change = |by: u32, view: u64, stable: &[Signed<Checkpoint>], prepared: Vec<Prepared>| {
            others.sign(by, ViewChange { view, stable: stable.to_vec(), prepared })
        };
        let of_view = |view: u64, seq: u64, batch: &Batch| {
            others.prepared(view, seq, batch, if view == 0 { &[2, 3] } else { &[0, 3] })
        };
        let zero = vec![of_view(1, last, waiting), of_view(0, last + 1, &old), of_view(1, last + 2, &other)];
        let two = vec![of_view(1, last + 1, &new), of_view(0, last + 2, &old)];
        let changes = vec![
            change(0, 2, &self.proof, zero),
            change(2, 2, stable, two),
            change(3, 2, &self.proof, vec![]),
        ];
        let propose = |batches: &[&Batch]| {
            let vote =
                |(seq, batch)| Vote { phase: Phase::PrePrepare, view: 2, seq, digest: Digest::of(batch) };
            (last..)
                .zip(batches.iter().copied())
                .map(vote)
                .map(|vote| others.sign(2, vote))
                .collect::<Vec<_>>()
        };
        let right = propose(&[waiting, &new, &other]);
        let begin = |changes: &[Signed<ViewChange>], votes: Vec<Signed<Vote>>| {
            others.sign(2, NewView { view: 2, view_changes: changes.to_vec(), pre_prepares: votes })
        };
        let with =
            |last: Signed<ViewChange>| begin(&[changes[0].clone(), changes[1].clone(), last], right.clone());
        let unproven = others.prepared(1, last, waiting, &[0]);
        let whole = begin(&changes, right.clone());
        let wrong = [
            ("after a new view by another replica", others.sign(3, whole.value.clone())),
            ("after a forged new view", Signed { by: 2, ..others.sign(3, whole.value.clone()) }),
            ("after a new view of two replicas", begin(&changes[..2], right.clone())),
            ("after a new view with a copy", with(changes[1].clone())),
            ("after a new view with a change to another one", with(change(3, 3, stable, vec![]))),
            ("after a new view with a wrong proof", with(change(3, 2, stable, vec![unproven]))),
            ("after a new view with an old batch", begin(&changes, propose(&[waiting, &old, &other]))),
            ("after a new view without its last batch", begin(&changes, right[..2].to_vec())),
            ("after a new view with another batch", begin(&changes, propose(&[waiting, &new, &other, &old]))),
            ("after a new view without its first batch", begin(&changes, right[1..].to_vec())),
        ];
        for (what, new) in wrong {
            others.refuses(what, vec![Message::NewView(new)]).await;
        }
        others.send(vec![Message::NewView(whole)]);
        let prepares = right.iter().map(|vote| Vote { phase: Phase::Prepare, ..vote.value });
        let prepares: Vec<Message> = prepares.map(|vote| Message::Vote(others.sign(REAL, vote))).collect();
        others.expect("after a new view", &prepares).await;
        // The last batch is decided again, and was executed before.
        self.seq -= 1;
        self.decide_again(&[waiting.clone(), new, other]).await;
    }
}
