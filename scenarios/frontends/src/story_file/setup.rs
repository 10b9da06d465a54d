//! A story file whose keys go together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use stormglass_check::{CheckSpec, CheckTable, Spelling};
use stormglass_harness::cluster::PartialOutages;
use stormglass_harness::internal::cluster::{CompiledInvariant, DEADLINE, Strictness};
use stormglass_harness::internal::sweep::SWEPT_KINDS;
use stormglass_harness::internal::{SeedCondition, date, duration, recording};
use stormglass_harness::weather::Kind;
use stormglass_sim::fs::FileSystem;
use stormglass_sim::inputs;
use toml::Spanned;

use super::failover::validate_failover;
use super::faults::{Storm, positions_of};
use super::invariants;
use super::member::{Announces, Member, value};
use super::membership::validate_membership;
use super::messages::unknown_name;
use super::operations::weights::Weights;
use super::operations::workload_of;
use super::placeholders::Host;
use super::replicas::Replicas;
use super::schema::{File, Group, Phase, StoryFileError, forbid};
use super::settings::{Settings, Sizes};
use super::templates::Templates;
use crate::certificates::recorded_date;

/// The most nodes of one table.
pub(super) const MAX_COUNT: u32 = 100;

/// The most nodes and clients of all tables together.
const MAX_HOSTS: usize = 500;

pub(super) const NOT_IN_BUNDLE: &str =
    "a bundle cannot have a `model-program`, which runs outside of the world";

const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Setup {
    /// The path of the file, as it was given.
    pub(super) name: String,
    pub(super) text: Vec<u8>,
    pub(super) nodes: Vec<Member>,
    pub(super) clients: Vec<Member>,
    pub(super) replicas: Replicas,
    /// The positions of the nodes that `application` names.
    pub(super) application: Vec<usize>,
    /// Whether a program may ask for a period without faults.
    pub(super) may_stop_faults: bool,
    pub(super) templates: Templates,
    pub(super) storm: Storm,
    /// The conditions that every seed gets.
    pub(super) conditions: Vec<SeedCondition>,
    pub(super) deadline: Duration,
    pub(super) timeout: Duration,
    pub(super) seeds_per_start: Option<u64>,
    pub(super) file_system: Option<FileSystem>,
    pub(super) tests_first_start: bool,
    pub(super) timing: stormglass_sim::process::Timing,
    pub(super) date: Option<Duration>,
    pub(super) is_strict: bool,
    pub(super) check: Option<CheckSpec>,
    pub(super) invariants: Vec<CompiledInvariant>,
    pub(super) weights: Weights,
    pub(super) settings: Settings,
    /// The same file with each other combination of the settings that are used as a `count`.
    other_sizes: Vec<Setup>,
    /// The time in which a connected majority must acknowledge a write.
    pub(super) progress: Option<Duration>,
    pub(super) strictness: Strictness,
}

impl Setup {
    /// Reads a story file. An error begins with its name.
    pub(super) fn read(name: &str) -> Result<Setup, String> {
        if name.contains(char::is_control) {
            return Err(format!("{name:?}: the path of a story cannot have control characters"));
        }
        let text = inputs::read(name).map_err(|error| format!("{name}: {error}"))?;
        stormglass_harness::internal::secrets::add_public(&format!(
            "{name}\n{}",
            String::from_utf8_lossy(&text)
        ));
        let path = inputs::canonicalize(name).map_err(|error| format!("{name}: {error}"))?;
        let folder = path.parent().unwrap_or(Path::new("/"));
        let first = Setup::with_sizes(name, &text, folder, &Sizes::new())?;
        let sizes = first.settings.all_sizes();
        let others = sizes[1..].iter().map(|sizes| Setup::with_sizes(name, &text, folder, sizes));
        Ok(Setup { other_sizes: others.collect::<Result<_, _>>()?, ..first })
    }

    /// Returns the file with each combination of sizes.
    pub(super) fn variants(&self) -> impl Iterator<Item = &Setup> {
        std::iter::once(self).chain(&self.other_sizes)
    }

    fn with_sizes(name: &str, text: &[u8], folder: &Path, sizes: &Sizes) -> Result<Setup, String> {
        let file = super::services::parse(name, text, folder, sizes)?;
        if file.node.is_empty() && file.client.is_empty() {
            return Err(format!("{name}: a story needs a [[node]] or a [[client]], with `name` and `run`"));
        }
        Setup::new(name, text, &file, folder).map_err(|mistake| mistake.message(name, text))
    }

    /// Returns the kinds of faults that seeds aim at the sites of the node at this position, if it is a job.
    pub(super) fn faults_of_job(&self, position: usize) -> Vec<Kind> {
        let Storm { kinds, nodes, sequence, after, has_operator, .. } = &self.storm;
        let is_swept = self.nodes[position].is_job
            && nodes.contains(&position)
            && sequence.is_empty()
            && after.is_zero();
        let is_allowed = |kind: &Kind| match kind {
            Kind::Crashes => kinds.contains(kind) || kinds.contains(&Kind::CrashPoints),
            Kind::PowerLosses => kinds.contains(kind),
            // Only the operator runs a job again that has given up.
            _ => {
                *has_operator
                    && (kinds.contains(kind) || *kind != Kind::FullDisks && kinds.contains(&Kind::Disks))
            }
        };
        SWEPT_KINDS.into_iter().filter(|kind| is_swept && is_allowed(kind)).collect()
    }

    fn new(name: &str, text: &[u8], file: &File, folder: &Path) -> Result<Setup, StoryFileError> {
        refuse_host_command(file, text, folder)?;
        validate_tables(file)?;
        let known: Vec<Host> = file.node.iter().flat_map(hosts).collect();
        let members =
            |table: &str, groups: &[Group], built: &[Member]| -> Result<Vec<Member>, StoryFileError> {
                let member = |group: &Group, host| {
                    Member::new(file, group, host, (&known, built), folder).map_err(|mut mistake| {
                        mistake.text.insert_str(0, &format!("[[{table}]] `{}`: ", group.name.get_ref()));
                        mistake
                    })
                };
                groups.iter().flat_map(|group| hosts(group).map(move |host| member(group, host))).collect()
            };
        let mut nodes = members("node", &file.node, &[])?;
        let clients = members("client", &file.client, &nodes)?;
        let storm = Storm::new(file, &nodes, &clients)?;
        let progress = file.check.as_ref().and_then(|table| table.get_ref().get(PROGRESS));
        if nodes.is_empty() {
            forbid(progress, "`progress` needs nodes")?;
        }
        let check = check(file, folder)?;
        Ok(Setup {
            name: name.to_owned(),
            text: text.to_vec(),
            conditions: conditions(file)?,
            invariants: file.invariant.iter().map(invariants::parse).collect::<Result<_, _>>()?,
            weights: Weights::new(file, check.as_ref())?,
            check,
            settings: file.drawn.clone(),
            other_sizes: Vec::new(),
            progress: progress.map(|given| parsed(given, duration)).transpose()?,
            strictness: strictness(file)?,
            date: match &file.date {
                Some(given) => Some(parsed(given, date)?),
                None => certificate_date(nodes.iter().chain(&clients)),
            },
            deadline: file.deadline.map_or(DEADLINE, |time| time.0),
            timeout: file.timeout.map_or(TIMEOUT, |time| time.0),
            file_system: file.file_system,
            tests_first_start: file.test_first_start,
            seeds_per_start: file.seeds_per_start.map(|seeds| seeds.get().into()),
            timing: file.timing.switches(),
            is_strict: file.strict,
            templates: Templates::new(file, &mut nodes, &clients)?,
            replicas: Replicas::new(file, &nodes, &storm)?,
            application: file.application.as_ref().map_or(Ok(Vec::new()), |it| positions_of(it, &nodes))?,
            may_stop_faults: nodes
                .iter()
                .chain(&clients)
                .any(|it| it.announces != Announces::No || it.mentions_stop_faults()),
            nodes,
            clients,
            storm,
        })
    }
}

/// Checks that the tables of nodes and clients go together.
fn validate_tables(file: &File) -> Result<(), StoryFileError> {
    forbid(
        file.invariant.first().filter(|_| file.node.is_empty()).map(|it| &it.line),
        "an invariant reads the logs of nodes, and the story has no [[node]]",
    )?;
    let mut names = BTreeSet::new();
    for group in file.node.iter().chain(&file.client) {
        validate(group)?;
        if let Some(host) = hosts(group).find(|host| !names.insert(host.name.to_lowercase())) {
            return Err(StoryFileError::at(
                &group.name,
                format!("two nodes or clients are called `{}`", host.name),
            ));
        }
        if names.len() > MAX_HOSTS {
            let text = format!("a story has at most {MAX_HOSTS} nodes and clients; lower a `count`");
            return Err(StoryFileError::at(&group.name, text));
        }
    }
    file.node.iter().try_for_each(validate_node)?;
    validate_membership(&file.node)?;
    file.node.iter().try_for_each(|node| validate_failover(node, &mut names))?;
    file.client.iter().try_for_each(validate_client)?;
    file.client.iter().try_for_each(|client| validate_input(client, &file.client))
}

fn parsed(
    given: &Spanned<toml::Value>,
    parse: fn(&str) -> Result<Duration, String>,
) -> Result<Duration, StoryFileError> {
    parse(&text_of(given.get_ref())).map_err(|why| StoryFileError::at(given, why))
}

fn conditions(file: &File) -> Result<Vec<SeedCondition>, StoryFileError> {
    let condition = |(name, given): (&String, &Spanned<toml::Value>)| {
        SeedCondition::named(name, &text_of(given.get_ref())).map_err(|why| StoryFileError::at(given, why))
    };
    file.conditions.iter().map(condition).collect()
}

pub(super) const PROGRESS: &str = "progress";
const STRICT: &str = "strict";
const PARTIAL_OUTAGES: &str = "partial-outages";

/// The keys of `[check]` that are no options of `stormglass check`.
pub(super) const STORY_KEYS: [&str; 3] = [PROGRESS, PARTIAL_OUTAGES, STRICT];

pub(super) fn strictness(file: &File) -> Result<Strictness, StoryFileError> {
    let given = file.check.as_ref().and_then(|table| table.get_ref().get(STRICT));
    let is_strict = given.map_or(Ok(true), |given| {
        text_of(given.get_ref()).parse().map_err(|_| StoryFileError::at(given, "`strict` is true or false"))
    })?;
    Ok(Strictness { is_strict, partial_outages: partial_outages(file)? })
}

fn partial_outages(file: &File) -> Result<PartialOutages, StoryFileError> {
    let Some(given) = file.check.as_ref().and_then(|table| table.get_ref().get(PARTIAL_OUTAGES)) else {
        return Ok(PartialOutages::Auto);
    };
    let why = "`partial-outages` is \"auto\", \"fail\" or \"warn\"";
    serde_json::from_value(text_of(given.get_ref()).into()).map_err(|_| StoryFileError::at(given, why))
}

/// Returns a value as it is written on a command line.
pub(super) fn text_of(value: &toml::Value) -> String {
    use toml::Value::*;
    match value {
        String(text) => text.clone(),
        Integer(number) => number.to_string(),
        Float(number) => number.to_string(),
        Boolean(flag) => flag.to_string(),
        Datetime(date) => date.to_string(),
        Array(items) => Vec::from_iter(items.iter().map(text_of)).join(","),
        Table(entries) => {
            Vec::from_iter(entries.iter().map(|(key, value)| format!("{key}={}", text_of(value)))).join(",")
        }
    }
}

/// Reads `[check]`, whose keys are the options of `stormglass check`.
pub(super) fn check(file: &File, folder: &Path) -> Result<Option<CheckSpec>, StoryFileError> {
    let adapter = file.client.iter().find_map(|client| client.adapter.as_ref());
    // These two keys also apply to a story without a history.
    let needs_history = |keys: &BTreeMap<String, _>| {
        keys.is_empty() || keys.keys().any(|it| it != STRICT && it != PARTIAL_OUTAGES)
    };
    let Some(table) = file.check.as_ref().filter(|table| needs_history(table.get_ref())) else {
        return forbid(
            adapter,
            "an `adapter` gets the operations of the `model` or `workload` in [check], which is missing",
        )
        .map(|()| None);
    };
    let mut options = CheckTable::new(folder);
    for (key, given) in table.get_ref().iter().filter(|(key, _)| !STORY_KEYS.contains(&key.as_str())) {
        if !CheckTable::KEYS.contains(&key.as_str()) {
            return Err(StoryFileError::at(
                given,
                unknown_name("key", key, &[&CheckTable::KEYS[..], &STORY_KEYS].concat()),
            ));
        }
        options.set(key, &text_of(given.get_ref())).map_err(|why| StoryFileError::at(given, why))?;
    }
    let check = options
        .finish()
        .map_err(|error| StoryFileError::at(table, format!("[check]: {}", error.message(Spelling::Keys))))?;
    if file.client.is_empty() {
        return Err(StoryFileError::at(table, "[check] needs a [[client]] that prints its operations"));
    }
    if let Err(why) = workload_of(&check) {
        forbid(adapter, &why)?;
    }
    Ok(Some(check))
}

/// Fails if the story was loaded from a finding and has a `model-program`, which runs on the host,
/// unless the user has allowed that.
fn refuse_host_command(file: &File, text: &[u8], folder: &Path) -> Result<(), StoryFileError> {
    let program = file.check.as_ref().and_then(|table| table.get_ref().get("model-program"));
    forbid(program.filter(|_| recording::is_of_bundle()), NOT_IN_BUNDLE)?;
    let Some(program) = program.filter(|_| !recording::may_run_on_host(text, folder)) else { return Ok(()) };
    Err(StoryFileError::at(
        program,
        format!(
            "this story came with the finding, and its `model-program` would run on this host: {}. If you trust it, add \
             --allow-host-commands; `--inputs current` uses your own copy of the story",
            program.get_ref()
        ),
    ))
}

/// Returns the copies of a table.
pub(super) fn hosts(group: &Group) -> impl Iterator<Item = Host> {
    let (name, count) = (group.name.get_ref(), value(&group.count));
    (1..=count.unwrap_or(1)).map(move |index| Host {
        name: count.map_or_else(|| name.clone(), |_| format!("{name}{index}")),
        group: name.clone(),
        address: group.addresses.get(index as usize - 1).copied(),
        index,
        is_spare: group.membership.as_ref().is_some_and(|it| count.unwrap_or(1) - index < it.spares),
    })
}

pub(super) fn is_host_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(is_allowed) && name.len() <= 60
}

/// Returns a time at which the certificates in the files, variables and mounts of these members are valid.
fn certificate_date<'a>(members: impl Iterator<Item = &'a Member>) -> Option<Duration> {
    let mut seen = BTreeSet::new();
    recorded_date(|certificates| {
        for member in members.filter(|member| seen.insert(&member.host.group)) {
            member.files.values().for_each(|file| certificates.add(&file.content));
            member.environment.values().for_each(|value| certificates.add(value.as_bytes()));
            let mounted = member.base.iter().flat_map(|base| &base.sources).map(|source| &source.path);
            mounted.chain(member.readable_paths()).for_each(|path| certificates.search(path, None));
        }
    })
}

pub(super) fn validate(group: &Group) -> Result<(), StoryFileError> {
    let name = group.name.get_ref();
    if !is_host_name(name) && !group.is_service {
        return Err(StoryFileError::at(
            &group.name,
            "a name is a host name: a letter, then up to 59 letters, digits, `-` and `_`",
        ));
    }
    if group.count.is_none() && ["world", "localhost"].contains(&name.to_lowercase().as_str()) {
        return Err(StoryFileError::at(&group.name, format!("the name `{name}` is taken; choose another")));
    }
    forbid(group.static_state.as_ref().filter(|_| group.state.is_none()), "`static-state` needs `state`")?;
    forbid(
        group.processors.as_ref().filter(|count| !(1..=64).contains(count.get_ref())),
        "`processors` must be from 1 to 64",
    )?;
    forbid(
        group.count.as_ref().filter(|count| !(1..=MAX_COUNT).contains(count.get_ref())),
        &format!("`count` must be from 1 to {MAX_COUNT}"),
    )
}

fn validate_node(node: &Group) -> Result<(), StoryFileError> {
    forbid(node.phase.as_ref(), "`phase` is a key of [[client]]")?;
    forbid(node.on.as_ref(), "`on` is a key of [[client]]")?;
    forbid(node.adapter.as_ref(), "`adapter` is a key of [[client]]")?;
    forbid(node.workload.as_ref(), "`workload` is a key of [[client]]")?;
    forbid(node.stdin_from.as_ref(), "`stdin-from` is a key of [[client]]")?;
    validate_pace(node)
}

pub(super) fn validate_client(client: &Group) -> Result<(), StoryFileError> {
    forbid(client.failover.as_ref().map(|it| &it.name), "`failover` is a key of [[node]]")?;
    forbid(client.membership.as_ref().map(|it| &it.leave), "`membership` is a key of [[node]]")?;
    forbid(client.state.as_ref(), "`state` is a key of [[node]]")?;
    forbid(client.idle.as_ref(), "`idle` is a key of [[node]]")?;
    forbid(client.stop_code.as_ref(), "`stop-code` is a key of [[node]]")?;
    forbid(client.stop_timeout.as_ref(), "`stop-timeout` is a key of [[node]]")?;
    forbid(client.job.as_ref(), "`job` is a key of [[node]]: every client must finish")?;
    forbid(client.restart.as_ref(), "`restart` is a key of [[node]]: a client runs once")?;
    forbid(
        client.setup.as_ref().or(client.first.setup.as_ref()),
        "`setup` is a key of [[node]]; a client can have phase = \"setup\"",
    )?;
    forbid(client.started.as_ref().or(client.first.started.as_ref()), "`started` is a key of [[node]]")?;
    forbid(client.ready.as_ref().or(client.leader.as_ref()), "`ready` and `leader` are keys of [[node]]")?;
    forbid(
        client.upgrade.as_ref().or(client.commands.values().next()),
        "`upgrade` and `commands` are keys of [[node]]",
    )?;
    if client.on.is_some() {
        let why = "a client with `on` has the `user`, `memory` and `processors` of that node";
        forbid(client.user.as_ref(), why)
            .and(forbid(client.memory.as_ref(), why))
            .and(forbid(client.processors.as_ref(), why))?;
    }
    if client.adapter.is_some() {
        forbid(client.run.as_ref(), "a client has either `run` or `adapter`")?;
        forbid(
            client.phase.as_ref(),
            "an `adapter` runs in the storm and makes the final reads, so it has no `phase`",
        )?;
    }
    if client.adapter.is_some() || value(&client.phase).is_some_and(|phase| phase != Phase::Storm) {
        forbid(
            client.workload.as_ref(),
            "a `workload` runs in the storm, so it has no `phase` or `adapter`",
        )?;
    }
    validate_pace(client)
}

fn validate_input(client: &Group, all: &[Group]) -> Result<(), StoryFileError> {
    let Some(source) = &client.stdin_from else { return Ok(()) };
    let why = "a client with `stdin-from` has no `on` or `adapter`";
    forbid(client.on.as_ref(), why).and(forbid(client.adapter.as_ref(), why))?;
    let phase = |group: &Group| value(&group.phase).unwrap_or(Phase::Storm);
    if all.iter().any(|it| it.name == *source && it.adapter.is_none() && phase(it) < phase(client)) {
        return Ok(());
    }
    Err(StoryFileError::at(
        source,
        "`stdin-from` must name a [[client]] of an earlier phase that is not an adapter",
    ))
}

fn validate_pace(group: &Group) -> Result<(), StoryFileError> {
    if group.adapter.is_none() {
        forbid(group.rate.as_ref(), "`rate` needs `adapter`")?;
        forbid(
            group.timeout.as_ref(),
            "`op-timeout` needs `adapter`; `cpu-limit` and `deadline` belong above the first table",
        )?;
    }
    forbid(
        group.rate.as_ref().filter(|rate| !(0.001..=1e5).contains(rate.get_ref())),
        "`rate` must be from 0.001 to 100000",
    )
}
