//! `stormglass serve mutex`: a member, or the resource.

use std::time::Duration;

use clap::{Args, ValueEnum};
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::{Listen, Place, check_index};
use stormglass_mutex::protocol::Algorithm;
use stormglass_mutex::{member, resource};

#[derive(Args)]
pub(crate) struct Member {
    #[command(flatten)]
    listen: Listen,
    /// Index of this member in --members, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all members, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    members: Vec<String>,
    /// The algorithm, the same for each member. Only on a ring may members fail
    #[arg(long, value_enum, default_value = "ring-bully")]
    algorithm: Choice,
    /// Time after which another client enters, even if the last one has not left
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = duration)]
    lease: Duration,
}

#[derive(Clone, Copy, ValueEnum)]
enum Choice {
    Lamport,
    RicartAgrawala,
    Maekawa,
    RingBully,
    RingChangRoberts,
}

impl From<Choice> for Algorithm {
    fn from(choice: Choice) -> Algorithm {
        match choice {
            Choice::Lamport => Algorithm::Lamport,
            Choice::RicartAgrawala => Algorithm::RicartAgrawala,
            Choice::Maekawa => Algorithm::Maekawa,
            Choice::RingBully => Algorithm::RingBully,
            Choice::RingChangRoberts => Algorithm::RingChangRoberts,
        }
    }
}

#[derive(Args)]
pub(crate) struct Resource {
    #[command(flatten)]
    place: Place,
}

impl Execute for Member {
    fn execute(self) -> CommandResult {
        let Member { listen, index, members, algorithm, lease } = self;
        check_index(index, "--members", &members)?;
        let config = member::Config { members, algorithm: algorithm.into(), lease, ..Default::default() };
        listen.run("mutex", |address| member::run(member::Config { address, member: index, ..config }))
    }
}

impl Execute for Resource {
    fn execute(self) -> CommandResult {
        let mark = "The resource of `stormglass serve mutex` keeps its data here.\n";
        self.place.run("mutex", mark, |address, directory| {
            resource::run(resource::Config { address, directory, ..Default::default() })
        })
    }
}
