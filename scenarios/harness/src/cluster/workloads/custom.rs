//! Workloads with a check of the user's own.

use std::fmt::Debug;
use std::marker::PhantomData;

use serde_json::json;
use stormglass_checker::{Model, Next, Phrase};

use super::phrase;
use crate::Stage;
use crate::cluster::engine::availability::Access;
use crate::cluster::records::{Check, Progress, Record};
use crate::cluster::workload::{Accesses, Checking};
use crate::cluster::{Draw, Workload};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::support::history_file::HistoryNote;

/// The most characters of an operation or a reply in the trace.
const SHOWN: usize = 200;

impl<Op: Clone + Debug + 'static, Reply: Debug + 'static> Workload<Op, Reply> {
    /// Creates a workload without a model, which needs [`checked_by`](Workload::checked_by). `is_read` says which
    /// operations change nothing. The final read repeats the latest of them, unless you set
    /// [`final_reads`](Workload::final_reads).
    pub fn custom(draw: impl FnMut(&mut Draw) -> Op + 'static, is_read: fn(&Op) -> bool) -> Self {
        let workload = Workload::new(Unknown { is_read, reply: PhantomData }, draw).distinctive_values();
        Workload { checking: Checking::Missing, ..workload }
    }

    /// Replaces the check of the history. `check` gets all operations in the order of their calls, after each round of
    /// final reads. Its error says how `claim` is violated.
    pub fn checked_by(
        self,
        claim: &str,
        check: impl Fn(&[Record<Op, Reply>]) -> Result<(), String> + 'static,
    ) -> Self {
        let own = Own { claim: claim.to_owned(), accesses: self.accesses.clone(), check };
        Workload { checking: Checking::Records(Box::new(own)), budget: None, ..self }
    }
}

/// Tells the generator which operations are reads. Nothing is checked against it.
struct Unknown<Op, Reply> {
    is_read: fn(&Op) -> bool,
    reply: PhantomData<Reply>,
}

impl<Op, Reply> Clone for Unknown<Op, Reply> {
    fn clone(&self) -> Self {
        Unknown { is_read: self.is_read, reply: PhantomData }
    }
}

impl<Op: Debug, Reply: Debug> Model for Unknown<Op, Reply> {
    type State = ();
    type Input = Op;
    type Output = Reply;

    fn init(&self) {}

    fn step(&self, (): &(), _: &Op, _: Option<&Reply>) -> Next<()> {
        Next::Nowhere
    }

    fn read_only(&self, op: &Op, _: Option<&Reply>) -> bool {
        (self.is_read)(op)
    }
}

struct Own<Op, F> {
    claim: String,
    accesses: Accesses<Op>,
    check: F,
}

impl<Op: Debug, Reply: Debug, F: Fn(&[Record<Op, Reply>]) -> Result<(), String>> Check<Op, Reply>
    for Own<Op, F>
{
    fn title(&self) -> String {
        format!("the history ({})", self.claim)
    }

    fn describe(&self, op: &Op, reply: Option<&Reply>) -> Phrase {
        let verb = if (self.accesses)(op) == Access::Read { "read" } else { "write" };
        let (op, reply) =
            (format!("{op:?}"), reply.map(|reply| format!(" -> {reply:?}")).unwrap_or_default());
        phrase(verb, format!("{op:.SHOWN$}{reply:.SHOWN$}"))
    }

    fn export(&self, history: &[Record<Op, Reply>], mut note: HistoryNote) -> String {
        let line = |record: &Record<Op, Reply>| {
            let Record { op, reply, .. } = record;
            let output = reply.as_ref().map(|reply| format!("{reply:?}"));
            record.line(json!({"op": self.describe(op, reply.as_ref()).verb, "value": format!("{op:?}"), "output": output}))
        };
        note.final_reads.clear();
        note.file(&[], &String::from_iter(history.iter().filter(|it| !it.is_refused).map(line)))
    }

    fn check(&self, _: &Stage, history: &[Record<Op, Reply>], progress: Progress) -> Option<Vec<Failure>> {
        let failure = |witness| {
            Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), &self.claim, witness))
        };
        (progress != Progress::Unfinished).then(|| Vec::from_iter((self.check)(history).err().map(failure)))
    }
}
