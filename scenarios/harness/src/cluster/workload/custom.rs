//! `Workload::custom` and `checked_by`, with which a Rust cluster test checks its history by a function of its own.

use std::cell::RefCell;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Next};

use super::{CheckMethod, Classify};
use crate::cluster::run_history::Checker;
use crate::cluster::{Draw, Workload};
use crate::history::line::{self, Fields};
use crate::history::{CheckRules, CheckVerdict, Decision, Level};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::recovery::DataAccess;
use crate::workloads::codec::Codec;

/// The most characters of an operation or a reply in the trace.
const SHOWN: usize = 200;

/// An operation in the history that [`Workload::checked_by`] gets.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Record<Op, Reply> {
    /// The number of its client, from 1.
    pub client: u64,
    /// What the client has asked for.
    pub op: Op,
    /// The reply. Without one, the operation may have taken effect unless it `is_refused`.
    pub reply: Option<Reply>,
    /// Whether it has certainly had no effect.
    pub is_refused: bool,
    /// Whether it is one of the final reads.
    pub is_final: bool,
    /// The time of the call. No two times in a history are equal.
    pub called_at: Duration,
    /// The time of the reply or the refusal.
    pub ended_at: Option<Duration>,
}

impl<Op: Clone + Debug + 'static, Reply: Debug + 'static> Workload<Op, Reply> {
    /// Creates a workload without a model, which needs [`checked_by`](Workload::checked_by), unless the test only
    /// checks that the cluster [`converges`](crate::cluster::Cluster::converges). `is_read` says which operations
    /// change nothing. The final read repeats the latest of them, unless you set
    /// [`final_reads`](Workload::final_reads).
    ///
    /// ```
    /// use stormglass_harness::cluster::Workload;
    ///
    /// // Each operation adds a new number, and none reads.
    /// let additions: Workload<u64, ()> = Workload::custom(|draw| draw.unique(), |_| false);
    /// ```
    #[doc(alias = "eventual")]
    pub fn custom(draw: impl FnMut(&mut Draw) -> Op + 'static, is_read: fn(&Op) -> bool) -> Self {
        let workload =
            Workload::new(UncheckedModel { is_read, reply: PhantomData }, draw).distinctive_values();
        let codec = Rc::new(DebugCodec { classify: workload.classify.clone(), records: RefCell::default() });
        Workload { checking: CheckMethod::Untyped { codec, checker: None }, ..workload }
    }

    /// Replaces the check of the history. `check` gets all operations in the order of their calls, after each round of
    /// final reads. Its error says how `claim` is violated.
    pub fn checked_by(
        self,
        claim: &str,
        check: impl Fn(&[Record<Op, Reply>]) -> Result<(), String> + 'static,
    ) -> Self {
        let codec = Rc::new(DebugCodec { classify: self.classify.clone(), records: RefCell::default() });
        let kept = codec.clone();
        let checker: Checker = Box::new(move |rules, operations, _| {
            // The codec has kept the typed operations, in the order of the untyped ones that have the times and flags.
            let mut records = kept.records.borrow_mut();
            for (record, operation) in records.iter_mut().zip(operations) {
                record.client = operation.client;
                record.is_refused = operation.has_failed();
                record.is_final = operation.is_final;
                record.called_at = Duration::from_nanos(operation.call);
                record.ended_at = operation.returned_at().map(Duration::from_nanos);
            }
            decision(rules, check(&records))
        });
        let rules = CheckRules {
            checker: None,
            level: Level::Linearizable,
            own_claim: Some(claim.to_owned()),
            budget: None,
            has_typed_format: false,
            ..self.rules
        };
        Workload { checking: CheckMethod::Untyped { codec, checker: Some(checker) }, rules, ..self }
    }
}

fn decision(rules: &CheckRules, result: Result<(), String>) -> Decision {
    let Err(witness) = result else { return Decision::default() };
    let violation =
        Violation::new(ViolationKind::Claim.name(), rules.own_claim.clone().unwrap_or_default(), witness);
    CheckVerdict::Failed(Failure::new(Verdict::Safety, violation).into()).into()
}

/// Tells the generator which operations are reads. Nothing is checked against it.
struct UncheckedModel<Op, Reply> {
    is_read: fn(&Op) -> bool,
    reply: PhantomData<Reply>,
}

impl<Op, Reply> Clone for UncheckedModel<Op, Reply> {
    fn clone(&self) -> Self {
        UncheckedModel { is_read: self.is_read, reply: PhantomData }
    }
}

impl<Op: Debug, Reply: Debug> Model for UncheckedModel<Op, Reply> {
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

/// Records operations as their `Debug` text, and keeps the originals for the user's check.
struct DebugCodec<Op, Reply> {
    classify: Classify<Op>,
    records: RefCell<Vec<Record<Op, Reply>>>,
}

impl<Op, Reply> DebugCodec<Op, Reply> {
    fn verb(&self, op: &Op) -> &'static str {
        if (self.classify)(op).access == DataAccess::Read { "read" } else { "write" }
    }
}

impl<Op: Clone + Debug, Reply: Debug> Codec<Op, Reply> for DebugCodec<Op, Reply> {
    fn request(&self, op: &Op) -> Operation {
        // The recorder replaces the zeros with the client and the time.
        Operation::new(0, self.verb(op), Value::Text(format!("{op:?}")), 0)
    }

    fn answered(&self, op: &Op, reply: &Reply) -> Result<Operation, &'static str> {
        Ok(answered_operation(self.verb(op), op, reply))
    }

    fn describe(&self, op: &Op, reply: Option<&Reply>) -> String {
        let reply = reply.map(|reply| format!(" -> {reply:?}")).unwrap_or_default();
        format!("{} {:.SHOWN$}{reply:.SHOWN$}", self.verb(op), format!("{op:?}"))
    }

    fn keep(&self, index: usize, op: &Op, reply: Option<Reply>) {
        let mut records = self.records.borrow_mut();
        match records.get_mut(index) {
            Some(record) => record.reply = reply,
            // `checked_by` fills in the client, the flags and the times before each check.
            None => records.push(Record {
                client: 0,
                op: op.clone(),
                reply,
                is_refused: false,
                is_final: false,
                called_at: Duration::ZERO,
                ended_at: None,
            }),
        }
    }
}

/// Returns an operation whose reply only an export shows, since nothing here can interpret it.
fn answered_operation(verb: &str, op: &dyn Debug, reply: &dyn Debug) -> Operation {
    let mut fields = Fields::new();
    fields.insert("op".to_owned(), verb.into());
    fields.insert("value".to_owned(), format!("{op:?}").into());
    fields.insert("output".to_owned(), format!("{reply:?}").into());
    line::answered(&fields).ok(0, Value::Nil)
}
