//! Reads operations of any names and values from a file of any format.

use super::Details;
use super::operation::{Operation, Outcome};
use crate::client_names::Numbering;
use crate::format::edn::Value;
use crate::format::events::{Ended, Event, Events, Kind, Pairs, Process};
use crate::format::fields::Expected;
use crate::format::{Error, Format, Imported, Objects, Options};
use crate::format::{begin, is_absent, is_misspelling, nanoseconds, porcupine, process_of, unknown_field};
use crate::sort::Sort;
use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;

/// Operations, and the file that they came from.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Recorded {
    /// The operations. JSON lines: in the order of the file; events: in the order of the calls.
    pub operations: Vec<Operation>,
    /// The format of the file.
    pub format: Format,
    /// Whether times are nanoseconds. If not, they count events, and only their order has a meaning.
    pub timed: bool,
}

/// The fields of a JSON line that hold arguments, those that hold the reply, and the others.
const ARGUMENTS: [&str; 6] = ["value", "from", "to", "amount", "priority", "version"];
const REPLY: [&str; 3] = ["output", "ok", "result"];
const OTHERS: [&str; 6] = ["client", "op", "key", "call", "return", "final"];

/// The standard fields of an event. Other fields, such as a fencing token, are details of its operation.
const OF_EVENT: [&str; 6] = ["process", "type", "f", "value", "time", "index"];

impl Options {
    /// Reads a whole history without a model. `file` is the name that errors show.
    ///
    /// Events have keys if all of their values are pairs `[key value]` and one is `[key nil]`, as Jepsen's
    /// independent tests write them. In a JSON line, the value is `"value"` and the answer `"output"`; where a
    /// line has other arguments or answers, they are a map of these fields.
    pub fn read_operations(&self, file: &str, input: impl BufRead) -> Result<Imported<Recorded>, Error> {
        let (format, input) = begin(file, self.format, input)?;
        let mut imported = match format {
            Format::Jsonl => self.operation_lines(Objects::new(file, "operation", input))?,
            _ => paired(file, format, Events::new(file, format, input), self)?,
        };
        let operations = &mut imported.history.operations;
        operations.iter_mut().for_each(|operation| self.unify_values(operation, format));
        if format != Format::Jsonl && !self.pairs_are_values && has_pairs(operations, self.expects_keys) {
            operations.iter_mut().for_each(take_key);
        }
        Ok(imported)
    }

    /// Like `read_operations`, for the objects of JSON lines.
    #[doc(hidden)]
    pub fn read_operation_objects(&self, objects: Vec<Value>) -> Result<Imported<Recorded>, Error> {
        let mut imported = self.operation_lines(Objects::of_values(objects))?;
        imported.history.operations.iter_mut().for_each(|it| self.unify_values(it, Format::Jsonl));
        Ok(imported)
    }

    /// Reads the object of one JSON line, without its client.
    #[doc(hidden)]
    pub fn read_operation(&self, object: &Value) -> Result<Operation, Expected> {
        let (_, mut operation) = of_line(object, self)?;
        self.unify_values(&mut operation, Format::Jsonl);
        Ok(operation)
    }

    fn unify_values(&self, operation: &mut Operation, format: Format) {
        let answer =
            if let Outcome::Ok { answer, .. } = &mut operation.outcome { Some(answer) } else { None };
        for value in operation.key.iter_mut().chain([&mut operation.value]).chain(answer) {
            if self.loose_types {
                value.loosen();
            } else if matches!(format, Format::Jsonl | Format::Json) {
                value.unify_numbers();
            }
        }
    }

    fn operation_lines(&self, mut objects: Objects<impl BufRead>) -> Result<Imported<Recorded>, Error> {
        let (mut operations, mut clients) = (Vec::<Operation>::new(), Numbering::default());
        // Lines without a return, by client and call. A later line may complete one.
        let mut announced = BTreeMap::new();
        while let Some(object) = objects.next_value()? {
            let read = if porcupine::is_operation(&object) { of_porcupine } else { of_line };
            let (client, operation) = read(&object, self).map_err(|Expected(what)| objects.expected(what))?;
            if operation.returned_at().is_some_and(|at| at < operation.call) {
                return Err(objects.expected("\"return\" not before \"call\""));
            }
            let client = match client {
                Process::Number(number) => clients.of_number(number),
                Process::Name(name) => clients.of_name(&name),
            };
            let client = client.map_err(|what| objects.expected(what))?;
            let operation = Operation { client, line: objects.line(), ..operation };
            let is_same = |index: &usize| {
                let Operation { f, key, value, .. } = &operations[*index];
                (f, key, value) == (&operation.f, &operation.key, &operation.value)
            };
            if operation.outcome == Outcome::Unknown {
                announced.insert((client, operation.call), operations.len());
            } else if let Some(index) = announced.remove(&(client, operation.call)).filter(is_same) {
                operations[index].outcome = operation.outcome;
                if let Some((call, end)) = operations[index].details.as_mut().zip(operation.details) {
                    call.fields.retain(|(name, _)| end.fields.iter().all(|(other, _)| other != name));
                    call.fields.extend(end.fields);
                }
                continue;
            }
            operations.push(operation);
        }
        let recorded = Recorded { operations, format: Format::Jsonl, timed: objects.is_timed() };
        Ok(Imported { clients: clients.into_names(), ..Imported::new(recorded) })
    }
}

/// Returns the client and the operation of a JSON line.
fn of_line(object: &Value, options: &Options) -> Result<(Process, Operation), Expected> {
    let Value::Map(entries) = object else {
        return Err(Expected(format!("a JSON object with one operation; it is {}", object.shown())));
    };
    let known = [&OTHERS[..], &ARGUMENTS, &REPLY].concat();
    let given = entries.iter().filter(|(name, value)| !is_absent(&name.spelled(), value));
    let ignored = &options.ignored_fields;
    let is_unknown = |name: &str| !known.contains(&name) && !ignored.iter().any(|one| one == name);
    let is_refused = |name: &str, value| {
        is_unknown(name) && (!options.keeps_details || is_misspelt_return(object, name, value))
    };
    if let Some((name, _)) = given.clone().find(|(name, value)| is_refused(&name.spelled(), value)) {
        return Err(unknown_field(&name.spelled(), &known));
    }
    let gathered = |names: &[&str]| {
        let fields: Vec<_> = given.clone().filter(|(name, _)| names.contains(&&*name.spelled())).collect();
        match &fields[..] {
            [] => Value::Nil,
            [(name, value)] if matches!(name.name(), Some("value" | "output" | "ok")) => value.clone(),
            _ => Value::Map(fields.into_iter().cloned().collect()),
        }
    };
    let optional = |name| object.get(name).filter(|value| **value != Value::Nil);
    let field = |name, kind| optional(name).ok_or_else(|| Expected::field(name, kind));
    let f = field("op", "a string")?.spelled();
    let mut operation = Operation::new(
        0,
        f.to_ascii_lowercase(),
        gathered(&ARGUMENTS),
        nanoseconds("call", field("call", "nanoseconds")?)?,
    );
    let is_known = |name: &Value| name.name().is_some_and(|name| name != "final" && known.contains(&name));
    operation.details = options.keeps_details.then(|| Details::of(&f, object, is_known, ignored));
    operation.key = optional("key").cloned();
    operation.is_final = optional("final") == Some(&Value::Bool(true));
    match (optional("return"), gathered(&REPLY)) {
        (Some(at), answer) => operation = operation.ok(nanoseconds("return", at)?, answer),
        (None, Value::Nil) => {}
        (None, _) => return Err(Expected::field("return", "nanoseconds, since the operation has an answer")),
    }
    Ok((process_of("client", field("client", "a number or a name")?)?, operation))
}

/// Returns whether a field seems to be meant as the time of the return. As a mere detail, it would leave the
/// outcome unknown, which can hide a violation.
fn is_misspelt_return(object: &Value, name: &str, value: &Value) -> bool {
    // The name comes first, since looking a field up takes as long as the object is.
    is_misspelling(name, "return")
        && object.get("return").is_none()
        && value.whole() > object.get("call").and_then(Value::whole)
}

/// Returns one of Porcupine's operations, whose value is its whole input.
fn of_porcupine(object: &Value, options: &Options) -> Result<(Process, Operation), Expected> {
    let porcupine::Operation { client, input, output, call, returned } = match options.keeps_details {
        true => porcupine::Operation::with_any_fields(object)?,
        false => porcupine::Operation::of(object, &options.ignored_fields)?,
    };
    let f = porcupine::field(input, "op").map(Value::spelled).unwrap_or_default();
    let mut operation = Operation::new(0, f.to_ascii_lowercase(), input.clone(), call);
    let is_known = |field: &Value| porcupine::FIELDS.iter().any(|name| porcupine::is_named(field, name));
    operation.details =
        options.keeps_details.then(|| Details::of(&f, object, is_known, &options.ignored_fields));
    operation.key = porcupine::field(input, "key").cloned();
    operation.outcome = returned.map_or(Outcome::Unknown, |at| Outcome::Ok { at, answer: output.clone() });
    Ok((client, operation))
}

fn paired(
    file: &str,
    format: Format,
    mut events: Events<impl BufRead>,
    options: &Options,
) -> Result<Imported<Recorded>, Error> {
    let mut pairs = Pairs::new(file, std::iter::empty()).ordered_by_time(options.orders_by_time);
    // The details of the open operations, by process.
    let mut open = BTreeMap::new();
    // The processes whose open operation is final.
    let (mut all, mut finals) = (Vec::new(), BTreeSet::new());
    while let Some(event) = events.next().transpose()? {
        if events.is_final() {
            finals.insert(event.process.to_string());
        }
        if options.keeps_details && event.kind == Kind::Invoke {
            open.insert(event.process.to_string(), details_of_event(&events, &event, options));
        }
        if let Some(ended) = pairs.accept(event)? {
            let mut details =
                options.keeps_details.then(|| open.remove(&ended.invoke.process.to_string())).flatten();
            if let Some(details) = &mut details {
                details.output_fields = details_of_event(&events, &ended.invoke, options).fields;
            }
            let is_final = !finals.is_empty() && finals.remove(&ended.invoke.process.to_string());
            all.push((ended.times, of_events(ended, is_final, details)));
        }
    }
    for ended in pairs.by_ref() {
        let ended = ended?;
        let details = open.remove(&ended.invoke.process.to_string());
        let is_final = finals.contains(&ended.invoke.process.to_string());
        all.push((ended.times, of_events(ended, is_final, details)));
    }
    let is_sorted_by_time = pairs.needs_sorting()?.is_some();
    let timed = |((call, end), mut operation): ((Option<u64>, Option<u64>), Operation)| {
        if is_sorted_by_time {
            operation.call = call.unwrap_or(operation.call);
            if let Outcome::Ok { at, .. } | Outcome::Failed { at } = &mut operation.outcome {
                *at = end.unwrap_or(*at);
            }
        }
        operation
    };
    let mut operations: Vec<Operation> = all.into_iter().map(timed).collect();
    operations.order_by_key(|operation| operation.call);
    let (remarks, has_events) = (pairs.remarks()?, pairs.has_events());
    let recorded = Recorded { operations, format, timed: pairs.timed() };
    Ok(Imported {
        clients: pairs.into_clients(),
        remarks,
        has_events,
        nemesis: events.into_nemesis(),
        ..Imported::new(recorded)
    })
}

/// Returns the details of the last event, which belongs to the operation that `call` began.
fn details_of_event(events: &Events<impl BufRead>, call: &Event, options: &Options) -> Box<Details> {
    let map = events.last_map();
    let is_known = |field: &Value| {
        field.name().is_some_and(|name| {
            OF_EVENT.contains(&name) || name == "key" && map.get(name) == call.key.as_ref()
        })
    };
    Details::of(events.last_name().unwrap_or(&call.f), map, is_known, &options.ignored_fields)
}

fn of_events(ended: Ended, is_final: bool, details: Option<Box<Details>>) -> Operation {
    let Ended { invoke, client, call, end, answer, error, .. } = ended;
    let outcome = match end {
        Some((Kind::Ok, at)) => Outcome::Ok { at, answer },
        Some((_, at)) => Outcome::Failed { at },
        None => Outcome::Unknown,
    };
    Operation {
        client,
        f: invoke.f,
        key: invoke.key,
        value: invoke.value,
        call,
        outcome,
        error,
        is_final,
        line: invoke.line,
        details,
    }
}

fn pair(value: &Value) -> Option<&[Value; 2]> {
    let Value::List(items) = value.untagged() else { return None };
    items.as_slice().try_into().ok()
}

/// Whether the values are pairs of a key and a value.
fn has_pairs(operations: &[Operation], expects_keys: bool) -> bool {
    let is_keyed = |operation: &Operation| {
        let Some([key, _]) = pair(&operation.value).filter(|_| operation.key.is_none()) else { return false };
        operation
            .answer()
            .is_none_or(|answer| *answer == Value::Nil || pair(answer).is_some_and(|[of, _]| of == key))
    };
    let has_only_a_key = |operation: &Operation| {
        matches!(operation.value, Value::Tagged(..))
            || matches!(pair(&operation.value), Some([_, Value::Nil]))
    };
    operations.iter().all(is_keyed) && (expects_keys || operations.iter().any(has_only_a_key))
}

fn take_key(operation: &mut Operation) {
    if let Some([key, value]) = pair(&operation.value).cloned() {
        (operation.key, operation.value) = (Some(key), value);
    }
    if let Outcome::Ok { answer, .. } = &mut operation.outcome
        && let Some([_, value]) = pair(answer)
    {
        *answer = value.clone();
    }
}
