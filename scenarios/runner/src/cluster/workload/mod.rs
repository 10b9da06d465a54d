//! [`Workload`], the argument of `Cluster::run`: a generator of typed operations, and the check of their history.

pub(crate) mod built_in;
pub(crate) mod custom;
pub(crate) mod erased;
mod history;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_checker::{Model, Phrase};

use self::custom::ModelCodec;
use self::erased::{AnyOp, AnyReply};
use self::history::OpHistory;
use super::Anomaly;
use super::engine::ReplyTally;
use super::run_history::{Checker, RunHistory};
use crate::Stage;
use crate::history::{BuiltIn, CheckRules, Level, Producer};
use crate::recovery::{DataAccess, OpCategory, OperationKind, ProbeOp};
use crate::support::SmallRng;
use crate::workloads::Generate;
use crate::workloads::codec::Codec;
use crate::workloads::generator::Bias;
use crate::workloads::values::{Values, distinctive};

/// How often the user's generator is asked for an operation that suits a probe.
const MAX_DRAWS: usize = 200;

/// The operations of a cluster test, and the check of their history.
///
/// | to test | use |
/// | --- | --- |
/// | gets and puts | [`kv`](Workload::kv), or [`kv_at`](Workload::kv_at) if reads may be stale |
/// | also deletes, compare-and-sets, appends or scans | [`store`](Workload::store) |
/// | one replicated list | [`list`](Workload::list) |
/// | a message log, or watches | [`logs`](Workload::logs) |
/// | transactions | [`transactions`](Workload::transactions) |
/// | another linearizable object | [`new`](Workload::new), with your own model |
/// | eventual consistency, or a rule of your own | [`custom`](Workload::custom) |
#[must_use = "pass it to `Cluster::run`"]
pub struct Workload<Op, Reply> {
    pub(crate) generator: Box<dyn Generate<Op, Reply>>,
    /// The final reads, if they are not those of the generator.
    pub(crate) final_reads: Option<Vec<Op>>,
    pub(crate) classify: Classify<Op>,
    pub(crate) rules: CheckRules,
    /// Whether a correct system may leave an operation unanswered until another one is performed.
    pub(crate) may_block: bool,
    pub(crate) codec: Rc<dyn Codec<Op, Reply>>,
    /// Without a checker, only convergence is checked.
    pub(crate) checker: Option<Checker>,
}

pub(crate) type Classify<Op> = Rc<dyn Fn(&Op) -> OperationClass>;

/// The name of an operation, and what it does to the data.
pub(crate) struct OperationClass {
    pub(crate) name: String,
    pub(crate) access: DataAccess,
    /// The length of the large value that it writes, or else 0.
    pub(crate) large_bytes: usize,
}

/// The random choices for one operation. `shrink` can leave out an operation without changing the others.
#[derive(Debug)]
pub struct Draw {
    rng: SmallRng,
    bias: Bias,
    number: u64,
}

impl Draw {
    /// Draws a number in `0..limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.rng.below(limit)
    }

    /// Decides whether the operation should only read. The share of reads varies between seeds and during a storm,
    /// because writes often repair a stale replica before anything reads it.
    pub fn is_read(&mut self) -> bool {
        self.rng.percent(self.bias.read_percent.unwrap_or(50))
    }

    /// Returns a number that no other operation of the run gets, as a value to write.
    pub fn unique(&self) -> u64 {
        self.number
    }
}

impl<Op: Clone + 'static, Reply: 'static> Workload<Op, Reply> {
    /// Creates a workload from your own model, and a function that draws one of its operations.
    ///
    /// The final reads repeat the latest [read-only](Model::read_only) operation of each [key](Model::key), unless you
    /// set them with [`final_reads`](Workload::final_reads). Clients always pause between these operations, because
    /// many overlaps would exhaust the [`budget`](Workload::budget).
    ///
    /// ```
    /// use stormglass_runner::checker::models::counter::{Counter, Input};
    /// use stormglass_runner::cluster::Workload;
    ///
    /// let workload = Workload::new(Counter, |draw| match draw.is_read() {
    ///     true => Input::Read { key: "visits".into() },
    ///     false => Input::Inc { key: "visits".into(), by: 1 },
    /// });
    /// ```
    pub fn new<M>(model: M, draw: impl FnMut(&mut Draw) -> Op + 'static) -> Self
    where
        M: Model<Input = Op, Output = Reply> + Clone + 'static,
    {
        let generator = UserGenerator {
            model: model.clone(),
            draw: Box::new(draw),
            drawn: 0,
            values: Values::Small,
            reads: BTreeMap::new(),
            verbs: Vec::new(),
        };
        let classifier = model.clone();
        let classify = Rc::new(move |op: &Op| classify(&classifier, op));
        let codec = Rc::new(ModelCodec::new(model));
        Workload {
            generator: Box::new(generator),
            final_reads: None,
            classify,
            rules: CheckRules::new(Producer::RustTest, None, Level::Linearizable),
            may_block: true,
            checker: Some(codec.clone().checker()),
            codec,
        }
        .basic()
    }

    fn basic(mut self) -> Self {
        self.rules.is_basic = true;
        self
    }

    /// Sets how many states the check of the history may explore before the run is undecided.
    pub fn budget(mut self, states: u64) -> Self {
        self.rules.budget = Some(states);
        self
    }

    /// Tolerates these anomalies, which a run then only notes. Logs have
    /// [several](crate::checker::workloads::Workload::forbids). The levels that allow stale reads have `Lost` and
    /// `Diverged`.
    pub fn allow(mut self, anomalies: impl IntoIterator<Item = Anomaly>) -> Self {
        self.rules.allow.extend(anomalies);
        self
    }

    /// Fails on these anomalies, which the workload would otherwise only note.
    pub fn forbid(mut self, anomalies: impl IntoIterator<Item = Anomaly>) -> Self {
        self.rules.forbid.extend(anomalies);
        self
    }

    /// Sets the operations that each client performs after the recovery. They should read everything that was written.
    pub fn final_reads(self, reads: impl IntoIterator<Item = Op>) -> Self {
        Workload { final_reads: Some(reads.into_iter().collect()), ..self }
    }

    /// Writes numbers of ten digits instead of small ones, so that they can be found in network and disk bytes. They
    /// fit an `i32`. In a workload of your own, this applies to [`Draw::unique`].
    pub fn distinctive_values(mut self) -> Self {
        self.generator.set_values(Values::Distinctive);
        self
    }

    /// Creates a workload whose operations `codec` converts, so that they are recorded and checked as in a story file.
    pub(crate) fn untyped(
        generator: impl Generate<Op, Reply> + 'static,
        codec: impl Codec<Op, Reply> + 'static,
        (name, checker): (BuiltIn, Checker),
        level: Level,
    ) -> Self {
        let codec = Rc::new(codec);
        let classifier = codec.clone();
        Workload {
            generator: Box::new(generator),
            final_reads: None,
            classify: Rc::new(move |op| OperationClass::of(&classifier.request(op))),
            rules: CheckRules::new(Producer::RustTest, Some(name), level),
            may_block: false,
            codec,
            checker: Some(checker),
        }
    }
}

impl Workload<AnyOp, AnyReply> {
    /// Opens the history of a run. Fails if nothing would be checked, or if the check cannot use one of the options.
    pub(super) fn start(
        self,
        stage: &Stage,
        tally: SharedTally,
        checks_convergence: bool,
    ) -> Result<ActiveWorkload, String> {
        validate(&self.rules)?;
        if self.rules.budget.is_some() && self.rules.model().is_none() && !self.has_own_model() {
            return Err("`budget` limits a search, which the check of this workload does not make".to_owned());
        }
        if self.checker.is_none() && !checks_convergence {
            return Err("`Workload::custom` needs `checked_by`, or a cluster with `converges`".to_owned());
        }
        tally.borrow_mut().rare = self.codec.rare();
        let untyped = RunHistory::open(stage, self.rules, self.checker, tally);
        let history = OpHistory { stage: stage.clone(), untyped, codec: self.codec, classify: self.classify };
        Ok(ActiveWorkload { generator: RefCell::new(self.generator), final_reads: self.final_reads, history })
    }

    pub(crate) fn has_own_model(&self) -> bool {
        self.rules.has_own_model() && self.checker.is_some()
    }
}

fn validate(rules: &CheckRules) -> Result<(), String> {
    if let Some(kind) = rules.allow.iter().chain(&rules.forbid).find(|kind| !rules.can_allow(**kind)) {
        return Err(format!("the check of this workload has no anomaly `{kind:?}` to allow or forbid"));
    }
    if let Some(kind) = rules.allow.iter().find(|kind| rules.forbid.contains(kind)) {
        return Err(format!("the anomaly `{kind:?}` is both allowed and forbidden"));
    }
    if rules.checker.is_none() && !rules.scans.is_empty() {
        return Err(
            "`scans` is for the check of `Workload::store`, which this workload does not use".to_owned()
        );
    }
    Ok(())
}

fn classify<M: Model>(model: &M, input: &M::Input) -> OperationClass {
    let keys = || model.key(input).map(str::to_owned).into_iter().collect();
    let access = if model.read_only(input, None) { DataAccess::Read } else { DataAccess::Write(keys()) };
    OperationClass { name: model.describe(input, None).verb.to_owned(), access, large_bytes: 0 }
}

/// A workload during a run.
pub(crate) struct ActiveWorkload {
    pub(crate) generator: RefCell<Box<dyn Generate<AnyOp, AnyReply>>>,
    pub(crate) final_reads: Option<Vec<AnyOp>>,
    pub(crate) history: OpHistory,
}

/// Draws operations with the user's function, and remembers those that can serve as probes and final reads.
struct UserGenerator<M: Model> {
    model: M,
    draw: Box<DrawOperation<M::Input>>,
    drawn: u64,
    values: Values,
    /// The latest read-only operation of each key.
    reads: BTreeMap<Option<String>, M::Input>,
    /// The verbs of the operations so far.
    verbs: Vec<&'static str>,
}

type DrawOperation<Op> = dyn FnMut(&mut Draw) -> Op;

impl<M: Model> UserGenerator<M> {
    fn draw(&mut self, random: u64, bias: Bias) -> M::Input {
        self.drawn += 1;
        let number = if self.values == Values::Distinctive { distinctive(self.drawn) } else { self.drawn };
        (self.draw)(&mut Draw { rng: SmallRng(random), bias, number })
    }
}

impl<M: Model<Input: Clone>> Generate<M::Input, M::Output> for UserGenerator<M> {
    fn set_values(&mut self, values: Values) {
        self.values = values;
    }

    fn next(&mut self, _: &str, random: u64, bias: Bias) -> M::Input {
        let op = self.draw(random, bias);
        let verb = self.model.describe(&op, None).verb;
        if verb != Phrase::NO_VERB && !self.verbs.contains(&verb) {
            self.verbs.push(verb);
        }
        if self.model.read_only(&op, None) {
            self.reads.insert(self.model.key(&op).map(str::to_owned), op.clone());
        }
        op
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<M::Input> {
        if *task == ProbeOp::Read {
            return self.reads.values().next().cloned();
        }
        let mut rng = SmallRng(random);
        let read_percent = if matches!(task, ProbeOp::Operation(_)) { None } else { Some(0) };
        for _ in 0..MAX_DRAWS {
            let op = self.draw(rng.below(u64::MAX), Bias { read_percent, ..Bias::default() });
            let suits = if let ProbeOp::Operation(name) = task {
                self.model.describe(&op, None).verb == name
            } else {
                let has_other_key =
                    matches!(task, ProbeOp::WriteKey(key) if self.model.key(&op) != Some(key));
                !self.model.read_only(&op, None) && !has_other_key
            };
            if suits {
                return Some(op);
            }
        }
        None
    }

    fn kinds(&self) -> Vec<OperationKind> {
        let kind = |verb: &&str| OperationKind { name: (*verb).to_owned(), category: OpCategory::Custom };
        self.verbs.iter().map(kind).collect()
    }

    fn final_reads(&self) -> Vec<M::Input> {
        self.reads.values().cloned().collect()
    }
}

/// What the phases and the check need to know about a history.
pub(crate) type SharedTally = Rc<RefCell<ReplyTally>>;
