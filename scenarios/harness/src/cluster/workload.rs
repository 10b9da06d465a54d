//! Typed workloads: a generator of operations, and the model against which their history is checked.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_checker::Model;

use super::engine::availability::{Access, Task};
use super::engine::generator::Bias;
use super::engine::values::{Values, distinctive};
use super::engine::{Answers, Effect, Ending, Keep, Purpose};
use crate::story::history::is_blind_write;
use crate::support::dice::Dice;
use crate::{Call, History, Stage};

/// How often the user's generator is asked for an operation that suits a probe.
const MAX_DRAWS: usize = 200;

/// The operations of a cluster test, and the model against which their history must be linearizable.
///
/// [`Workload::kv`] and [`Workload::list`] are built in, and [`Workload::new`] takes your own model and generator.
#[must_use = "pass it to `Cluster::run`"]
pub struct Workload<Op, Reply> {
    generator: Box<dyn Generate<Op>>,
    open_journal: OpenJournal<Op, Reply>,
}

type OpenJournal<Op, Reply> = Box<dyn FnOnce(&Stage, Tally) -> Box<dyn Journal<Op, Reply>>>;

/// The random choices for one operation. `shrink` can leave out an operation without changing the others.
#[derive(Debug)]
pub struct Draw {
    dice: Dice,
    bias: Bias,
    number: u64,
}

impl Draw {
    /// Draws a number in `0..limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.dice.below(limit)
    }

    /// Decides whether the operation should only read. The share of reads varies between seeds and during a storm, because
    /// writes often repair a stale replica before anything reads it.
    pub fn is_read(&mut self) -> bool {
        self.dice.percent(self.bias.read_percent.unwrap_or(50))
    }

    /// Returns a number that no other operation of the run gets, as a value to write.
    pub fn unique(&self) -> u64 {
        self.number
    }
}

impl<Op: Clone + 'static, Reply: 'static> Workload<Op, Reply> {
    /// Creates a workload from your own model, and a function that draws one of its operations.
    ///
    /// The final reads repeat the latest [read-only](Model::read_only) operation of each [key](Model::key), unless you set
    /// them with [`final_reads`](Workload::final_reads).
    ///
    /// ```
    /// use stormglass_harness::checker::models::counter::{Counter, Input};
    /// use stormglass_harness::cluster::Workload;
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
        let generator = Own {
            model: model.clone(),
            draw: Box::new(draw),
            drawn: 0,
            values: Values::Small,
            reads: BTreeMap::new(),
        };
        Workload::translated(model, generator, Op::clone, |_, reply| reply)
    }

    /// Sets the operations that each client performs after the recovery. They should read everything that was written.
    pub fn final_reads(self, reads: impl IntoIterator<Item = Op>) -> Self {
        let generator = WithReads { generator: self.generator, reads: Vec::from_iter(reads) };
        Workload { generator: Box::new(generator), ..self }
    }

    /// Writes numbers of ten digits instead of small ones, so that they can be found in network and disk bytes. They fit
    /// an `i32`. In a workload of your own, this applies to [`Draw::unique`].
    pub fn distinctive_values(mut self) -> Self {
        self.generator.set_values(Values::Distinctive);
        self
    }

    /// Creates a workload whose operations and replies are not those of its model.
    pub(super) fn translated<M: Model + Clone + 'static>(
        model: M,
        generator: impl Generate<Op> + 'static,
        input: fn(&Op) -> M::Input,
        output: fn(&Op, Reply) -> M::Output,
    ) -> Self {
        let open_journal = move |stage: &Stage, tally: Tally| -> Box<dyn Journal<Op, Reply>> {
            let (answers, unchecked) = (tally.clone(), History::new(model.clone()));
            let final_from = move || answers.borrow().final_from.map(|time| time.as_nanos() as u64);
            let history = stage.history_with_final_reads(model, final_from);
            Box::new(Typed { stage: stage.clone(), history, unchecked, tally, input, output })
        };
        Workload { generator: Box::new(generator), open_journal: Box::new(open_journal) }
    }

    pub(super) fn start(self, stage: &Stage, tally: Tally) -> Started<Op, Reply> {
        Started { generator: RefCell::new(self.generator), journal: (self.open_journal)(stage, tally) }
    }
}

/// A workload during a run.
pub(super) struct Started<Op, Reply> {
    pub(super) generator: RefCell<Box<dyn Generate<Op>>>,
    pub(super) journal: Box<dyn Journal<Op, Reply>>,
}

pub(super) trait Generate<Op> {
    fn next(&mut self, random: u64, bias: Bias) -> Op;

    fn set_values(&mut self, values: Values);

    /// Returns the operation that a probe of the recovery asks for, if the workload has one.
    fn probe(&mut self, task: &Task, random: u64) -> Option<Op>;

    /// Notes that an operation has an unknown outcome, which makes the check of its key more expensive.
    fn note_unknown(&mut self) {}

    fn final_reads(&self) -> Vec<Op>;
}

/// The user's generator.
struct Own<M: Model> {
    model: M,
    draw: Box<DrawOperation<M::Input>>,
    drawn: u64,
    values: Values,
    /// The latest read-only operation of each key.
    reads: BTreeMap<Option<String>, M::Input>,
}

type DrawOperation<Op> = dyn FnMut(&mut Draw) -> Op;

impl<M: Model> Own<M> {
    fn draw(&mut self, random: u64, bias: Bias) -> M::Input {
        self.drawn += 1;
        let number = if self.values == Values::Distinctive { distinctive(self.drawn) } else { self.drawn };
        (self.draw)(&mut Draw { dice: Dice(random), bias, number })
    }
}

impl<M: Model<Input: Clone>> Generate<M::Input> for Own<M> {
    fn set_values(&mut self, values: Values) {
        self.values = values;
    }

    fn next(&mut self, random: u64, bias: Bias) -> M::Input {
        let op = self.draw(random, bias);
        if self.model.read_only(&op, None) {
            self.reads.insert(self.model.key(&op).map(str::to_owned), op.clone());
        }
        op
    }

    fn probe(&mut self, task: &Task, random: u64) -> Option<M::Input> {
        if *task == Task::Read {
            return self.reads.values().next().cloned();
        }
        let (mut dice, bias) = (Dice(random), Bias { read_percent: Some(0), ..Bias::default() });
        (0..MAX_DRAWS).find_map(|_| {
            let op = self.draw(dice.below(u64::MAX), bias);
            let has_other_key = matches!(task, Task::WriteKey(key) if self.model.key(&op) != Some(key));
            (!self.model.read_only(&op, None) && !has_other_key).then_some(op)
        })
    }

    fn final_reads(&self) -> Vec<M::Input> {
        self.reads.values().cloned().collect()
    }
}

/// A generator whose final reads are replaced.
struct WithReads<Op> {
    generator: Box<dyn Generate<Op>>,
    reads: Vec<Op>,
}

impl<Op: Clone> Generate<Op> for WithReads<Op> {
    fn set_values(&mut self, values: Values) {
        self.generator.set_values(values);
    }

    fn next(&mut self, random: u64, bias: Bias) -> Op {
        self.generator.next(random, bias)
    }

    fn probe(&mut self, task: &Task, random: u64) -> Option<Op> {
        self.generator.probe(task, random)
    }

    fn note_unknown(&mut self) {
        self.generator.note_unknown();
    }

    fn final_reads(&self) -> Vec<Op> {
        self.reads.clone()
    }
}

/// What the phases and the check need to know about a history.
pub(super) type Tally = Rc<RefCell<Answers>>;

/// A history of any model.
pub(super) trait Journal<Op, Reply> {
    fn access(&self, op: &Op) -> Access;
    fn call(&self, client: &str, op: &Op, purpose: Purpose) -> Call;
    fn answer(&self, call: Call, op: &Op, reply: Reply, purpose: Purpose) -> Ending;
    /// Records that a call has certainly had no effect.
    fn fail(&self, call: Call, purpose: Purpose);
    /// Returns whether the history so far is linearizable. No operation may be in flight.
    fn is_valid(&self) -> bool;
    /// Adds the summary of the history to the evidence.
    fn record_end(&self);
}

struct Typed<M: Model, Op, Reply> {
    stage: Stage,
    history: History<M>,
    /// The probes that only the trace shows.
    unchecked: History<M>,
    tally: Tally,
    input: fn(&Op) -> M::Input,
    output: fn(&Op, Reply) -> M::Output,
}

impl<M: Model, Op, Reply> Typed<M, Op, Reply> {
    fn history_for(&self, purpose: Purpose) -> &History<M> {
        if purpose == Purpose::Probe(Keep::InTrace) { &self.unchecked } else { &self.history }
    }
}

impl<M: Model, Op, Reply> Journal<Op, Reply> for Typed<M, Op, Reply> {
    fn access(&self, op: &Op) -> Access {
        let input = (self.input)(op);
        self.history.with_model(|model| match model.read_only(&input, None) {
            true => Access::Read,
            false => Access::Write(Vec::from_iter(model.key(&input).map(str::to_owned))),
        })
    }

    fn call(&self, client: &str, op: &Op, purpose: Purpose) -> Call {
        let (input, now) = ((self.input)(op), self.stage.world().now());
        if purpose == Purpose::Workload {
            self.history.with_model(|model| {
                let name = model.describe(&input, None).verb;
                self.tally.borrow_mut().call(name, !model.read_only(&input, None), now);
            });
        }
        self.history_for(purpose).call(client, input)
    }

    fn answer(&self, call: Call, op: &Op, reply: Reply, purpose: Purpose) -> Ending {
        let (input, output) = ((self.input)(op), (self.output)(op, reply));
        let phase = self.stage.world().activity(|activity| activity.phase);
        let effect = self.history.with_model(|model| {
            let effect = Effect {
                observes: !is_blind_write(&model.role(&input, Some(&output))),
                changes: !model.read_only(&input, None),
                is_refusal: model.read_only(&input, Some(&output)),
            };
            if purpose == Purpose::Workload {
                self.tally.borrow_mut().answer(model.describe(&input, None).verb, effect, phase);
            }
            effect
        });
        self.history_for(purpose).returned(call, output);
        if effect.changes && effect.is_refusal { Ending::Declined } else { Ending::Answered }
    }

    fn fail(&self, call: Call, purpose: Purpose) {
        self.history_for(purpose).withdraw(call);
    }

    fn is_valid(&self) -> bool {
        self.history.check(None, |_| {}).is_empty()
    }

    fn record_end(&self) {
        let counted = self.history.answers();
        let answers = self.tally.borrow().evidence(counted.writes, counted.unread_writes);
        self.stage.evidence(|evidence| evidence.answers = Some(answers));
    }
}
