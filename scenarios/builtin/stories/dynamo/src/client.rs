//! `stormglass client dynamo`: reads and writes keys and shopping carts, and changes the ring.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_checker::models::set::Set;
use stormglass_dynamo::client;
use stormglass_dynamo::message::{Description, Version};
use stormglass_dynamo::spec::{self, Op, Probe};
use stormglass_harness::internal::{CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Replicas, Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, Worker};
use stormglass_sim::rand::below;
use stormglass_sim::real;
use stormglass_sim::time::{Instant, sleep};

/// The time between two looks at all nodes.
const POLL: Duration = Duration::from_millis(200);

/// The longest time that the nodes get to exchange what the load has written.
const SETTLED: Duration = Duration::from_secs(8);

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    nodes: Replicas,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the versions of a key, each on its line
    Get {
        /// The key
        key: String,
    },
    /// Replace the present versions of a key
    Put {
        /// The key
        key: String,
        /// The value
        value: String,
        /// Keep the current versions as siblings of the new one, as a blind write does
        #[arg(long)]
        blind: bool,
    },
    /// Add an item to a shopping cart
    Add {
        /// The key of the cart
        cart: String,
        /// The item
        item: String,
    },
    /// Print the items of a shopping cart
    Cart {
        /// The key of the cart
        cart: String,
    },
    /// Let nodes join the ring
    Join {
        /// Their addresses
        #[arg(value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
        nodes: Vec<String>,
    },
    /// Let nodes leave the ring; they can be stopped when `status` says that they have no keys
    Leave {
        /// Their addresses
        #[arg(value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
        nodes: Vec<String>,
    },
    /// Print what each node has, and which others do not answer it
    Status,
    /// Fill shopping carts with many clients at once, and record their contents once the nodes converge
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(self.run())?
    }
}

impl Client {
    async fn run(&self) -> CommandResult {
        let mut client = self.client(Probe::disabled());
        match &self.command {
            Command::Get { key } => match client.get(key).await {
                Ok(found) if found.versions.is_empty() => print_result("no value", NO),
                Ok(found) => print_all(found.values()),
                Err(_) => self.no_answer("nothing was read"),
            },
            Command::Put { key, value, blind } => {
                let context = if *blind {
                    Ok(Version::default())
                } else {
                    client.get(key).await.map(|found| found.context)
                };
                let Ok(context) = context else { return self.no_answer("nothing was written") };
                match client.put(key, &context, value.clone()).await {
                    Ok(()) => print_result("done", 0),
                    Err(_) => self.no_answer("perhaps written, or will be"),
                }
            }
            Command::Add { cart, item } => match client.add(cart, item).await {
                Ok(()) => print_result("done", 0),
                Err(_) => self.no_answer("perhaps added, or will be"),
            },
            Command::Cart { cart } => match client.items(cart).await {
                Ok(items) => print_all(items.iter().map(String::as_str)),
                Err(_) => self.no_answer("nothing was read"),
            },
            Command::Join { nodes } => self.set_members(nodes, true).await,
            Command::Leave { nodes } => self.set_members(nodes, false).await,
            Command::Status => self.print_status().await,
            Command::Load(load) => self.load(load).await,
        }
    }

    fn client(&self, probe: Probe) -> client::Client {
        client::Client::new(self.nodes.servers.clone(), self.nodes.timeout.retry(), probe)
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let nodes = self.nodes.servers.join(",");
        let text = format!(
            "unknown: too few nodes of {nodes} answered in time (--servers, --timeout); {consequence}"
        );
        print_result(&text, UNKNOWN)
    }

    /// Asks the first node that answers for all changes, so that they have one order.
    async fn set_members(&self, nodes: &[String], are_members: bool) -> CommandResult {
        let Replicas { servers, timeout: Timeout { patience } } = &self.nodes;
        for node in nodes {
            let mut is_done = false;
            for server in servers {
                is_done = is_done || client::set_member(server, node, are_members, *patience).await.is_ok();
            }
            if !is_done {
                return self.no_answer(&format!("{node} is perhaps not changed"));
            }
        }
        print_result("done", 0)
    }

    async fn print_status(&self) -> CommandResult {
        let mut code = UNKNOWN;
        for server in &self.nodes.servers {
            match client::describe(server, self.nodes.timeout.patience).await {
                Ok(description) => {
                    print_line(&line(server, &description))?;
                    code = 0;
                }
                Err(error) => print_line(&format!("{server}: {error}"))?,
            }
        }
        Ok(code)
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let new_worker = |number, carts: &Rc<[String]>, probe| {
            let (client, carts) = (self.client(probe), carts.clone());
            Shopper { client, number, carts, added: 0 }
        };
        let (answered, probe) = command.run(new_worker).await?;
        if answered == 0 {
            return self.no_answer("nothing was measured");
        }
        self.settle().await;
        let used = probe.history().into_iter().map(|done| match done.op {
            Op::Add(cart, _) | Op::Items(cart) => cart,
        });
        for cart in used.collect::<BTreeSet<String>>() {
            self.read_everywhere(&cart, &probe).await;
        }
        command.load.write::<Set>("set", &spec::checkable(&probe.history()))?;
        Ok(0)
    }

    /// Waits until all nodes reach each other and have handed off what they do not own, or for a few seconds if some of them fail
    /// again and again.
    async fn settle(&self) {
        let (start, mut calm) = (Instant::now(), 0);
        while calm < 10 && start.elapsed() < SETTLED {
            let mut is_calm = true;
            for server in &self.nodes.servers {
                let found = client::describe(server, POLL).await;
                is_calm &= found.is_ok_and(|found| found.unreachable.is_empty() && found.handed_off == 0);
            }
            calm = if is_calm { calm + 1 } else { 0 };
            sleep(POLL).await;
        }
    }

    /// Reads a cart through each node, and records all items together: while nodes fail, one read may miss some.
    async fn read_everywhere(&self, cart: &str, probe: &Probe) {
        let ticket = probe.call(0, || Op::Items(cart.to_owned()));
        let mut items = BTreeSet::new();
        for server in &self.nodes.servers {
            let retry = self.nodes.timeout.retry();
            let mut client = client::Client::new(vec![server.clone()], retry, Probe::disabled());
            // Without an answer the cart is not checked.
            let Ok(found) = client.get(cart).await else { return };
            items.extend(client::items(&found));
        }
        probe.ret(ticket, || items);
    }
}

fn print_all<'a>(lines: impl IntoIterator<Item = &'a str>) -> CommandResult {
    lines.into_iter().try_for_each(|line| print_line(&line.escape_debug().to_string()))?;
    Ok(0)
}

fn line(server: &str, description: &Description) -> String {
    let Description { membership, unreachable, keys, handed_off } = description;
    let is_member = membership.get(server).is_some_and(|change| change.is_member);
    let member = if is_member { "member" } else { "no member" };
    let mut line = format!("{server}: {member}, {keys} keys, {handed_off} of them for other nodes");
    if !unreachable.is_empty() {
        line += &format!("; no answer from {}", unreachable.join(", "));
    }
    line
}

/// A client of the load, which adds items to carts.
struct Shopper {
    client: client::Client,
    number: u64,
    carts: Rc<[String]>,
    added: u64,
}

impl Worker for Shopper {
    async fn work(&mut self) -> u64 {
        let cart = &self.carts[below(self.carts.len() as u64) as usize];
        self.added += 1;
        u64::from(self.client.add(cart, &format!("{}.{}", self.number, self.added)).await.is_ok())
    }
}
