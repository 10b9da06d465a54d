//! The part of a story file that a recording uses. The programs and images of its servers need not exist.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use stormglass_check::CheckSpec;
use stormglass_check::recording::{Setup, Target};
use stormglass_checker::workloads::Workload;
use stormglass_harness::cluster::Feature;
use stormglass_harness::internal::cluster::Pace;
use stormglass_harness::internal::history::{BuiltIn, CheckRules, Producer};
use stormglass_harness::internal::workloads::generator::OpMix;

use super::adapter::Launch;
use super::addresses::{Address, Rewriter};
use crate::story_file::member::{find_program, pace};
use crate::story_file::operations::weights::Weights;
use crate::story_file::placeholders::{Host, fill};
use crate::story_file::schema::{self, File, Group, StoryFileError, Words, forbid};
use crate::story_file::setup::{self, hosts};
use crate::workloads::Generated;

/// The default pause between two operations of an adapter. It is shorter than in a simulated run,
/// because real operations are cheap, and cannot be timed to coincide with the faults.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Plan {
    pub(super) adapters: Vec<Launch>,
    pub(super) setup: Setup,
    pub(super) check: &'static CheckSpec,
    pub(super) rules: CheckRules,
    pub(super) mix: OpMix,
    /// The name of the operation that reads a key.
    pub(super) read: &'static str,
    pub(super) weights: Weights,
    /// Notes on the parts of the workload that are left out.
    pub(super) omissions: Vec<String>,
}

impl Plan {
    pub(super) fn read(name: &str, addresses: &[Address]) -> Result<Plan, String> {
        let text = std::fs::read(name).map_err(|error| format!("{name}: {error}"))?;
        let path = std::fs::canonicalize(name).map_err(|error| format!("{name}: {error}"))?;
        let folder = path.parent().unwrap_or(Path::new("/"));
        let located = |mistake: StoryFileError| mistake.message(name, &text);
        let file = schema::parse(name, &text)?;
        file.node.iter().chain(&file.client).try_for_each(setup::validate).map_err(located)?;
        let nodes = nodes(&file, addresses)?;
        let mut adapters = Vec::new();
        for group in &file.client {
            let Some(words) = &group.adapter else { continue };
            validate(group).map_err(located)?;
            for host in hosts(group) {
                let rewriter = Rewriter { nodes: &nodes, addresses, targets: BTreeSet::new() };
                adapters.push(
                    launch(group, words, &host, folder, rewriter)
                        .map_err(|why| located(StoryFileError::at(words, why)))?,
                );
            }
        }
        let check = setup::check(&file, folder).map_err(located)?.filter(|_| !adapters.is_empty());
        let check = check.ok_or_else(|| format!("{name}: `record` needs a [[client]] with `adapter`"))?;
        let workload =
            check.built_in().and_then(Generated::of).expect("a story with an adapter has a workload");
        // Transfers need funded accounts, and the only read of a queue empties it.
        if workload.mix == OpMix::Bank || workload.checker == BuiltIn::Workload(Workload::TotalQueue) {
            return Err(format!(
                "{name}: `record` does not run {}, which could change existing data",
                workload.checker.name()
            ));
        }
        let weights = Weights::new(&file, Some(&check)).map_err(located)?;
        if weights.supports.iter().flatten().any(|feature| *feature == Feature::Clear) {
            return Err(format!(
                "{name}: `record` does not run `clear`, which would delete existing data; remove it from `supports`"
            ));
        }
        let rules = check.rules(Producer::File);
        let is_unused = |address: &String| adapters.iter().all(|it| !it.targets.contains(address));
        Ok(Plan {
            setup: Setup {
                adapters: adapters.iter().map(|launch| target(&file, addresses, launch)).collect(),
                unused: addresses.iter().map(|it| it.address.clone()).filter(is_unused).collect(),
                has_state: workload.mix.has_state(),
                allow: rules.allowed(),
                arguments: rules.arguments(),
                partial_outages: setup::strictness(&file).map_err(located)?.policy(),
                operations: Vec::new(),
            },
            adapters,
            rules,
            mix: workload.mix,
            read: if weights.supports.is_some() { "get" } else { workload.verbs.read },
            weights,
            omissions: omissions(&file),
            check: Box::leak(Box::new(check)),
        })
    }
}

/// Returns the nodes that adapters can name. Any name may be a service of a Compose file, which is not read, and
/// a story that is only for recording needs no `[[node]]`.
fn nodes(file: &File, addresses: &[Address]) -> Result<Vec<Host>, String> {
    let mut nodes = Vec::from_iter(file.node.iter().flat_map(hosts));
    for (position, Address { node: name, .. }) in addresses.iter().enumerate() {
        if addresses[..position].iter().any(|earlier| earlier.node == *name) {
            return Err(format!("--node {name} is given twice"));
        }
        if nodes.iter().any(|node| node.name == *name) {
            continue;
        }
        if file.compose.is_none() && !file.node.is_empty() {
            let known = Vec::from_iter(nodes.iter().map(|node| node.name.as_str())).join(", ");
            return Err(format!("--node {name}: the nodes of the story are {known}"));
        }
        nodes.push(Host {
            name: name.clone(),
            group: name.clone(),
            index: 1,
            address: None,
            is_spare: false,
        });
    }
    Ok(nodes)
}

fn target(file: &File, addresses: &[Address], launch: &Launch) -> Target {
    let idle = Vec::from_iter(
        file.node
            .iter()
            .filter(|group| group.idle.as_ref().is_some_and(|idle| *idle.get_ref()))
            .flat_map(hosts),
    );
    let mut used = addresses.iter().filter(|it| launch.targets.contains(&it.address));
    Target {
        client: launch.name.clone(),
        addresses: launch.targets.iter().cloned().collect(),
        idle: used.all(|it| idle.iter().any(|host| host.name == it.node)),
    }
}

fn validate(group: &Group) -> Result<(), StoryFileError> {
    setup::validate_client(group)?;
    forbid(
        group.on.as_ref().or(group.image.as_ref()),
        "`record` runs adapters on the host, so they cannot have `on` or `image`",
    )?;
    let moved = group.files.iter().find(|(target, source)| *target != source.get_ref());
    forbid(
        moved.map(|(_, source)| source),
        "`record` runs adapters in the story's folder, and copies no file elsewhere",
    )
}

fn launch(
    group: &Group,
    words: &Words,
    host: &Host,
    folder: &Path,
    mut rewriter: Rewriter<'_>,
) -> Result<Launch, String> {
    let first = Some(&group.first).filter(|_| host.index == 1);
    let words = first.and_then(|first| first.run.as_ref()).unwrap_or(words);
    let (program, arguments) = words.get_ref().split_first().ok_or("`adapter` needs a program")?;
    let program = find_program(&fill(program, host, rewriter.nodes)?, folder)?;
    let mut resolve = |text: &str| rewriter.rewrite(&fill(text, host, rewriter.nodes)?);
    let arguments = arguments.iter().map(|argument| resolve(argument)).collect::<Result<_, _>>()?;
    let mut environment = BTreeMap::new();
    for (name, value) in group.env.iter().chain(first.into_iter().flat_map(|first| &first.env)) {
        environment.insert(name.clone(), resolve(value.get_ref())?);
    }
    if rewriter.targets.is_empty() {
        let why = "this adapter names no node in its arguments or `env`, so --node cannot choose the server that it writes \
                   to; pass it the node's name";
        return Err(why.to_owned());
    }
    Ok(Launch {
        name: host.name.clone(),
        group: host.group.clone(),
        program,
        arguments,
        environment,
        folder: folder.to_owned(),
        pace: pace(group, Pace { pause: PAUSE, ..Pace::DEFAULT }),
        expected_errors: group.expected_errors.clone(),
        targets: rewriter.targets,
    })
}

fn omissions(file: &File) -> Vec<String> {
    let clients = file.client.iter().filter(|client| client.adapter.is_none());
    let clients = clients
        .map(|client| format!("the client `{}` is not run, since it is no adapter", client.name.get_ref()));
    let operations = file.workload.iter().flat_map(|table| table.get_ref().operations.keys());
    let operations = operations
        .map(|name| format!("the operation `{name}` is left out, since it could change existing data"));
    let progress = file.check.iter().filter(|table| table.get_ref().contains_key(setup::PROGRESS));
    let progress = progress.map(|_| "`progress` is not checked, since the faults are unknown".to_owned());
    clients.chain(operations).chain(progress).collect()
}
