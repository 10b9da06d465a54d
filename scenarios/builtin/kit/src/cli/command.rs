//! The command `stormglass`: the harness over the built-in stories, and the commands that the registry of
//! systems adds.

use clap::{ArgMatches, FromArgMatches, Subcommand};
use stormglass_harness::Story;
use stormglass_harness::internal::{CommandError, CommandResult, parse};

use super::cluster::Cluster;
use super::demo;
use super::systems::Systems;
use crate::{Program, System};

#[derive(Subcommand)]
enum Command {
    /// Test MapReduce, Raft and shardkv, then find, shrink and replay a planted bug
    #[command(display_order = 0)]
    Demo(demo::Demo),
    /// List the built-in systems and the commands that run them on real machines
    Systems(Systems),
    /// Run a system on the host, kill servers under load, and check the history
    Cluster(Cluster),
}

/// Runs a subcommand that works with any stories.
type Framework = fn(&ArgMatches, Vec<Story>) -> CommandResult;

/// Adds the commands of these systems to `line`, parses the arguments, and runs the command.
pub fn command(systems: &[System], line: clap::Command, framework: Framework) -> CommandResult {
    let line = Command::augment_subcommands(line)
        .subcommand(serve(systems))
        .subcommand(client(systems))
        .subcommands(systems.iter().filter_map(|system| system.command.as_ref()).map(command_of));
    parse(line).map_or_else(Ok, |matches| execute(systems, &matches, framework))
}

fn command_of(program: &Program) -> clap::Command {
    program.command.clone()
}

/// Returns the command `serve SYSTEM ROLE`. The role may be left out if the system has only one.
fn serve(systems: &[System]) -> clap::Command {
    let of_system = |system: &System| match &system.roles[..] {
        [] => None,
        [only] => Some(
            command_of(only)
                .name(system.name)
                .subcommand(command_of(only).hide(true))
                .args_conflicts_with_subcommands(true)
                .subcommand_negates_reqs(true),
        ),
        roles => Some(group(system.name, system.summary).subcommands(roles.iter().map(command_of))),
    };
    group("serve", "Run a server on real sockets and disks, with the code that the stories simulate")
        .subcommands(systems.iter().filter_map(of_system))
}

fn client(systems: &[System]) -> clap::Command {
    let clients = systems.iter().filter_map(|system| system.client.as_ref());
    group("client", "Send requests to servers that `serve` runs").subcommands(clients.map(command_of))
}

/// Returns a command that does nothing without one of its subcommands.
fn group(name: &'static str, about: &'static str) -> clap::Command {
    clap::Command::new(name).about(about).subcommand_required(true).arg_required_else_help(true)
}

fn execute(systems: &[System], matches: &ArgMatches, framework: Framework) -> CommandResult {
    let named = |name: &str| systems.iter().find(|system| system.name == name);
    let found = match matches.subcommand() {
        Some(("serve", matches)) => matches.subcommand().and_then(|(name, matches)| {
            let roles = &named(name)?.roles;
            match matches.subcommand() {
                Some((role, matches)) => Some((roles.iter().find(|known| known.name == role)?, matches)),
                None => Some((roles.first()?, matches)),
            }
        }),
        Some(("client", matches)) => {
            matches.subcommand().and_then(|(name, matches)| Some((named(name)?.client.as_ref()?, matches)))
        }
        Some((name, matches)) => named(name).and_then(|system| Some((system.command.as_ref()?, matches))),
        None => None,
    };
    if let Some((program, matches)) = found {
        return program.execute(matches);
    }
    let stories = crate::stories(systems);
    if !matches.subcommand_name().is_some_and(Command::has_subcommand) {
        return framework(matches, stories);
    }
    match Command::from_arg_matches(matches).map_err(|error| CommandError::usage(error.to_string()))? {
        Command::Demo(demo) => demo.execute(&stories),
        Command::Systems(list) => list.execute(systems),
        Command::Cluster(cluster) => cluster.execute(systems),
    }
}
