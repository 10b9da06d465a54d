//! A small Raft under the stories of the labs, as the guide "Test your own" describes it. `--bug` switches on one of three
//! textbook mistakes.

mod server;
mod state;

use std::io;
use std::process::ExitCode;

use stormglass::labs::Setup;
use stormglass::labs::raft::{Accepted, Machine, Raft, Status};

use server::Server;

/// Each mistake, and a story that finds it.
const MISTAKES: [[&str; 2]; 3] = [
    [state::VOTES_WITHOUT_LOG_CHECK, "mine/lab_rejoin"],
    [state::ALWAYS_TRUNCATES, "mine/lab_unreliable_agree"],
    [server::NEVER_SYNCS, "mine/lab_persist_1"],
];

impl Raft for Server {
    async fn start(setup: Setup, machine: Machine) -> io::Result<Server> {
        Server::open(setup, machine).await
    }

    async fn submit(&self, command: Vec<u8>) -> Option<Accepted> {
        let accepted = self.state.borrow_mut().append(command)?;
        self.replicate_soon();
        Some(accepted)
    }

    fn status(&self) -> Status {
        self.state.borrow().status()
    }
}

pub(crate) fn main() -> ExitCode {
    let stories = stormglass::labs::raft::stories::<Server>("mine");
    let stories = stories.into_iter().map(|story| {
        let name = story.name();
        story.catches(MISTAKES.into_iter().filter(|[_, by]| *by == name).map(|[mistake, _]| mistake))
    });
    stormglass::cli(stories.collect())
}
