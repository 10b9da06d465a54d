//! Reads histories of transactions, and has their isolation level decided.

use stormglass_checker::decide::count;
use stormglass_checker::transactions::{self, Keys, Op, Status};

use super::initial_reads::Problem;
use super::result::{FileResult, Outcome};
use super::source::Content;
use super::stage::Stage;
use super::supervisor::{Message, tell};
use super::{CheckError, CheckSpec, Source, Verdict, earlier_values, initial_reads, page};

impl CheckSpec {
    pub(super) fn transactions(&self, keys: Keys, source: Source<'_>) -> Result<FileResult, CheckError> {
        let file = source.name();
        let level = self.level();
        let isolation = level.isolation().expect("the level was validated");
        let mut imported = match source.open() {
            Content::Text(input) => self.options().read_transactions(file, keys, input)?,
            Content::Objects(objects) => self.options().read_transaction_objects(keys, objects)?,
        };
        source.locate(&mut imported.history.lines, &mut imported.clients);
        source.hide_lines(&mut imported.history.lines);
        let history = &mut imported.history.transactions;
        let number = history.len();
        if history.is_empty() {
            return Err(CheckError::Empty(
                "expected transactions that committed; there is none in it".to_owned(),
            ));
        }
        let has_commit = history.iter().any(|it| it.status == Status::Ok && !it.ops.is_empty());
        let missing_evidence = missing_evidence(history);
        let unknown = history.iter().filter(|transaction| transaction.status == Status::Unknown).count();
        let size = count("transaction", number, unknown);
        self.report_read(number, unknown, &size);
        // Collect the transactions for the HTML report before the initial state is removed from the
        // reads, so that the report matches the file.
        let drawn = self.wants_page.then(|| page::transactions(&imported));
        let apply = |initial| initial_reads::apply(initial, keys, &mut imported.history);
        let mut result = match self.initial.as_ref().map(apply).transpose().map(Option::unwrap_or_default) {
            _ if !has_commit => {
                FileResult::without_success(file, level, "transaction with a read or a write")
            }
            Err(Problem::Violated(sentence)) => FileResult::violated(file, level, sentence),
            Err(Problem::Unusable(expected)) => return Err(CheckError::Initial(expected)),
            Ok(initial) => {
                let recorded = &imported.history;
                let decider = self.decider(&imported.clients, &recorded.lines, recorded.timed);
                let mut result = FileResult::of(
                    file,
                    level,
                    decider.transactions(&initial, &recorded.transactions, isolation),
                );
                if result.outcome == Outcome::Checked(Verdict::Safety) {
                    tell(&Message::Reached(Stage::Explaining { key: None }));
                    if self.initial.is_none() {
                        result.remarks.extend(earlier_values::hint(keys, isolation, recorded));
                    }
                }
                result
            }
        };
        result.remark = format!("{size}{}", result.detail);
        (result.operations, result.unknown_outcomes) = (number, unknown);
        result.remarks.extend(imported.remarks);
        result.missing_evidence = missing_evidence.map(str::to_owned);
        result.format = Some(imported.history.format.to_string());
        result.page =
            drawn.map(|operations| self.page(level, imported.history.timed, operations, &imported.nemesis));
        Ok(result)
    }
}

/// Returns why the committed transactions could not have shown a lost write, if they could not.
fn missing_evidence(history: &[transactions::Transaction]) -> Option<&'static str> {
    let (mut read, mut written) = (std::collections::BTreeSet::new(), std::collections::BTreeSet::new());
    for op in history.iter().filter(|it| it.status == Status::Ok).flat_map(|it| &it.ops) {
        let (key, own, other) = match op {
            Op::Append { key, .. } | Op::Write { key, .. } => (key, &mut written, &read),
            Op::Read { key, .. } => (key, &mut read, &written),
        };
        if other.contains(key) {
            return None;
        }
        own.insert(key);
    }
    if read.is_empty() {
        Some(super::weakness::NO_READ)
    } else {
        (!written.is_empty()).then_some(super::weakness::KEYS_UNREAD)
    }
}
