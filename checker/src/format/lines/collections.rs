//! The fields of the models that hold elements.

use super::{check_arguments, nullable, text, unknown_op, written};
use crate::format::fields::{Expected, Fields, Lines};
use crate::format::value::Value;
use crate::models::Text;
use crate::models::append_list::{self, AppendList};
use crate::models::bounded_queue::{self, BoundedQueue};
use crate::models::priority_queue::{self, PriorityQueue};
use crate::models::queue::{self, Queue};
use crate::models::set::{self, Set};
use crate::models::stack::{self, Stack};
use std::collections::BTreeSet;

fn list<'a>(elements: impl IntoIterator<Item = &'a Text>) -> Option<Value> {
    Some(Value::List(elements.into_iter().map(|element| Value::from(&**element)).collect()))
}

/// Parses the result of a read of a set. Rejects duplicates, which the model cannot represent.
fn members(fields: &Fields) -> Result<BTreeSet<Text>, Expected> {
    let members: BTreeSet<Text> = fields.output_list()?;
    match &fields.output {
        Some(Value::List(items)) if items.len() > members.len() => Err(Expected(
            "each element once in the read of a set; --workload set-full names those that are duplicated"
                .to_owned(),
        )),
        _ => Ok(members),
    }
}

/// `append` with `"value"`, `read` (or `get`) with a list for `"output"`.
impl Lines for AppendList {
    fn decode(fields: &Fields) -> Result<(append_list::Input, Option<append_list::Output>), Expected> {
        use append_list::{Input, Output};
        check_arguments(fields)?;
        let key = fields.key()?;
        Ok(match fields.op.as_str() {
            "append" => (Input::Append { key, value: fields.value()? }, fields.done(Output::Done)?),
            "read" | "get" => (
                Input::Read { key },
                fields.answer(&["output"], || fields.output_list().map(Output::Elements))?,
            ),
            _ => return Err(unknown_op(fields, "append, read")),
        })
    }

    fn encode(fields: &mut Fields, input: &append_list::Input, output: Option<&append_list::Output>) {
        use append_list::{Input, Output};
        match input {
            Input::Append { key, value } => {
                (fields.op, fields.key, fields.value) = ("append".into(), text(key), written(value));
            }
            Input::Read { key } => (fields.op, fields.key) = ("read".into(), text(key)),
        }
        if let Some(Output::Elements(elements)) = output {
            fields.output = list(elements);
        }
    }
}

/// `add`, `remove` and `contains` with `"value"`, `contains` with `"ok"`, `read` with a list for `"output"`.
impl Lines for Set {
    fn decode(fields: &Fields) -> Result<(set::Input, Option<set::Output>), Expected> {
        use set::{Input, Output};
        check_arguments(fields)?;
        let key = fields.key()?;
        Ok(match fields.op.as_str() {
            "add" => (Input::Add { key, value: fields.value()? }, fields.done(Output::Done)?),
            "remove" => (Input::Remove { key, value: fields.value()? }, fields.done(Output::Done)?),
            "contains" => (
                Input::Contains { key, value: fields.value()? },
                fields.answer(&["ok"], || fields.ok().map(Output::Contains))?,
            ),
            "read" => {
                (Input::Read { key }, fields.answer(&["output"], || members(fields).map(Output::Elements))?)
            }
            _ => return Err(unknown_op(fields, "add, remove, contains, read")),
        })
    }

    fn encode(fields: &mut Fields, input: &set::Input, output: Option<&set::Output>) {
        use set::{Input, Output};
        let (op, key, value) = match input {
            Input::Add { key, value } => ("add", key, written(value)),
            Input::Remove { key, value } => ("remove", key, written(value)),
            Input::Contains { key, value } => ("contains", key, written(value)),
            Input::Read { key } => ("read", key, None),
        };
        (fields.op, fields.key, fields.value) = (op.into(), text(key), value);
        match output {
            Some(Output::Contains(is_in)) => fields.ok = Some(*is_in),
            Some(Output::Elements(elements)) => fields.output = list(elements),
            Some(Output::Done) | None => {}
        }
    }
}

/// `enqueue` with `"value"`, `dequeue` with `"output"`, null when empty.
impl Lines for Queue {
    fn decode(fields: &Fields) -> Result<(queue::Input, Option<queue::Output>), Expected> {
        use queue::{Input, Output};
        check_arguments(fields)?;
        let key = fields.key()?;
        Ok(match fields.op.as_str() {
            "enqueue" => (Input::Enqueue { key, value: fields.value()? }, fields.done(Output::Done)?),
            "dequeue" => {
                (Input::Dequeue { key }, fields.answer(&["output"], || fields.output().map(Output::Taken))?)
            }
            _ => return Err(unknown_op(fields, "enqueue, dequeue")),
        })
    }

    fn encode(fields: &mut Fields, input: &queue::Input, output: Option<&queue::Output>) {
        use queue::{Input, Output};
        match input {
            Input::Enqueue { key, value } => {
                (fields.op, fields.key, fields.value) = ("enqueue".into(), text(key), written(value));
            }
            Input::Dequeue { key } => (fields.op, fields.key) = ("dequeue".into(), text(key)),
        }
        if let Some(Output::Taken(taken)) = output {
            fields.output = nullable(taken);
        }
    }
}

/// The operations of a queue; an `enqueue` that was refused has `"ok":false`.
impl Lines for BoundedQueue {
    fn decode(fields: &Fields) -> Result<(queue::Input, Option<bounded_queue::Output>), Expected> {
        if fields.op != "enqueue" || fields.ok != Some(false) {
            return Queue::decode(fields)
                .map(|(input, output)| (input, output.map(bounded_queue::Output::Served)));
        }
        check_arguments(fields)?;
        let input = queue::Input::Enqueue { key: fields.key()?, value: fields.value()? };
        Ok((input, fields.answer(&["ok"], || Ok(bounded_queue::Output::Full))?))
    }

    fn encode(fields: &mut Fields, input: &queue::Input, output: Option<&bounded_queue::Output>) {
        Queue::encode(fields, input, output.and_then(bounded_queue::Output::served));
        if output == Some(&bounded_queue::Output::Full) {
            fields.ok = Some(false);
        }
    }
}

/// `push` with `"value"`, `pop` with `"output"`, null when empty.
impl Lines for Stack {
    fn decode(fields: &Fields) -> Result<(stack::Input, Option<stack::Output>), Expected> {
        use stack::{Input, Output};
        check_arguments(fields)?;
        let key = fields.key()?;
        Ok(match fields.op.as_str() {
            "push" => {
                fields.only(&["value"])?;
                (Input::Push { key, value: fields.value()? }, fields.done(Output::Done)?)
            }
            "pop" => (Input::Pop { key }, fields.answer(&["output"], || fields.output().map(Output::Taken))?),
            _ => return Err(unknown_op(fields, "push, pop")),
        })
    }

    fn encode(fields: &mut Fields, input: &stack::Input, output: Option<&stack::Output>) {
        use stack::{Input, Output};
        match input {
            Input::Push { key, value } => {
                (fields.op, fields.key, fields.value) = ("push".into(), text(key), written(value));
            }
            Input::Pop { key } => (fields.op, fields.key) = ("pop".into(), text(key)),
        }
        if let Some(Output::Taken(taken)) = output {
            fields.output = nullable(taken);
        }
    }
}

/// `push` with `"value"` and `"priority"` (a number; the least is popped first), `pop` with `"output"`, null
/// when empty.
impl Lines for PriorityQueue {
    fn decode(fields: &Fields) -> Result<(priority_queue::Input, Option<priority_queue::Output>), Expected> {
        use priority_queue::{Input, Output};
        check_arguments(fields)?;
        let key = fields.key()?;
        Ok(match fields.op.as_str() {
            "push" => (
                Input::Push { key, value: fields.value()?, priority: fields.priority()? },
                fields.done(Output::Done)?,
            ),
            "pop" => (Input::Pop { key }, fields.answer(&["output"], || fields.output().map(Output::Taken))?),
            _ => return Err(unknown_op(fields, "push, pop")),
        })
    }

    fn encode(fields: &mut Fields, input: &priority_queue::Input, output: Option<&priority_queue::Output>) {
        use priority_queue::{Input, Output};
        match input {
            Input::Push { key, value, priority } => {
                (fields.op, fields.key, fields.value) = ("push".into(), text(key), written(value));
                fields.priority = Some(*priority);
            }
            Input::Pop { key } => (fields.op, fields.key) = ("pop".into(), text(key)),
        }
        if let Some(Output::Taken(taken)) = output {
            fields.output = nullable(taken);
        }
    }
}
