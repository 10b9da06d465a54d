//! The trait that converts the typed operations of a Rust test to the untyped ones that all front ends share.

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;

/// The placeholder for the client and the times of an operation, which the recorder fills in.
pub(super) const UNSET: u64 = 0;

/// The untyped form of a workload's operations and replies.
pub(crate) trait Codec<Op, Reply> {
    fn request(&self, op: &Op) -> Operation;

    /// Returns the operation with its answer, or else what the reply should have been.
    fn answered(&self, op: &Op, reply: &Reply) -> Result<Operation, &'static str>;

    /// Returns the text for the trace. It is part of a run's digest, on which stored findings depend.
    fn describe(&self, op: &Op, reply: Option<&Reply>) -> String;

    /// Returns the names of the operations that need an answer only in some run of a campaign.
    fn rare(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Lets the codec store the typed form of an operation. It is called at the operation's start, and with its reply.
    fn keep(&self, _index: usize, _: &Op, _: Option<Reply>) {}
}

pub(super) fn call(name: &str, value: Value) -> Operation {
    Operation::new(UNSET, name, value, UNSET)
}

pub(super) fn call_on_key(name: &str, key: &str, value: Value) -> Operation {
    let mut operation = call(name, value);
    operation.key = Some(Value::Text(key.to_owned()));
    operation
}
