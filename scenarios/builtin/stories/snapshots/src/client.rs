//! `stormglass client snapshots`: sends money, writes on the notice board, and takes snapshots.

use clap::{Args, Subcommand};
use stormglass_base::objects::{Change, Update};
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::{CommandError, CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{Load, Worker, recorder};
use stormglass_sim::rand::below;
use stormglass_sim::real;
use stormglass_snapshots::client::{self, TOTAL, total};
use stormglass_snapshots::message::WriteId;
use stormglass_snapshots::spec::{self, Op, Probe};

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the branches
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    branches: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Send money from one branch to another
    Send {
        /// Index of the branch that sends, from 0
        from: usize,
        /// Index of the branch that receives
        to: u32,
        /// The amount
        amount: u64,
    },
    /// Take a snapshot: each bank branch's balance, and the transfers in flight to it
    Snapshot,
    /// Write on the notice board
    Write {
        /// Index of the branch, from 0
        branch: usize,
        /// The text
        text: String,
    },
    /// Print the notice board of a branch
    Board {
        /// Index of the branch, from 0
        branch: usize,
    },
    /// Send money and take snapshots with many clients at once, and record the total of each snapshot
    Load(Load),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        if let Command::Send { from: branch, .. } | Command::Write { branch, .. } | Command::Board { branch } =
            &self.command
            && *branch >= self.branches.len()
        {
            let count = self.branches.len();
            let text =
                format!("no branch {branch}: --branches names {count}, the first of which has index 0");
            return Err(CommandError::usage(text));
        }
        real::block_on(self.run())?
    }
}

impl Client {
    async fn run(&self) -> CommandResult {
        let mut client = self.client(Probe::disabled());
        match &self.command {
            Command::Send { from, to, amount } => match client.send(*from, *to, *amount).await {
                Ok(true) => print_result("sent", 0),
                Ok(false) => {
                    print_result("not sent: too little money, or no other branch with this index", NO)
                }
                Err(_) => self.no_answer("perhaps sent, or will be"),
            },
            Command::Snapshot => match client.snapshot(0).await {
                Ok(snapshot) => {
                    for (branch, part) in &snapshot {
                        let (balance, coming) = (part.balance, part.total() - part.balance);
                        print_line(&format!("branch {branch}: {balance}, and {coming} on its way to it"))?;
                    }
                    print_result(&format!("total: {}", total(&snapshot)), 0)
                }
                Err(_) => self.no_answer("no snapshot"),
            },
            Command::Write { branch, text } => match client.write(*branch, text.clone()).await {
                Ok(()) => print_result("done", 0),
                Err(_) => self.no_answer("perhaps written, or will be"),
            },
            Command::Board { branch } => match client.board(*branch, 0).await {
                Ok(posts) => {
                    posts.iter().try_for_each(|post| {
                        print_line(&format!("branch {}: {}", post.author, post.text.escape_debug()))
                    })?;
                    Ok(0)
                }
                Err(_) => self.no_answer("nothing was read"),
            },
            Command::Load(load) => self.load(load).await,
        }
    }

    fn client(&self, probe: Probe) -> client::Client {
        client::Client::new(self.branches.clone(), self.timeout.retry(), probe)
    }

    /// The first snapshot counts as what the bank has, and all others must have the same.
    async fn load(&self, load: &Load) -> CommandResult {
        let probe = recorder();
        let Ok(first) = self.client(Probe::disabled()).snapshot(0).await else {
            return self.no_answer("nothing was measured");
        };
        let (id, change) = (WriteId { session: 0, number: 1 }, Change::Put(total(&first).to_string()));
        let ticket = probe.call(0, || Op::Update(Update { id, key: TOTAL.to_owned(), change }));
        probe.ret(ticket, || None);
        let subject = format!("{} branches with {}", self.branches.len(), total(&first));
        let branches = self.branches.len() as u64;
        let new_worker = |_| Sender { client: self.client(probe.clone()), branches };
        let answered = load.run(&subject, new_worker).await?;
        load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.no_answer("nothing was measured") }
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (branches, patience) = (self.branches.join(","), self.timeout);
        let text = format!(
            "unknown: {branches} did not answer in {patience} (--branches, --timeout); {consequence}"
        );
        print_result(&text, UNKNOWN)
    }
}

/// A client of the load.
struct Sender {
    client: client::Client,
    branches: u64,
}

impl Worker for Sender {
    async fn work(&mut self) -> u64 {
        let branch = below(self.branches);
        if below(10) == 0 {
            return u64::from(self.client.snapshot(branch as usize).await.is_ok());
        }
        let to = (branch + 1 + below(self.branches.max(2) - 1)) % self.branches;
        u64::from(self.client.send(branch as usize, to as u32, below(100)).await.is_ok())
    }
}
