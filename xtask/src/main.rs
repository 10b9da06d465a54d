//! Commands for the development of Stormglass, one file or folder per subcommand.

mod api;
mod bench;
mod bugs;
mod builds;
mod ci;
mod conformance;
mod costs;
mod cpython;
mod crosscheck;
mod dist;
mod endurance;
mod figure;
mod new_system;
mod packages;
mod page;
mod platforms;
mod program;
#[cfg(test)]
mod readme_tests;
mod real_bugs;
mod search;
mod servers;
mod services;
#[cfg(test)]
mod shared_features_tests;
mod system_tests;
mod systems;
mod tidy;
mod workspace;

use std::env;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;

use clap::Parser;

#[derive(Parser)]
#[command(bin_name = "cargo xtask", about = "Commands for the development of Stormglass")]
enum Command {
    Api(api::Api),
    Bench(bench::Bench),
    BugTable(bugs::BugTable),
    Bugs(bugs::Bugs),
    Builds(builds::Builds),
    Ci(ci::Ci),
    Conformance(conformance::Conformance),
    Costs(costs::Costs),
    Cpython(cpython::Cpython),
    Crosscheck(crosscheck::Crosscheck),
    Dist(dist::Dist),
    Endurance(endurance::Endurance),
    Figure(figure::Figure),
    NewSystem(new_system::NewSystem),
    Packages(packages::Packages),
    Platforms(platforms::Platforms),
    RealBugs(real_bugs::RealBugs),
    Search(search::Search),
    Servers(servers::Servers),
    Services(services::Services),
    Systems(systems::Systems),
    Test(system_tests::Test),
    Tidy(tidy::Tidy),
}

fn main() -> ExitCode {
    let outcome = match Command::parse() {
        Command::Api(api) => api.run(),
        Command::Bench(bench) => bench.run(),
        Command::BugTable(table) => table.run(),
        Command::Bugs(bugs) => bugs.run(),
        Command::Builds(builds) => builds.run(),
        Command::Ci(ci) => ci.run(),
        Command::Conformance(conformance) => conformance.run(),
        Command::Costs(costs) => costs.run(),
        Command::Cpython(cpython) => cpython.run(),
        Command::Crosscheck(crosscheck) => crosscheck.run(),
        Command::Dist(dist) => dist.run(),
        Command::Endurance(endurance) => endurance.run(),
        Command::Figure(figure) => figure.run(),
        Command::NewSystem(system) => system.run(),
        Command::Packages(packages) => packages.run(),
        Command::Platforms(platforms) => platforms.run(),
        Command::RealBugs(bugs) => bugs.run(),
        Command::Search(search) => search.run(),
        Command::Servers(servers) => servers.run(),
        Command::Services(services) => services.run(),
        Command::Systems(systems) => systems.run(),
        Command::Test(test) => test.run(),
        Command::Tidy(tidy) => tidy.run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("{message}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the folder of the workspace, as cargo names it at run time: a moved or copied clone keeps its builds.
fn root() -> &'static Path {
    static ROOT: LazyLock<PathBuf> = LazyLock::new(|| {
        let folder = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
        Path::new(&folder).parent().expect("xtask is a folder of the workspace").to_owned()
    });
    &ROOT
}

/// Returns the median, of an even number the mean of the two in the middle; 0 for no values.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => 0.0,
        many if many % 2 == 1 => values[many / 2],
        many => f64::midpoint(values[many / 2 - 1], values[many / 2]),
    }
}
