//! Hides the types of a workload's operations and replies.
//!
//! Generic code is compiled in the user's crate, again after each edit. Behind these wrappers, the clients and the
//! phases of a cluster test have no type parameters, and are compiled once, with this crate.

use std::any::Any;
use std::rc::Rc;

use stormglass_checker::workloads::Operation;

use super::Workload;
use crate::recovery::{OperationKind, ProbeOp};
use crate::workloads::Generate;
use crate::workloads::codec::Codec;
use crate::workloads::generator::Bias;

pub(crate) type AnyOp = Rc<dyn Any>;
pub(crate) type AnyReply = Box<dyn Any>;
pub(crate) type AnyWorkload = Workload<AnyOp, AnyReply>;

/// A typed generator or codec.
struct Erased<T>(T);

const ONE_WORKLOAD: &str = "a cluster test has one workload and one kind of connection";

/// Returns an operation, a reply or a connection as the type that it was made from.
pub(crate) fn typed<T: 'static>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(ONE_WORKLOAD)
}

pub(crate) fn typed_mut<T: 'static>(value: &mut dyn Any) -> &mut T {
    value.downcast_mut().expect(ONE_WORKLOAD)
}

fn any_op<Op: 'static>(op: Op) -> AnyOp {
    Rc::new(op)
}

impl<Op: Clone + 'static, Reply: 'static> Workload<Op, Reply> {
    pub(crate) fn erased(self) -> AnyWorkload {
        // Written values are long and unique, so that a report can follow them.
        let Workload { generator, final_reads, classify, rules, may_block, codec, checker } =
            self.distinctive_values();
        Workload {
            generator: Box::new(Erased(generator)),
            final_reads: final_reads.map(|reads| reads.into_iter().map(any_op).collect()),
            classify: Rc::new(move |op| classify(typed(&**op))),
            codec: Rc::new(Erased(codec)),
            rules,
            may_block,
            checker,
        }
    }
}

impl<Op: 'static, Reply: 'static> Generate<AnyOp, AnyReply> for Erased<Box<dyn Generate<Op, Reply>>> {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> AnyOp {
        any_op(self.0.next(client, random, bias))
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<AnyOp> {
        self.0.probe(task, random).map(any_op)
    }

    fn kinds(&self) -> Vec<OperationKind> {
        self.0.kinds()
    }

    fn has_large_values(&self) -> bool {
        self.0.has_large_values()
    }

    fn note_unknown(&mut self) {
        self.0.note_unknown();
    }

    fn note_reply(&mut self, client: &str, op: &AnyOp, reply: &AnyReply) {
        self.0.note_reply(client, typed(&**op), typed(&**reply));
    }

    fn final_reads(&self) -> Vec<AnyOp> {
        self.0.final_reads().into_iter().map(any_op).collect()
    }

    fn continuation(&self, client: &str, read: &AnyOp) -> Option<AnyOp> {
        self.0.continuation(client, typed(&**read)).map(any_op)
    }

    fn is_behind(&self, client: &str, read: &AnyOp) -> bool {
        self.0.is_behind(client, typed(&**read))
    }
}

impl<Op: 'static, Reply: 'static> Codec<AnyOp, AnyReply> for Erased<Rc<dyn Codec<Op, Reply>>> {
    fn request(&self, op: &AnyOp) -> Operation {
        self.0.request(typed(&**op))
    }

    fn answered(&self, op: &AnyOp, reply: &AnyReply) -> Result<Operation, &'static str> {
        self.0.answered(typed(&**op), typed(&**reply))
    }

    fn describe(&self, op: &AnyOp, reply: Option<&AnyReply>) -> String {
        self.0.describe(typed(&**op), reply.map(|reply| typed(&**reply)))
    }

    fn rare(&self) -> Vec<&'static str> {
        self.0.rare()
    }

    fn keep(&self, index: usize, op: &AnyOp, reply: Option<AnyReply>) {
        self.0.keep(index, typed(&**op), reply.map(|reply| *reply.downcast().expect(ONE_WORKLOAD)));
    }
}
