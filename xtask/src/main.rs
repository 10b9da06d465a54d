//! Commands for the development of Stormglass, one file or folder per subcommand.

mod api;
mod bench;
mod bitcoin_double_spends;
mod bug_table;
mod bugs;
mod builds;
mod chain_reads;
mod chardonnay_locks;
mod ci;
mod conformance;
mod costs;
mod crosscheck;
mod dfs_staleness;
mod dynamo_versions;
mod dynamodb_throttling;
mod endurance;
mod farm_recovery;
mod figure16;
mod gfs_appends;
mod grove_reads;
mod lambda_caches;
mod mapreduce_figure;
mod memcache_queries;
mod mutex_messages;
mod new_system;
mod packages;
mod paxos_duels;
mod pbft_liars;
mod program;
mod quorum_staleness;
mod ray_tasks;
mod services;
mod shardkv_moves;
mod shrink_table;
mod snapshot_cuts;
mod spanner_waits;
mod sundr_detection;
mod swim_detection;
mod system_tests;
mod tidy;
mod transport_throughput;
mod twopc_costs;
mod vmft_delays;
mod workspace;
mod zookeeper_throughput;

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
    BitcoinDoubleSpends(bitcoin_double_spends::BitcoinDoubleSpends),
    BugTable(bug_table::BugTable),
    Bugs(bugs::Bugs),
    Builds(builds::Builds),
    ChainReads(chain_reads::ChainReads),
    ChardonnayLocks(chardonnay_locks::ChardonnayLocks),
    Ci(ci::Ci),
    Conformance(conformance::Conformance),
    Costs(costs::Costs),
    Crosscheck(crosscheck::Crosscheck),
    DynamoVersions(dynamo_versions::DynamoVersions),
    DynamodbThrottling(dynamodb_throttling::DynamodbThrottling),
    Endurance(endurance::Endurance),
    FarmRecovery(farm_recovery::FarmRecovery),
    Figure16(figure16::Figure16),
    DfsStaleness(dfs_staleness::DfsStaleness),
    GfsAppends(gfs_appends::GfsAppends),
    GroveReads(grove_reads::GroveReads),
    LambdaCaches(lambda_caches::LambdaCaches),
    MapreduceFigure(mapreduce_figure::MapreduceFigure),
    MemcacheQueries(memcache_queries::MemcacheQueries),
    MutexMessages(mutex_messages::MutexMessages),
    NewSystem(new_system::NewSystem),
    Packages(packages::Packages),
    PaxosDuels(paxos_duels::PaxosDuels),
    PbftLiars(pbft_liars::PbftLiars),
    QuorumStaleness(quorum_staleness::QuorumStaleness),
    RayTasks(ray_tasks::RayTasks),
    Services(services::Services),
    ShardkvMoves(shardkv_moves::ShardkvMoves),
    ShrinkTable(shrink_table::ShrinkTable),
    SnapshotCuts(snapshot_cuts::SnapshotCuts),
    SpannerWaits(spanner_waits::SpannerWaits),
    SundrDetection(sundr_detection::SundrDetection),
    SwimDetection(swim_detection::SwimDetection),
    Test(system_tests::Test),
    Tidy(tidy::Tidy),
    TransportThroughput(transport_throughput::TransportThroughput),
    TwopcCosts(twopc_costs::TwopcCosts),
    VmftDelays(vmft_delays::VmftDelays),
    ZookeeperThroughput(zookeeper_throughput::ZookeeperThroughput),
}

fn main() -> ExitCode {
    let outcome = match Command::parse() {
        Command::Api(api) => api.run(),
        Command::Bench(bench) => bench.run(),
        Command::BitcoinDoubleSpends(spends) => spends.run(),
        Command::BugTable(table) => table.run(),
        Command::Bugs(bugs) => bugs.run(),
        Command::Builds(builds) => builds.run(),
        Command::ChainReads(reads) => reads.run(),
        Command::ChardonnayLocks(locks) => locks.run(),
        Command::Ci(ci) => ci.run(),
        Command::Conformance(conformance) => conformance.run(),
        Command::Costs(costs) => costs.run(),
        Command::Crosscheck(crosscheck) => crosscheck.run(),
        Command::DynamoVersions(versions) => versions.run(),
        Command::DynamodbThrottling(throttling) => throttling.run(),
        Command::Endurance(endurance) => endurance.run(),
        Command::FarmRecovery(recovery) => recovery.run(),
        Command::Figure16(figure) => figure.run(),
        Command::DfsStaleness(staleness) => staleness.run(),
        Command::GfsAppends(appends) => appends.run(),
        Command::GroveReads(reads) => reads.run(),
        Command::LambdaCaches(caches) => caches.run(),
        Command::MapreduceFigure(figure) => figure.run(),
        Command::MemcacheQueries(queries) => queries.run(),
        Command::MutexMessages(messages) => messages.run(),
        Command::Packages(packages) => packages.run(),
        Command::PaxosDuels(duels) => duels.run(),
        Command::PbftLiars(liars) => liars.run(),
        Command::QuorumStaleness(staleness) => staleness.run(),
        Command::RayTasks(tasks) => tasks.run(),
        Command::Services(services) => services.run(),
        Command::ShardkvMoves(figure) => figure.run(),
        Command::ShrinkTable(table) => table.run(),
        Command::SnapshotCuts(cuts) => cuts.run(),
        Command::SpannerWaits(waits) => waits.run(),
        Command::SundrDetection(detection) => detection.run(),
        Command::SwimDetection(detection) => detection.run(),
        Command::NewSystem(tidy) => tidy.run(),
        Command::Test(tidy) => tidy.run(),
        Command::Tidy(tidy) => tidy.run(),
        Command::TransportThroughput(throughput) => throughput.run(),
        Command::TwopcCosts(costs) => costs.run(),
        Command::VmftDelays(delays) => delays.run(),
        Command::ZookeeperThroughput(throughput) => throughput.run(),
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
