//! The model whose steps a program takes. States are JSON, and answers are cached.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use rustc_hash::FxHashMap;
use stormglass_checker::format::edn::Value;
use stormglass_checker::format::fields::{Expected, Fields, Lines};
use stormglass_checker::models::Text;
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Next, Phrase, Sort};

use super::process::Process;

#[expect(
    clippy::disallowed_types,
    reason = "the threads of the checker share the program, outside of any world"
)]
type Lock<T> = std::sync::Mutex<T>;

/// The bytes of cached answers at which they are dropped.
const CACHE: usize = 128 << 20;

/// A running program, and what it has said of its model.
#[derive(Clone)]
pub(crate) struct Program {
    initial: Text,
    /// Whether each key is an object of its own.
    is_independent: bool,
    /// Whether steps depend on the client.
    needs_clients: bool,
    /// The operations that never change the state.
    reads: Vec<String>,
    dialogue: Arc<Lock<Dialogue>>,
}

struct Dialogue {
    process: Process,
    answers: FxHashMap<Question, Next<Text>>,
    /// The bytes of `answers`, roughly.
    cached: usize,
    failure: Option<String>,
}

#[derive(PartialEq, Eq, Hash)]
struct Question {
    state: Text,
    call: Text,
    output: Option<Text>,
}

/// The call of an operation.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// Its fields in a question, as JSON.
    fields: Text,
    /// The key, if keys are independent.
    key: Option<Text>,
    is_read: bool,
    /// The name and the arguments, and the value alone, for sentences.
    words: String,
    value: String,
}

impl Program {
    /// Starts a shell command, and asks it for the initial state. An error continues "the model program …".
    pub(super) fn start(command: &str, timeout: Duration) -> Result<Self, String> {
        const QUESTION: &str = r#"{"type":"init"}"#;
        let mut process = Process::start(command, timeout)?;
        let answer = process.ask(QUESTION, &["state", "independent", "clients", "reads"])?;
        let wrong =
            |what: &str| format!("answered {QUESTION} with {:.200}; expected {what}", answer.to_json());
        let flag = |name| match answer.get(name) {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(*flag),
            Some(_) => Err(wrong(&format!("true or false as {name:?}"))),
        };
        let names = |reads: &Value| {
            reads.items()?.iter().map(|name| Some(name.name()?.to_ascii_lowercase())).collect()
        };
        let dialogue = Dialogue { process, answers: FxHashMap::default(), cached: 0, failure: None };
        Ok(Self {
            initial: answer.get("state").ok_or_else(|| wrong("a \"state\""))?.to_json().into(),
            is_independent: flag("independent")?,
            needs_clients: flag("clients")?,
            reads: answer
                .get("reads")
                .map_or(Some(Vec::new()), names)
                .ok_or_else(|| wrong("names as \"reads\""))?,
            dialogue: Arc::new(Lock::new(dialogue)),
        })
    }

    pub(super) fn is_independent(&self) -> bool {
        self.is_independent
    }

    /// Returns why the program could not answer, if it could not.
    pub(super) fn failure(&self) -> Option<String> {
        self.dialogue.lock().unwrap_or_else(PoisonError::into_inner).failure.clone()
    }

    /// Returns the call of an operation. `client` is JSON.
    pub(super) fn call(&self, operation: &Operation, client: &str) -> Call {
        let (key, value) = (operation.key.as_ref().map(Value::to_json), operation.value.to_json());
        let mut fields = format!("\"op\":{},\"value\":{value}", Value::Text(operation.f.clone()).to_json());
        if let Some(key) = key.as_ref().filter(|_| !self.is_independent) {
            fields.push_str(&format!(",\"key\":{key}"));
        }
        if self.needs_clients {
            fields.push_str(&format!(",\"client\":{client}"));
        }
        let arguments = key.iter().chain((operation.value != Value::Nil).then_some(&value));
        Call {
            fields: fields.into(),
            words: arguments
                .fold(format!("{:.40}", operation.f), |words, argument| format!("{words} {}", cut(argument))),
            key: key.filter(|_| self.is_independent).map(Into::into),
            is_read: self.reads.contains(&operation.f),
            value,
        }
    }
}

fn cut(text: &str) -> String {
    const LONGEST: usize = 80;
    text.char_indices().nth(LONGEST).map_or_else(|| text.to_owned(), |(at, _)| format!("{}…", &text[..at]))
}

impl Dialogue {
    fn step(&mut self, question: Question, is_read: bool) -> Result<Next<Text>, String> {
        const ENTRY: usize = 200;
        if let Some(next) = self.answers.get(&question) {
            return Ok(next.clone());
        }
        let Question { state, call, output } = &question;
        let output = output.as_ref().map_or_else(String::new, |output| format!(",\"output\":{output}"));
        let line = format!("{{\"type\":\"step\",\"state\":{state},{call}{output}}}");
        let answer = self.process.ask(&line, &["states"])?;
        let wrong =
            |what: &str| format!("answered {line:.400} with {:.200}; expected {what}", answer.to_json());
        let states =
            answer.get("states").and_then(Value::items).ok_or_else(|| wrong("a list as \"states\""))?;
        let mut states: Vec<Text> = states.iter().map(|state| state.to_json().into()).collect();
        states.order();
        states.dedup();
        if is_read && states.iter().any(|next| next != state) {
            return Err(wrong("no other state, since the operation is among its \"reads\""));
        }
        self.cached += ENTRY + state.len() + states.iter().map(Text::len).sum::<usize>();
        if self.cached > CACHE {
            (self.answers, self.cached) = (FxHashMap::default(), 0);
        }
        let next = match &states[..] {
            [] => Next::Nowhere,
            [state] => Next::One(state.clone()),
            _ => Next::Any(states),
        };
        self.answers.insert(question, next.clone());
        Ok(next)
    }
}

impl Model for Program {
    type State = Text;
    type Input = Box<Call>;
    /// JSON.
    type Output = Text;

    fn init(&self) -> Text {
        self.initial.clone()
    }

    fn step(&self, state: &Text, input: &Self::Input, output: Option<&Text>) -> Next<Text> {
        let mut dialogue = self.dialogue.lock().unwrap_or_else(PoisonError::into_inner);
        if dialogue.failure.is_some() {
            return Next::Nowhere;
        }
        let question = Question { state: state.clone(), call: input.fields.clone(), output: output.cloned() };
        dialogue.step(question, input.is_read).unwrap_or_else(|failure| {
            dialogue.failure = Some(failure);
            Next::Nowhere
        })
    }

    fn weight(&self, state: &Text) -> usize {
        state.len()
    }

    fn key<'a>(&self, input: &'a Self::Input) -> Option<&'a str> {
        input.key.as_deref()
    }

    fn read_only(&self, input: &Self::Input, _: Option<&Text>) -> bool {
        input.is_read
    }

    fn describe(&self, input: &Self::Input, output: Option<&Text>) -> Phrase {
        let says_more = |output: &&Text| match input.value == "null" {
            true => true,
            false => **output != "null" && **output != input.value,
        };
        let output =
            output.filter(says_more).map_or_else(String::new, |output| format!(" = {}", cut(output)));
        Phrase { verb: "operation", past: "ran", rest: format!("{}{output}", input.words) }
    }

    fn show(&self, key: Option<&str>, state: &Text) -> String {
        format!("{} = {}", key.map_or_else(|| "the state".to_owned(), cut), cut(state))
    }
}

/// Its operations have no fixed fields, so hints that compare values find none.
impl Lines for Program {
    fn decode(_: &Fields) -> Result<(Self::Input, Option<Text>), Expected> {
        Err(Expected("a built-in model".to_owned()))
    }

    fn encode(_: &mut Fields, _: &Self::Input, _: Option<&Text>) {}
}
