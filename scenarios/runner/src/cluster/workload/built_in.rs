//! The built-in workloads of a Rust cluster test. Each joins a generator, a codec and a checker from `workloads`.

use stormglass_checker::decide::Decider;
use stormglass_checker::models::append_list::AppendList;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::transactions::Isolation;
use stormglass_checker::workloads::Workload::{Kafka, TxnListAppend};
use stormglass_checker::{Model, Operation, workloads};

use crate::cluster::Workload;
use crate::cluster::run_history::Checker;
use crate::history::{BuiltIn, Checked, Level, ModelName, ScanRule};
use crate::workloads::checking::check_workload;
use crate::workloads::generator::{Op, OpMix};
use crate::workloads::kv::{self, FewKeys, KvCodec, KvOp, generator};
use crate::workloads::list::{self, ListCodec, ListOp};
use crate::workloads::logs::{LogCodec, LogGenerator, LogOp, Message};
use crate::workloads::store::{
    Feature, StoreCodec, StoreGenerator, StoreOp, StoreReply, named, rare_operations,
};
use crate::workloads::transactions::{TxnCodec, TxnOp, typed};
use crate::workloads::values::Values;
use crate::workloads::{BasicGenerator, MappedGenerator};

impl Workload<KvOp, Option<String>> {
    /// Creates gets and puts on a key/value store that starts empty.
    ///
    /// Most operations compete for a few keys. Some keys are written only once, because an overwrite would hide a lost
    /// write. The final reads get every key that was written.
    pub fn kv() -> Self {
        Workload::untyped(generator(), KvCodec, of_kv(), Level::Linearizable).basic()
    }

    /// Creates the operations of [`kv`](Workload::kv), and checks them at a weaker level. The final reads must still
    /// come to have every acknowledged write.
    pub fn kv_at(level: Consistency) -> Self {
        let level = match level {
            Consistency::Sequential => Level::Sequential,
            Consistency::Causal => Level::Causal,
            Consistency::ReadYourWrites => Level::ReadYourWrites,
            Consistency::MonotonicReads => Level::MonotonicReads,
            Consistency::MonotonicWrites => Level::MonotonicWrites,
            Consistency::WritesFollowReads => Level::WritesFollowReads,
        };
        Workload::untyped(generator(), KvCodec, of_kv(), level).distinctive_values()
    }

    /// Restricts [`kv`](Workload::kv) or [`kv_at`](Workload::kv_at) to `count` keys, from `k0` on. With one key, it tests a
    /// single register.
    ///
    /// By default fresh keys keep coming, which shows more lost writes and keeps the history of each key short. With few keys
    /// and many timeouts, the check may reach its budget and leave the run undecided.
    ///
    /// ```
    /// let register = stormglass_runner::cluster::Workload::kv().keys(1);
    /// ```
    ///
    /// # Panics
    /// If `count` is 0.
    #[track_caller]
    pub fn keys(self, count: u64) -> Self {
        assert!(count > 0, "a workload needs at least one key");
        Workload { generator: Box::new(FewKeys { generator: self.generator, count }), ..self }
    }
}

/// A consistency level that allows stale reads. A *session* is the operations on one connection.
///
/// Eventual consistency restricts no single read, so it is not a level. Test it with [`Workload::custom`] and
/// [`converges`](crate::cluster::Cluster::converges).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consistency {
    /// One order explains all operations, and keeps the order of each session.
    Sequential,
    /// The four guarantees below hold together, with one order of all writes.
    Causal,
    /// A read returns what its session wrote before, or something later.
    ReadYourWrites,
    /// A read returns what its session read before, or something later.
    MonotonicReads,
    /// All see the writes of a session in their order.
    MonotonicWrites,
    /// All see what a session read before what it wrote afterwards.
    WritesFollowReads,
}

impl Workload<ListOp, Vec<u64>> {
    /// Returns a workload of appends and reads on one list that starts empty, such as a replicated log. It also
    /// detects an append that takes effect twice.
    pub fn list() -> Self {
        let encode = |op| match op {
            Op::Read => ListOp::Read,
            Op::AddElement(element) => ListOp::Append { element },
            other => unreachable!("a list has no {other:?}"),
        };
        let generator = MappedGenerator::new(BasicGenerator::new(OpMix::Set), encode);
        let checker = of_model(ModelName::AppendList, AppendList, list::for_model);
        Workload::untyped(generator, ListCodec, checker, Level::Linearizable).basic()
    }
}

impl Workload<LogOp, Vec<Message>> {
    /// Creates sends and polls on logs that start empty and keep their messages. A watch is a poll whose offset is a
    /// revision.
    ///
    /// Each message must have one offset, and polls may lag but must not skip, repeat or reorder messages. In the end,
    /// each client must get every acknowledged message.
    pub fn logs() -> Self {
        let checker = of_workload(BuiltIn::Workload(Kafka), Kafka);
        let generator = LogGenerator::new(Values::Distinctive);
        Workload { may_block: true, ..Workload::untyped(generator, LogCodec, checker, Level::Linearizable) }
    }
}

impl Workload<StoreOp, StoreReply> {
    /// Creates gets, puts and the operations of these features, on a key/value store that starts empty. Each seed uses
    /// some of the features.
    ///
    /// Each key must be linearizable. A clear need not be atomic across keys, and a scan only if
    /// [`scans`](Workload::scans) says so.
    pub fn store(supports: impl IntoIterator<Item = Feature>) -> Self {
        let supports: Vec<_> = supports.into_iter().collect();
        let codec = StoreCodec { rare: rare_operations(&supports) };
        let generator = MappedGenerator::new(StoreGenerator::new(supports, Values::Distinctive), named);
        Workload::untyped(generator, codec, of_kv(), Level::Linearizable)
    }

    /// Requires scans to be atomic, sorted, or both.
    pub fn scans(mut self, rules: impl IntoIterator<Item = ScanRule>) -> Self {
        self.rules.scans.extend(rules);
        self
    }
}

impl Workload<Vec<TxnOp>, Vec<Vec<u64>>> {
    /// Creates transactions of up to four steps on lists that start empty, and checks them at an isolation
    /// [`Level`](crate::checker::transactions::Level). The reply has one list for each read, in their order. A
    /// transaction that has certainly aborted is [`Refused`](crate::cluster::OpError::Refused).
    pub fn transactions(level: impl Into<Isolation>) -> Self {
        let isolation = Some(level.into());
        let level =
            Level::all_of(ModelName::ListAppend).into_iter().find(|level| level.isolation() == isolation);
        let level = level.expect("each isolation level has a name");
        let generator = MappedGenerator::new(BasicGenerator::new(OpMix::ListAppend), typed);
        Workload::untyped(
            generator,
            TxnCodec,
            of_workload(BuiltIn::Model(ModelName::ListAppend), TxnListAppend),
            level,
        )
        .distinctive_values()
    }
}

fn of_kv() -> (BuiltIn, Checker) {
    of_model(ModelName::Kv, Kv::default(), kv::for_model)
}

fn of_model<M: Model + 'static>(
    name: ModelName,
    model: M,
    typed: impl Fn(&workloads::Operation) -> Operation<M::Input, M::Output> + 'static,
) -> (BuiltIn, Checker) {
    let checker: Checker = Box::new(move |rules, operations, clients| {
        let mut history = Vec::from_iter(operations.iter().map(&typed));
        let level = rules.level.consistency().expect("these models have no transactions");
        let decision = Decider::new(clients, rules.settings().budget).decide(&model, &mut history, level);
        Ok(Checked::of(decision, &model, &history))
    });
    (BuiltIn::Model(name), checker)
}

fn of_workload(name: BuiltIn, workload: workloads::Workload) -> (BuiltIn, Checker) {
    (name, Box::new(move |rules, operations, clients| check_workload(workload, rules, operations, clients)))
}
