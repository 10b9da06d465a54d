//! Reads an operation that Stormglass has written, as far as the comparison with the final reads needs it.

use serde::Deserialize;
use serde_json::{Map, Value as Json};
use stormglass_checker::workloads::Operation;

use crate::edn;

#[derive(Deserialize)]
pub(super) struct Line {
    pub(super) client: String,
    pub(super) call: u64,
    #[serde(rename = "return")]
    returned: Option<u64>,
    #[serde(flatten)]
    fields: Map<String, Json>,
}

impl Line {
    /// Drops the output if it is a list, which may be long.
    pub(super) fn drop_list(&mut self) {
        self.fields.retain(|name, value| name != "output" || !value.is_array());
    }

    /// Converts it to an operation of the client with this number.
    pub(super) fn operation(self, client: u64, is_final: bool) -> Operation {
        let fields = Json::Object(self.fields);
        let given = |name| fields.get(name).filter(|value| !value.is_null());
        let name = fields["op"].as_str().unwrap_or("txn").to_lowercase();
        let is_read = matches!(&*name, "get" | "read");
        let value = given("txn").or(given("value")).or(given("amount").and(Some(&fields)));
        let mut operation = Operation::new(client, name, edn(value.unwrap_or(&Json::Null)), self.call);
        operation.key = given("key").map(edn);
        operation.is_final = is_final;
        let answer = match given("txn") {
            Some(steps) => steps,
            None if is_read => &fields["output"],
            None if fields["ok"] == false || given("result").is_some_and(|result| result != "") => &fields,
            None => given("ok").unwrap_or(&fields["output"]),
        };
        match self.returned {
            Some(time) if fields["type"] == "fail" => operation.failed(time),
            Some(time) => operation.ok(time, edn(answer)),
            None => operation,
        }
    }
}
