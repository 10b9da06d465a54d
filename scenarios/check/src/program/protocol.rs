//! The questions that a model program is asked, and the meaning of its answers.

use std::fmt::{self, Display};

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::Text;
use stormglass_checker::workloads::Operation;
use stormglass_checker::{ClientNames, Sort};

use super::process::Process;

/// The latest version of the protocol. Programs for version 1 may expect names in lower case, and may be
/// unaware of additional fields.
const VERSION: i64 = 2;

const OF_STEP: [&str; 3] = ["states", "reason", "never"];

/// The answer to `init`.
pub(super) struct Declaration {
    pub(super) initial: Text,
    /// Whether the program was written for the latest version of the protocol.
    pub(super) is_current: bool,
    /// Whether each key is an object of its own.
    pub(super) is_independent: bool,
    /// Whether steps depend on the client.
    needs_clients: bool,
    /// The operations that never change the state, in lower case.
    pub(super) reads: Vec<String>,
    /// Whether the program answers the optional questions `classify`, `describe` and `batch`.
    pub(super) classifies: bool,
    pub(super) describes: bool,
    pub(super) batches: bool,
    /// Whether refusals may be [permanent](StepReply::is_permanent).
    pub(super) is_monotonic: bool,
}

/// An operation as a part of a question. Both texts are members of a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Encoded {
    pub(super) call: Text,
    /// `None` if the outcome is unknown.
    pub(super) reply: Option<Text>,
}

impl Encoded {
    /// Returns the pieces of its text. Concatenating them is several times faster than formatting.
    fn pieces(&self) -> [&str; 3] {
        self.reply.as_ref().map_or([&self.call, "", ""], |reply| [&self.call, ",", reply])
    }
}

impl Display for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pieces().concat())
    }
}

/// The answer to `classify`.
#[derive(Clone, Default)]
pub(super) struct Class {
    pub(super) partition: Option<Text>,
    pub(super) is_read: bool,
    pub(super) is_unknown: bool,
}

/// The answer to `step`.
pub(super) struct StepReply {
    /// Sorted, and without duplicates.
    pub(super) states: Vec<Text>,
    pub(super) reason: Option<String>,
    /// Whether the operation is refused in this state and in all that can follow it.
    pub(super) is_permanent: bool,
}

impl Declaration {
    /// Encodes an operation under the given name.
    pub(super) fn encode(&self, operation: &Operation, name: &str, clients: &ClientNames) -> Encoded {
        let string = |text: &str| Value::Text(text.to_owned()).to_json();
        let object = |name: &str, fields: &[(Value, Value)]| match fields {
            [] => String::new(),
            _ => format!(",\"{name}\":{}", Value::Map(fields.to_vec()).to_json()),
        };
        let mut call = format!("\"op\":{},\"value\":{}", string(name), operation.value.to_json());
        // Without their keys, the questions about independent objects repeat, and so are cached.
        if let Some(key) = operation.key.as_ref().filter(|_| !self.is_independent || self.classifies) {
            call += &format!(",\"key\":{}", key.to_json());
        }
        if self.needs_clients {
            let client = clients.get(operation.client).map_or_else(|| operation.client.to_string(), string);
            call += &format!(",\"client\":{client}");
        }
        let mut reply = operation.answer().map(|answer| format!("\"output\":{}", answer.to_json()));
        if let Some(details) = &operation.details {
            call += &object("fields", &details.fields);
            *reply.as_mut().unwrap_or(&mut call) += &object("output_fields", &details.output_fields);
        }
        Encoded { call: call.into(), reply: reply.map(Into::into) }
    }
}

impl Process {
    pub(super) fn init(&mut self) -> Result<Declaration, String> {
        let known = [
            "state",
            "independent",
            "clients",
            "reads",
            "protocol",
            "classify",
            "describe",
            "batch",
            "monotonic",
        ];
        let answer = self.ask(r#"{"type":"init"}"#.to_owned(), &known)?;
        let names = |reads: &Value| {
            reads.items()?.iter().map(|name| Some(name.name()?.to_ascii_lowercase())).collect()
        };
        Ok(Declaration {
            initial: answer.get("state").ok_or_else(|| self.expected("a \"state\""))?.to_json().into(),
            is_current: match answer.get("protocol") {
                None => false,
                Some(Value::Int(version @ 1..=VERSION)) => *version == VERSION,
                Some(_) => {
                    return Err(self.expected(&format!("a number from 1 to {VERSION} as \"protocol\"")));
                }
            },
            is_independent: self.flag(&answer, "independent")?,
            needs_clients: self.flag(&answer, "clients")?,
            reads: answer
                .get("reads")
                .map_or(Some(Vec::new()), names)
                .ok_or_else(|| self.expected("names as \"reads\""))?,
            classifies: self.flag(&answer, "classify")?,
            describes: self.flag(&answer, "describe")?,
            is_monotonic: self.flag(&answer, "monotonic")?,
            batches: self.flag(&answer, "batch")?,
        })
    }

    pub(super) fn classify(&mut self, operation: &Encoded) -> Result<Class, String> {
        let answer =
            self.ask(format!(r#"{{"type":"classify",{operation}}}"#), &["partition", "read", "unknown"])?;
        Ok(Class {
            partition: answer
                .get("partition")
                .filter(|key| **key != Value::Nil)
                .map(|key| key.to_json().into()),
            is_read: self.flag(&answer, "read")?,
            is_unknown: self.flag(&answer, "unknown")?,
        })
    }

    pub(super) fn describe(&mut self, operation: &Encoded) -> Result<Option<String>, String> {
        let answer = self.ask(format!(r#"{{"type":"describe",{operation}}}"#), &["description"])?;
        Ok(self.text(&answer, "description")?.map(str::to_owned))
    }

    pub(super) fn step(&mut self, state: &str, operation: &Encoded) -> Result<StepReply, String> {
        let [call, comma, reply] = operation.pieces();
        let answer =
            self.ask([r#"{"type":"step","state":"#, state, ",", call, comma, reply, "}"].concat(), &OF_STEP)?;
        self.step_of(&answer)
    }

    /// Asks for one step with each of the operations, all from the same state.
    pub(super) fn batch<'a>(
        &mut self,
        state: &str,
        operations: impl Iterator<Item = &'a Encoded>,
    ) -> Result<Vec<StepReply>, String> {
        let objects = Vec::from_iter(operations.map(|operation| operation.pieces().concat()));
        let question =
            [r#"{"type":"batch","state":"#, state, r#","steps":[{"#, &objects.join("},{"), "}]}"].concat();
        let answer = self.ask(question, &["answers"])?;
        let answers = answer.get("answers").and_then(Value::items).filter(|all| all.len() == objects.len());
        let answers =
            answers.ok_or_else(|| self.expected(&format!("a list of {} \"answers\"", objects.len())))?;
        answers
            .iter()
            .map(|answer| self.expect_object(answer, &OF_STEP).and_then(|()| self.step_of(answer)))
            .collect()
    }

    fn step_of(&self, answer: &Value) -> Result<StepReply, String> {
        let states = answer
            .get("states")
            .and_then(Value::items)
            .ok_or_else(|| self.expected("a list as \"states\""))?;
        let mut states: Vec<Text> = states.iter().map(|state| state.to_json().into()).collect();
        states.order();
        states.dedup();
        let is_permanent = self.flag(answer, "never")?;
        if is_permanent && !states.is_empty() {
            return Err(self.expected("no state together with \"never\""));
        }
        Ok(StepReply { states, is_permanent, reason: self.text(answer, "reason")?.map(str::to_owned) })
    }
}
