//! Wraps all built-in models in one enum, so that the generic code for reading, checking and
//! reporting is compiled once instead of once per model.
//!
//! [`AnyModel`] forwards every method of [`Model`]. [`Lines::decode`] has no receiver and so cannot be
//! forwarded: read histories with [`AnyModel::decoder`].

use std::fmt;

use stormglass_checker::format::fields::{Decoder, Expected, Fields, Lines};
use stormglass_checker::models::{
    append_list::AppendList, bank::Bank, bounded_queue::BoundedQueue, cas_register::CasRegister,
    counter::Counter, kv::Kv, lock::Lock, priority_queue::PriorityQueue, queue::Queue, register::Register,
    set::Set, stack::Stack, versioned_kv::VersionedKv,
};
use stormglass_checker::{Model, Next, Phrase, Role, Seen};

use super::ModelName;
use super::program::Program;

/// A model that is a variant of [`AnyModel`]. The methods unwrap states and operations into the
/// model's own types. Passing a value that belongs to another variant is a bug.
pub(crate) trait Member: Lines + Sized {
    fn state<'a>(&self, state: &'a State) -> &'a Self::State;
    fn input<'a>(&self, input: &'a Input) -> &'a Self::Input;
    fn output<'a>(&self, output: &'a Output) -> &'a Self::Output;

    fn reply<'a>(&self, output: Option<&'a Output>) -> Option<&'a Self::Output> {
        output.map(|output| self.output(output))
    }

    #[inline(never)]
    fn inputs<'a>(&self, inputs: &[&'a Input]) -> Vec<&'a Self::Input> {
        inputs.iter().map(|input| self.input(input)).collect()
    }

    #[inline(never)]
    fn seen<'a>(&self, seen: &[Seen<'a, AnyModel>]) -> Vec<Seen<'a, Self>> {
        seen.iter().map(|(input, output)| (self.input(input), self.reply(*output))).collect()
    }
}

#[cold]
fn foreign() -> ! {
    unreachable!("a value of another model")
}

macro_rules! any_model {
    ($($name:ident)+) => {
        #[derive(Clone)]
        pub(crate) enum AnyModel { $($name($name),)+ }

        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub(crate) enum State { $($name(<$name as Model>::State),)+ }

        #[derive(Clone)]
        pub(crate) enum Input { $($name(<$name as Model>::Input),)+ }

        #[derive(Clone, Debug, PartialEq)]
        pub(crate) enum Output { $($name(<$name as Model>::Output),)+ }

        impl fmt::Debug for Input {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$name(input) => input.fmt(f),)+ }
            }
        }

        $(impl Member for $name {
            fn state<'a>(&self, state: &'a State) -> &'a Self::State {
                if let State::$name(state) = state { state } else { foreign() }
            }
            fn input<'a>(&self, input: &'a Input) -> &'a Self::Input {
                if let Input::$name(input) = input { input } else { foreign() }
            }
            fn output<'a>(&self, output: &'a Output) -> &'a Self::Output {
                if let Output::$name(output) = output { output } else { foreign() }
            }
        })+

        /// Evaluates an expression with the concrete model that an [`AnyModel`] wraps.
        macro_rules! with {
            ($any:expr, $model:ident => $body:expr) => { match $any { $(AnyModel::$name($model) => $body,)+ } };
        }

        impl AnyModel {
            /// Returns the decoder that parses history lines into this model's operations.
            pub(crate) fn decoder(&self) -> Decoder<Self> {
                match self {
                    $(Self::$name(_) => Decoder {
                        decode: |fields| {
                            let (input, output) = $name::decode(fields)?;
                            Ok((Input::$name(input), output.map(Output::$name)))
                        },
                        one_object: $name::ONE_OBJECT,
                        amounts: $name::AMOUNTS,
                    },)+
                }
            }

            fn first(&self) -> State {
                match self { $(Self::$name(model) => State::$name(model.init()),)+ }
            }

            fn next(&self, state: &State, input: &Input, output: Option<&Output>) -> Next<State> {
                match self {
                    $(Self::$name(it) => match it.step(it.state(state), it.input(input), it.reply(output)) {
                        Next::Nowhere => Next::Nowhere,
                        Next::One(state) => Next::One(State::$name(state)),
                        Next::Any(states) => Next::Any(states.into_iter().map(State::$name).collect()),
                    },)+
                }
            }
        }

        impl Lines for AnyModel {
            fn decode(_: &Fields) -> Result<(Input, Option<Output>), Expected> {
                unreachable!("lines are read by `AnyModel::decoder`")
            }

            fn encode(fields: &mut Fields, input: &Input, output: Option<&Output>) {
                match (input, output) {
                    $((Input::$name(input), None) => $name::encode(fields, input, None),
                    (Input::$name(input), Some(Output::$name(output))) => $name::encode(fields, input, Some(output)),)+
                    _ => foreign(),
                }
            }
        }
    };
}

any_model!(Register CasRegister Kv VersionedKv AppendList Set Counter Queue BoundedQueue Stack PriorityQueue Lock Bank Program);

impl AnyModel {
    /// Creates the selected data type's model, or returns `None` if transactions are selected. The
    /// caller still has to set a bank's initial balances.
    pub(super) fn of(name: ModelName, missing_is_empty: bool, capacity: Option<usize>) -> Option<AnyModel> {
        Some(match name {
            ModelName::Kv => AnyModel::Kv(if missing_is_empty { Kv::lab() } else { Kv::default() }),
            ModelName::Register => AnyModel::Register(Register),
            ModelName::CasRegister => AnyModel::CasRegister(CasRegister),
            ModelName::VersionedKv => AnyModel::VersionedKv(VersionedKv),
            ModelName::AppendList => AnyModel::AppendList(AppendList),
            ModelName::Set => AnyModel::Set(Set),
            ModelName::Counter => AnyModel::Counter(Counter),
            ModelName::Queue => capacity
                .map_or(AnyModel::Queue(Queue), |capacity| AnyModel::BoundedQueue(BoundedQueue { capacity })),
            ModelName::Stack => AnyModel::Stack(Stack),
            ModelName::PriorityQueue => AnyModel::PriorityQueue(PriorityQueue),
            ModelName::Lock => AnyModel::Lock(Lock),
            ModelName::Bank => AnyModel::Bank(Bank::default()),
            ModelName::ListAppend | ModelName::RwRegister => return None,
        })
    }
}

// The lint ensures that every method is forwarded. Otherwise the trait's default would silently
// replace the wrapped model's implementation.
#[deny(clippy::missing_trait_methods)]
impl Model for AnyModel {
    type State = State;
    type Input = Input;
    type Output = Output;

    /// Its histories come from files, so none is exported.
    fn line_format(&self) -> Option<stormglass_checker::LineFormat<Self>> {
        None
    }

    fn init(&self) -> State {
        self.first()
    }

    fn step(&self, state: &State, input: &Input, output: Option<&Output>) -> Next<State> {
        self.next(state, input, output)
    }

    fn weight(&self, state: &State) -> usize {
        with!(self, it => it.weight(it.state(state)))
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        with!(self, it => it.key(it.input(input)))
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        with!(self, it => it.read_only(it.input(input), it.reply(output)))
    }

    fn settles(&self, input: &Input, output: &Output) -> bool {
        with!(self, it => it.settles(it.input(input), it.output(output)))
    }

    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        with!(self, it => it.needed(&it.inputs(unknown), &it.seen(others)))
    }

    fn likely(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Option<Vec<bool>> {
        with!(self, it => it.likely(&it.inputs(unknown), &it.seen(others)))
    }

    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        with!(self, it => it.bounds(&it.seen(others)))
    }

    fn outgrown(&self, state: &State, input: &Input, output: &Output) -> bool {
        with!(self, it => it.outgrown(it.state(state), it.input(input), it.output(output)))
    }

    fn is_reachable<'c>(
        &self,
        state: &State,
        (input, output): (&Input, &Output),
        changes: &dyn Fn() -> [Vec<Seen<'c, Self>>; 2],
    ) -> bool {
        with!(self, it => it.is_reachable(it.state(state), (it.input(input), it.output(output)), &|| {
            let [must, may] = changes();
            [it.seen(&must), it.seen(&may)]
        }))
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        with!(self, it => it.role(it.input(input), it.reply(output)))
    }

    fn coarse_role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        with!(self, it => it.coarse_role(it.input(input), it.reply(output)))
    }

    fn external_steps(&self) -> Option<u64> {
        with!(self, it => it.external_steps())
    }

    fn prefetch_steps<'c>(&self, state: &State, operations: &dyn Fn() -> Vec<Seen<'c, Self>>) {
        with!(self, it => it.prefetch_steps(it.state(state), &|| it.seen(&operations())));
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        with!(self, it => it.describe(it.input(input), it.reply(output)))
    }

    fn show(&self, key: Option<&str>, state: &State) -> String {
        with!(self, it => it.show(key, it.state(state)))
    }
}
