//! Hands the checked operations of a model to [`capture`](crate::export::capture).

use super::fields::{Fields, Lines};
use crate::callers::Renumbering;
use crate::export::{Export, note};
use crate::history::Operation;
use crate::model::Model;
use crate::models;
use serde_json::json;
use std::any::{Any, TypeId};

type Encode = fn(TypeId, &mut Fields, &dyn Any, Option<&dyn Any>);

/// Each of these ignores the operations of the other models.
static ENCODERS: &[Encode] = &[
    encode::<models::append_list::AppendList>,
    encode::<models::bank::Bank>,
    encode::<models::bounded_queue::BoundedQueue>,
    encode::<models::cas_register::CasRegister>,
    encode::<models::counter::Counter>,
    encode::<models::kv::Kv>,
    encode::<models::lock::Lock>,
    encode::<models::priority_queue::PriorityQueue>,
    encode::<models::queue::Queue>,
    encode::<models::register::Register>,
    encode::<models::set::Set>,
    encode::<models::stack::Stack>,
    encode::<models::versioned_kv::VersionedKv>,
];

fn encode<M: Lines + 'static>(model: TypeId, fields: &mut Fields, input: &dyn Any, output: Option<&dyn Any>) {
    if let Some(input) = input.downcast_ref().filter(|_| model == TypeId::of::<M>()) {
        M::encode(fields, input, output.and_then(|it| it.downcast_ref()));
    }
}

pub(crate) fn note_operations<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    is_violated: bool,
) {
    note(&|| {
        let calls = Vec::from_iter(history.iter().map(|it| it.call));
        let clients = Renumbering::new(&Vec::from_iter(history.iter().map(|it| it.client)), &calls);
        let format = model.line_format();
        let line = |operation: &Operation<M::Input, M::Output>| {
            let mut fields = Fields {
                client: Some(clients.number(operation.client)),
                call: Some(operation.call),
                ret: operation.returned_at(),
                ..Fields::default()
            };
            if let Some(format) = &format {
                let (input, output) =
                    ((format.input)(&operation.input), operation.output().map(format.output));
                ENCODERS.iter().for_each(|encode| encode(format.model, &mut fields, input, output));
            } else {
                fields.op = model.describe(&operation.input, None).verb.into();
                fields.key = model.key(&operation.input).map(str::to_owned);
                fields.value = Some(format!("{:?}", operation.input).as_str().into());
                fields.output = operation.output().map(|output| format!("{output:?}").as_str().into());
            }
            line_of(&fields)
        };
        let lines = history.iter().map(line).collect();
        Export { arguments: format.map(|it| it.arguments), lines, calls, clients: clients.names, is_violated }
    });
}

fn line_of(fields: &Fields) -> String {
    format!("{}\n", json!(fields))
}
