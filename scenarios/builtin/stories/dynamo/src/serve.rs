//! `stormglass serve dynamo`: a node.

use clap::Args;
use stormglass_dynamo::node;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::Place;

#[derive(Args)]
pub(crate) struct Node {
    #[command(flatten)]
    place: Place,
    /// Address by which the others reach this node, and its name [default: that of --listen]
    #[arg(long, value_name = "ADDR", value_parser = address)]
    name: Option<String>,
    /// Addresses of nodes from which it learns who the members are; this one's may be among them
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    seeds: Vec<String>,
}

impl Execute for Node {
    fn execute(self) -> CommandResult {
        let Node { place, name, seeds } = self;
        let mark = "A node of `stormglass serve dynamo` keeps its data here.\n";
        place.run("dynamo", mark, |address, directory| {
            let name = name.unwrap_or_else(|| address.clone());
            node::run(node::Config { address, name, seeds, directory, ..Default::default() })
        })
    }
}
