//! Payments between owners on a real network: recorded, and checked.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use stormglass_bitcoin::wallet::Wallet;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::client::{UNKNOWN, print_result};
use stormglass_signature::{Digest, SecretKey};

/// One line of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// The payment of an owner was confirmed.
    Paid { owner: usize, transaction: Digest },
    /// A node proves that it has the transaction.
    Proven { node: String, transaction: Digest },
}

/// A file of records, one a line.
pub(super) struct Payments {
    file: File,
    records: Vec<Record>,
}

impl Payments {
    /// Opens a file, and reads what is in it.
    pub(super) fn open(path: &Path) -> Result<Payments, CommandError> {
        let wrong = |error: io::Error| CommandError::usage(format!("--output {}: {error}", path.display()));
        let file = File::options().create(true).append(true).open(path).map_err(wrong)?;
        Ok(Payments { file, records: read(path).map_err(wrong)? })
    }

    fn add(&mut self, record: Record) -> io::Result<()> {
        let line = serde_json::to_string(&record)? + "\n";
        self.file.write_all(line.as_bytes())?;
        self.records.push(record);
        Ok(())
    }

    /// Returns the transactions of one owner, or of all.
    fn paid(&self, by: Option<usize>) -> Vec<Digest> {
        let paid = self.records.iter().filter_map(|record| match record {
            Record::Paid { owner, transaction } if by.is_none_or(|by| by == *owner) => Some(*transaction),
            _ => None,
        });
        paid.collect()
    }
}

/// Reads a file of records. The last line may be incomplete, if its writer was killed.
fn read(path: &Path) -> io::Result<Vec<Record>> {
    let text = fs::read_to_string(path)?;
    Ok(text.lines().map_while(|line| serde_json::from_str(line).ok()).collect())
}

/// Lets each owner make `count` payments to the next one, and then asks each node for the proofs of all.
pub(super) async fn run(
    payments: Payments,
    keys: &[SecretKey],
    nodes: &[String],
    count: usize,
    wallet: impl Fn(&SecretKey, &[String]) -> Wallet,
) -> CommandResult {
    let payments = RefCell::new(payments);
    let pay = async |(owner, key): (usize, &SecretKey)| -> io::Result<()> {
        let (mut wallet, next) = (wallet(key, nodes), keys[(owner + 1) % keys.len()].public());
        while payments.borrow().paid(Some(owner)).len() < count {
            // It fails while the owner has no money, or if a payment takes too long.
            match wallet.pay(next, 1, 1).await {
                Ok(transaction) => payments.borrow_mut().add(Record::Paid { owner, transaction })?,
                Err(_) => stormglass_sim::time::sleep(std::time::Duration::from_millis(200)).await,
            }
        }
        Ok(())
    };
    join_all(keys.iter().enumerate().map(pay)).await.into_iter().collect::<io::Result<()>>()?;
    let paid = payments.borrow().paid(None);
    for node in nodes {
        let mut wallet = wallet(&keys[0], std::slice::from_ref(node));
        for transaction in &paid {
            if wallet.confirm(*transaction).await.is_err() {
                return print_result(&format!("{node} does not prove payment {transaction}"), UNKNOWN);
            }
            payments.borrow_mut().add(Record::Proven { node: node.clone(), transaction: *transaction })?;
        }
    }
    print_result("all nodes have all payments", 0)
}

/// Checks a file of records: every node must have proven every payment. The result says how many there are, or which one is missing.
pub(super) fn check(path: &Path, nodes: usize) -> io::Result<Result<String, String>> {
    Ok(verdict(&read(path)?, nodes))
}

fn verdict(records: &[Record], nodes: usize) -> Result<String, String> {
    let paid = records.iter().filter_map(|record| match record {
        Record::Paid { transaction, .. } => Some(transaction),
        Record::Proven { .. } => None,
    });
    let paid: Vec<&Digest> = paid.collect();
    for payment in &paid {
        let has_proven = |record: &&Record| matches!(record, Record::Proven { transaction, .. } if transaction == *payment);
        let mut proofs: Vec<&Record> = records.iter().filter(has_proven).collect();
        proofs.sort_by_key(|record| match record {
            Record::Proven { node, .. } => node,
            Record::Paid { .. } => "",
        });
        proofs.dedup();
        if proofs.len() < nodes {
            return Err(format!("payment {payment} is proven by {} of {nodes} nodes", proofs.len()));
        }
    }
    match paid.len() {
        0 => Err("no payment was made".to_owned()),
        count => Ok(format!("{nodes} nodes have all {count} payments")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_must_have_every_payment() {
        let paid = |number: u32| Record::Paid { owner: 0, transaction: Digest::of(&number) };
        let proven = |node: &str, number: u32| Record::Proven {
            node: node.to_owned(),
            transaction: Digest::of(&number),
        };
        assert!(verdict(&[], 2).is_err());
        let mut records =
            vec![paid(1), paid(2), proven("a", 1), proven("a", 2), proven("b", 1), proven("b", 1)];
        assert!(verdict(&records, 2).unwrap_err().ends_with("is proven by 1 of 2 nodes"));
        records.push(proven("b", 2));
        assert_eq!(verdict(&records, 2), Ok("2 nodes have all 2 payments".to_owned()));
    }
}
