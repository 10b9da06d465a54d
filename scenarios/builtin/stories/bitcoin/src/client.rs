//! `stormglass client bitcoin`: a wallet.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use stormglass_bitcoin::protocol::Rules;
use stormglass_bitcoin::spec::Probe;
use stormglass_bitcoin::wallet::{PayError, Wallet};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, Replicas, UNKNOWN, print_result};
use stormglass_signature::{PublicKey, SecretKey};
use stormglass_sim::real;

use crate::payments::{self, Payments};
use crate::serve::{public_key, read_keys};

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    nodes: Replicas,
    /// File with the secret key of the owner; `serve bitcoin new-key` creates one
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Number of confirmations to wait for, counting the payment's own block
    #[arg(long, value_name = "N", default_value_t = 6)]
    confirmations: u64,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print how much the owner can spend
    Balance,
    /// Pay, and wait until the payment is confirmed
    Pay {
        /// Public key of the receiver
        #[arg(value_parser = public_key)]
        to: PublicKey,
        value: u64,
        /// Transaction fee, paid to the miner
        #[arg(long, value_name = "VALUE", default_value_t = 1)]
        fee: u64,
    },
    /// Let all owners in the file pay each other, and record what every node confirms
    Payments {
        /// Number of payments of each owner
        #[arg(long, value_name = "N", default_value_t = 4)]
        count: usize,
        /// File for the records; those of an earlier call are continued
        #[arg(long, value_name = "FILE")]
        output: PathBuf,
    },
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        let keys = read_keys(&self.key)?;
        real::block_on(async {
            let mut wallet = self.wallet(&keys[0], &self.nodes.servers);
            match &self.command {
                Command::Balance => match wallet.balance().await {
                    Ok(value) => print_result(&value.to_string(), 0),
                    Err(_) => print_result("no node answered (--servers, --timeout)", UNKNOWN),
                },
                Command::Pay { to, value, fee } => match wallet.pay(*to, *value, *fee).await {
                    Ok(id) => print_result(&format!("paid in transaction {id}"), 0),
                    Err(PayError::Unconfirmed) => print_result(
                        "unknown: not confirmed in time, but it may be later (--timeout)",
                        UNKNOWN,
                    ),
                    Err(error) => print_result(&error.to_string(), NO),
                },
                Command::Payments { count, output } => {
                    let payments = Payments::open(output)?;
                    let wallet = |key: &SecretKey, nodes: &[String]| self.wallet(key, nodes);
                    payments::run(payments, &keys, &self.nodes.servers, *count, wallet).await
                }
            }
        })?
    }
}

impl Client {
    fn wallet(&self, key: &SecretKey, nodes: &[String]) -> Wallet {
        let retry = self.nodes.timeout.retry();
        let (nodes, key) = (nodes.to_vec(), key.clone());
        Wallet::new(nodes, Rules::real(), key, self.confirmations, retry, Probe::disabled())
    }
}
