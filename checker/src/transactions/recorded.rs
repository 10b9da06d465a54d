//! Reads a history of transactions from a file of any format.

use super::events;
use super::history::{Op, Saw, Status, Transaction};
use super::jsonl;
use crate::format::edn::Value;
use crate::format::events::{Context, Events, Pairs};
use crate::format::fields::Expected;
use crate::format::{Error, Format, Imported, Objects, Options, begin};
use crate::sort::Sort;
use std::collections::BTreeMap;
use std::io::BufRead;

/// The kind of the keys of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Lists: appends, and reads of whole lists.
    Lists,
    /// Registers: writes, and reads of single values.
    Registers,
}

impl Keys {
    /// Checks that a micro-operation is on such keys.
    pub(super) fn check(self, op: &Op) -> Result<(), Expected> {
        Err(Expected(match (self, op) {
            (Keys::Lists, Op::Write { .. }) => "append or r; w is for registers".to_owned(),
            (Keys::Registers, Op::Append { .. }) => "w or r; append is for lists".to_owned(),
            (Keys::Lists, Op::Read { saw: Some(Saw::Value(value)), .. }) => {
                format!("a read of a list; it saw {value}, as reads of registers do")
            }
            (Keys::Registers, Op::Read { saw: Some(Saw::List(_)), .. }) => {
                "a read of a register; it saw a list".to_owned()
            }
            _ => return Ok(()),
        }))
    }
}

/// A history of transactions and the file that it came from.
#[derive(Debug)]
pub struct Recorded {
    /// The transactions. JSON lines: in the order of the file; events: in the order of the calls.
    pub transactions: Vec<Transaction>,
    /// The line on which each transaction begins, from 1.
    pub lines: Vec<u64>,
    /// The format of the file.
    pub format: Format,
    /// Whether times are nanoseconds. If not, they count events, and only their order has a meaning.
    pub timed: bool,
}

/// Reads a whole history with default [`Options`], in `format` or in the one that its content shows: [JSON
/// lines](super::jsonl), or events `{:process 0, :type :ok, :f :txn, :value [[:append :x 1] [:r :y [2 3]]]}`
/// as EDN, JSON or in Jepsen's logs, which are paired as in [`crate::format::events`]. For a transaction that
/// committed, the value of its end counts. In a file without `:invoke`, a transaction is taken to be called
/// when the one before it of the same process ended. `file` is the name that errors show.
pub fn read(file: &str, format: Option<Format>, keys: Keys, input: impl BufRead) -> Result<Recorded, Error> {
    let options = Options { format, ..Options::default() };
    options.read_transactions(file, keys, input).map(|imported| imported.history)
}

impl Options {
    /// Reads a whole history of transactions. `file` is the name that errors show.
    pub fn read_transactions(
        &self,
        file: &str,
        keys: Keys,
        input: impl BufRead,
    ) -> Result<Imported<Recorded>, Error> {
        let (format, input) = begin(file, self.format, input)?;
        match format {
            Format::Jsonl => self.transaction_lines(keys, jsonl::Reader::new(file, input)),
            _ => paired(file, format, keys, Events::new(file, format, input), self),
        }
    }

    /// Like `read_transactions`, for the objects of JSON lines.
    #[doc(hidden)]
    pub fn read_transaction_objects(
        &self,
        keys: Keys,
        objects: Vec<Value>,
    ) -> Result<Imported<Recorded>, Error> {
        self.transaction_lines(keys, jsonl::Reader::of_objects(Objects::of_values(objects)))
    }

    fn transaction_lines(
        &self,
        keys: Keys,
        reader: jsonl::Reader<impl BufRead>,
    ) -> Result<Imported<Recorded>, Error> {
        let mut reader = reader.only(keys).ignoring(&self.ignored_fields);
        let (mut transactions, mut lines) = (Vec::new(), Vec::new());
        // Lines without a return, by client and call. A later line may complete one.
        let mut announced = BTreeMap::new();
        while let Some(transaction) = reader.next().transpose()? {
            let call = (transaction.client, transaction.call);
            if transaction.status == Status::Unknown && transaction.returned.is_none() {
                announced.insert(call, transactions.len());
            } else if let Some(index) = announced.remove(&call)
                && writes(&transactions[index]).eq(writes(&transaction))
            {
                transactions[index] = transaction;
                continue;
            }
            transactions.push(transaction);
            lines.push(reader.line());
        }
        let recorded = Recorded { transactions, lines, format: Format::Jsonl, timed: true };
        Ok(Imported { clients: reader.into_clients(), ..Imported::new(recorded) })
    }
}

fn writes(transaction: &Transaction) -> impl Iterator<Item = &Op> {
    transaction.ops.iter().filter(|op| !matches!(op, Op::Read { .. }))
}

fn paired(
    file: &str,
    format: Format,
    keys: Keys,
    mut events: Events<impl BufRead>,
    options: &Options,
) -> Result<Imported<Recorded>, Error> {
    let mut context = Context::new(format, options);
    let mut pairs = Pairs::new(file, &mut events).without_calls().ordered_by_time(options.orders_by_time);
    let (mut read, mut times) = (Vec::new(), Vec::new());
    for ended in pairs.by_ref() {
        let mut ended = ended?;
        let line = ended.invoke.line;
        let transaction = context.transaction(&mut ended).and_then(|()| events::transaction(&ended, keys));
        read.push((line, transaction.map_err(|Expected(what)| Error::expected(file, line, what))?));
        times.push(ended.times);
    }
    let remarks = pairs.remarks()?.into_iter().chain(context.into_remarks()).collect();
    if pairs.needs_sorting()?.is_some() {
        for ((_, transaction), (call, end)) in read.iter_mut().zip(times) {
            transaction.call = call.unwrap_or(transaction.call);
            transaction.returned = transaction.returned.and(end);
        }
    }
    read.order_by_key(|(_, transaction)| transaction.call);
    let timed = pairs.timed();
    let (lines, transactions) = read.into_iter().unzip();
    let recorded = Recorded { transactions, lines, format, timed };
    Ok(Imported {
        clients: pairs.into_clients(),
        remarks,
        nemesis: events.into_nemesis(),
        ..Imported::new(recorded)
    })
}
