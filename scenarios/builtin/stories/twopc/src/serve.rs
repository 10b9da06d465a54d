//! `stormglass serve twopc`: a coordinator or a participant.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::log_output::print_warnings;
use stormglass_kit::serve::Place;
use stormglass_twopc::{admission, coordinator, participant};

#[derive(Args)]
pub(crate) struct Coordinator {
    #[command(flatten)]
    place: Place,
    /// Index of this coordinator in the --coordinators of the participants, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all participants, in the same order for every coordinator and at every start: it decides which
    /// keys each has
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    participants: Vec<String>,
}

#[derive(Args)]
pub(crate) struct Participant {
    #[command(flatten)]
    place: Place,
    /// Addresses of all coordinators, in the order of their --index
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    coordinators: Vec<String>,
}

impl Execute for Coordinator {
    fn execute(self) -> CommandResult {
        let Coordinator { place, index, participants } = self;
        let mark = format!(
            "Coordinator {index} of `stormglass serve twopc` keeps its decisions here.\nParticipants: {}\n",
            participants.len()
        );
        let config = coordinator::Config { index, participants, ..Default::default() };
        print_warnings();
        place.run("twopc", &mark, |address, directory| {
            admission::run_coordinator(coordinator::Config { address, directory, ..config })
        })
    }
}

impl Execute for Participant {
    fn execute(self) -> CommandResult {
        let Participant { place, coordinators } = self;
        let mark = "A participant of `stormglass serve twopc` keeps its data here.\n";
        let config = participant::Config { coordinators, ..Default::default() };
        print_warnings();
        place.run("twopc", mark, |address, directory| {
            admission::run_participant(participant::Config { address, directory, ..config })
        })
    }
}
