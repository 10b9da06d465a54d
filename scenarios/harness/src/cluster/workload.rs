//! Typed workloads: a generator of operations, and the check of their history.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_checker::Model;

use super::engine::availability::{Access, Task};
use super::engine::generator::Bias;
use super::engine::values::{Values, distinctive};
use super::engine::{Answers, Effect, Ending, Keep, Purpose};
use super::records::{Check, Records};
use crate::story::history::is_blind_write;
use crate::support::dice::Dice;
use crate::{Call, History, Stage};

/// How often the user's generator is asked for an operation that suits a probe.
const MAX_DRAWS: usize = 200;

/// The operations of a cluster test, and the check of their history.
///
/// Most are built in. [`Workload::new`] takes your own model and generator, and [`Workload::custom`] needs no model.
#[must_use = "pass it to `Cluster::run`"]
pub struct Workload<Op, Reply> {
    pub(super) generator: Box<dyn Generate<Op, Reply>>,
    /// The final reads, if they are not those of the generator.
    pub(super) final_reads: Option<Vec<Op>>,
    pub(super) accesses: Accesses<Op>,
    pub(super) checking: Checking<Op, Reply>,
    /// The number of states that the check of a model may explore, if it is not the checker's default.
    pub(super) budget: Option<u64>,
}

/// Says what each operation does to the data.
pub(super) type Accesses<Op> = Rc<dyn Fn(&Op) -> Access>;

/// How a history is recorded and checked.
pub(super) enum Checking<Op, Reply> {
    Model(OpenJournal<Op, Reply>),
    Records(Box<dyn Check<Op, Reply>>),
    Missing,
}

type OpenJournal<Op, Reply> = Box<dyn FnOnce(&Stage, Tally, Option<u64>) -> Box<dyn Journal<Op, Reply>>>;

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

    /// Sets how many states the check of your own model may explore before the run is undecided.
    pub fn budget(self, states: u64) -> Self {
        Workload { budget: Some(states), ..self }
    }

    /// Sets the operations that each client performs after the recovery. They should read everything that was written.
    pub fn final_reads(self, reads: impl IntoIterator<Item = Op>) -> Self {
        Workload { final_reads: Some(Vec::from_iter(reads)), ..self }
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
        generator: impl Generate<Op, Reply> + 'static,
        input: fn(&Op) -> M::Input,
        output: fn(&Op, Reply) -> M::Output,
    ) -> Self {
        let of_accesses = model.clone();
        let accesses = Rc::new(move |op: &Op| access_of(&of_accesses, &input(op)));
        let open_journal = move |stage: &Stage, tally: Tally, budget| -> Box<dyn Journal<Op, Reply>> {
            let (answers, unchecked) = (tally.clone(), History::new(model.clone()));
            let final_from = move || answers.borrow().final_from.map(|time| time.as_nanos() as u64);
            let history = stage.history_with_final_reads(model, final_from);
            history.set_budget(budget);
            Box::new(Typed { stage: stage.clone(), history, unchecked, tally, input, output })
        };
        Workload {
            generator: Box::new(generator),
            final_reads: None,
            accesses,
            checking: Checking::Model(Box::new(open_journal)),
            budget: None,
        }
    }

    /// Creates a workload whose history is a list of records.
    pub(super) fn recorded(
        generator: impl Generate<Op, Reply> + 'static,
        access: fn(&Op) -> Access,
        check: impl Check<Op, Reply> + 'static,
    ) -> Self {
        Workload {
            generator: Box::new(generator),
            final_reads: None,
            accesses: Rc::new(access),
            checking: Checking::Records(Box::new(check)),
            budget: None,
        }
    }

    /// Fails if the workload has no check, or a budget that its check cannot use.
    pub(super) fn start(self, stage: &Stage, tally: Tally) -> Result<Started<Op, Reply>, String> {
        let journal = match self.checking {
            Checking::Model(open) => open(stage, tally, self.budget),
            Checking::Records(_) if self.budget.is_some() => {
                return Err("`budget` is for the model of `Workload::new`".to_owned());
            }
            Checking::Records(check) => Box::new(Records::open(stage, tally, self.accesses, check)),
            Checking::Missing => return Err("`Workload::custom` needs `checked_by`".to_owned()),
        };
        Ok(Started { generator: RefCell::new(self.generator), final_reads: self.final_reads, journal })
    }
}

fn access_of<M: Model>(model: &M, input: &M::Input) -> Access {
    match model.read_only(input, None) {
        true => Access::Read,
        false => Access::Write(Vec::from_iter(model.key(input).map(str::to_owned))),
    }
}

/// A workload during a run.
pub(super) struct Started<Op, Reply> {
    pub(super) generator: RefCell<Box<dyn Generate<Op, Reply>>>,
    pub(super) final_reads: Option<Vec<Op>>,
    pub(super) journal: Box<dyn Journal<Op, Reply>>,
}

pub(super) trait Generate<Op, Reply> {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> Op;

    /// Does nothing if the values are always distinctive.
    fn set_values(&mut self, _: Values) {}

    /// Returns the operation that a probe of the recovery asks for, if the workload has one.
    fn probe(&mut self, task: &Task, random: u64) -> Option<Op>;

    /// Notes that an operation has an unknown outcome, which makes the check of its key more expensive.
    fn note_unknown(&mut self) {}

    fn note_reply(&mut self, _client: &str, _: &Op, _: &Reply) {}

    fn final_reads(&self) -> Vec<Op>;

    /// Returns the read that continues a final one, if that has returned only a part of the data.
    fn continuation(&self, _client: &str, _read: &Op) -> Option<Op> {
        None
    }

    /// Returns whether a final read and its continuations lack an acknowledged write.
    fn is_behind(&self, _client: &str, _read: &Op) -> bool {
        false
    }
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

impl<M: Model<Input: Clone>> Generate<M::Input, M::Output> for Own<M> {
    fn set_values(&mut self, values: Values) {
        self.values = values;
    }

    fn next(&mut self, _: &str, random: u64, bias: Bias) -> M::Input {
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

/// What the phases and the check need to know about a history.
pub(super) type Tally = Rc<RefCell<Answers>>;

/// A history of any model.
pub(super) trait Journal<Op, Reply> {
    fn access(&self, op: &Op) -> Access;
    fn call(&self, client: &str, op: &Op, purpose: Purpose) -> Call;
    fn answer(&self, call: Call, op: &Op, reply: Reply, purpose: Purpose) -> Ending;
    /// Records that a call has certainly had no effect.
    fn fail(&self, call: Call, purpose: Purpose);
    /// Records the connection that has carried a call.
    fn set_session(&self, _: &Call, _session: u64, _: Purpose) {}
    /// Returns whether the latest final read of a client lacks a write that its replica may still get.
    fn is_behind(&self, _client: &str) -> bool {
        false
    }
    /// Records that a replica has not caught up in time.
    fn note_overdue(&self) {}
    /// Turns the final reads so far into ordinary ones.
    fn reopen(&self) {}
    /// Returns whether the history so far passes its check. No operation may be in flight.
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
        self.history.with_model(|model| access_of(model, &input))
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
