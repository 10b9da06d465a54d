//! The checks that a Rust cluster test brings itself: the model of `Workload::new`, or the function of `checked_by`.

use std::cell::{RefCell, RefMut};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::decide::Decider;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Details, Operation};
use stormglass_checker::{Model, Next, Returned};

use super::Classify;
use crate::cluster::run_history::Checker;
use crate::cluster::{Draw, Workload};
use crate::history::line::{self, Fields};
use crate::history::{CheckRules, Checked, Level};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::recovery::DataAccess;
use crate::story::history::is_blind_write;
use crate::support::nanos;
use crate::workloads::codec::Codec;

/// The most characters of an operation or a reply in the trace.
const SHOWN: usize = 200;

const BUDGET_ADVICE: &str = "to shorten the search, partition the model: implement `Model::key`, and move on to new keys \
    during the run. Also return `OpError::Refused` if an operation has certainly had no effect. `Workload::budget` \
    allows more states";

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
    /// use stormglass_runner::cluster::Workload;
    ///
    /// // Each operation adds a new number, and none reads.
    /// let additions: Workload<u64, ()> = Workload::custom(|draw| draw.unique(), |_| false);
    /// ```
    #[doc(alias = "eventual")]
    pub fn custom(draw: impl FnMut(&mut Draw) -> Op + 'static, is_read: fn(&Op) -> bool) -> Self {
        let workload =
            Workload::new(UncheckedModel { is_read, reply: PhantomData }, draw).distinctive_values();
        let codec = Rc::new(DebugCodec { classify: workload.classify.clone(), records: Records::new() });
        Workload { codec, checker: None, ..workload }
    }

    /// Replaces the check of the history. `check` gets all operations in the order of their calls, after each round of
    /// final reads. Its error says how `claim` is violated.
    pub fn checked_by(
        self,
        claim: &str,
        check: impl Fn(&[Record<Op, Reply>]) -> Result<(), String> + 'static,
    ) -> Self {
        let codec = Rc::new(DebugCodec { classify: self.classify.clone(), records: Records::new() });
        let kept = codec.clone();
        let checker: Checker = Box::new(move |rules, operations, _| {
            check(&kept.records.stamped(operations)).map(|()| Checked::default()).map_err(|witness| {
                let claim = rules.own_claim.clone().unwrap_or_default();
                Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), claim, witness))
                    .into()
            })
        });
        let rules = CheckRules {
            checker: None,
            level: Level::Linearizable,
            own_claim: Some(claim.to_owned()),
            budget: None,
            is_basic: false,
            ..self.rules
        };
        Workload { codec, checker: Some(checker), rules, ..self }
    }
}

/// The operations in the user's types. Each has the index of its untyped counterpart, from which `stamped` copies
/// the client, the times and the flags.
struct Records<Op, Reply>(RefCell<Vec<Record<Op, Reply>>>);

impl<Op: Clone, Reply> Records<Op, Reply> {
    fn new() -> Self {
        Records(RefCell::default())
    }

    fn keep(&self, index: usize, op: &Op, reply: Option<Reply>) {
        let mut records = self.0.borrow_mut();
        let Some(record) = records.get_mut(index) else {
            let (op, called_at) = (op.clone(), Duration::ZERO);
            let record = Record {
                client: 0,
                op,
                reply,
                is_refused: false,
                is_final: false,
                called_at,
                ended_at: None,
            };
            return records.push(record);
        };
        record.reply = reply;
    }

    fn stamped(&self, operations: &[Operation]) -> RefMut<'_, Vec<Record<Op, Reply>>> {
        let mut records = self.0.borrow_mut();
        for (record, operation) in records.iter_mut().zip(operations) {
            record.client = operation.client;
            record.is_refused = operation.has_failed();
            record.is_final = operation.is_final;
            record.called_at = Duration::from_nanos(operation.call);
            record.ended_at = operation.returned_at().map(Duration::from_nanos);
        }
        records
    }
}

/// The codec of `Workload::new`. The recorder only needs to know whether an operation reads or writes, and on which
/// key. The model needs the user's own types, so `records` keeps a typed copy of each operation for the check.
pub(super) struct ModelCodec<M: Model> {
    model: M,
    records: Records<M::Input, M::Output>,
}

impl<M: Model<Input: Clone> + 'static> ModelCodec<M> {
    pub(super) fn new(model: M) -> Self {
        ModelCodec { model, records: Records::new() }
    }

    pub(super) fn checker(self: Rc<Self>) -> Checker {
        Box::new(move |rules, operations, clients| {
            let mut records = self.records.stamped(operations);
            let mut records = Vec::from_iter(records.iter_mut().filter(|record| !record.is_refused));
            // A reply need not be `Clone`, so the check borrows it from its record.
            let mut history = Vec::from_iter(records.iter_mut().map(|record| {
                stormglass_checker::Operation {
                    client: record.client,
                    input: record.op.clone(),
                    call: nanos(record.called_at),
                    returned: record
                        .ended_at
                        .map(nanos)
                        .zip(record.reply.take())
                        .map(|(at, output)| Returned { at, output }),
                }
            }));
            let mut decision =
                Decider::new(clients, rules.settings().budget).linearizable(&self.model, &mut history);
            decision.remarks.extend(decision.limit.map(|_| BUDGET_ADVICE.to_owned()));
            let checked = Checked::of(decision, &self.model, &history);
            for (record, operation) in records.into_iter().zip(history) {
                record.reply = operation.returned.map(|returned| returned.output);
            }
            Ok(checked)
        })
    }
}

impl<M: Model<Input: Clone>> Codec<M::Input, M::Output> for ModelCodec<M> {
    fn request(&self, op: &M::Input) -> Operation {
        let mut request =
            Operation::new(0, if self.model.read_only(op, None) { "read" } else { "write" }, Value::Nil, 0);
        request.key = self.model.key(op).map(|key| Value::Text(key.to_owned()));
        let details: &mut Details = request.details.insert(Box::default());
        details.name = self.model.describe(op, None).verb.to_owned();
        request
    }

    /// The answer says only whether a write was refused, and whether its reply reveals something about the data.
    fn answered(&self, op: &M::Input, reply: &M::Output) -> Result<Operation, &'static str> {
        let answer = match self.model.read_only(op, Some(reply)) {
            true if !self.model.read_only(op, None) => {
                Value::Map(vec![(Value::Text("ok".to_owned()), Value::Bool(false))])
            }
            _ if is_blind_write(&self.model.role(op, Some(reply))) => Value::Nil,
            _ => Value::Int(1),
        };
        Ok(self.request(op).ok(0, answer))
    }

    fn describe(&self, op: &M::Input, reply: Option<&M::Output>) -> String {
        self.model.describe(op, reply).to_string()
    }

    fn keep(&self, index: usize, op: &M::Input, reply: Option<M::Output>) {
        self.records.keep(index, op, reply);
    }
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
    records: Records<Op, Reply>,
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
        self.records.keep(index, op, reply);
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
