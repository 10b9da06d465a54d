//! The types into which a story file is parsed. The doc comments on their fields become the
//! descriptions in the JSON Schema.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use stormglass_harness::cluster::Feature;
use stormglass_harness::internal::duration_or_zero;
use stormglass_harness::internal::workloads::values::Values;
use stormglass_harness::weather::Kind;
use stormglass_sim::fs::FileSystem;
use toml::Spanned;

use super::failover::FailoverTable;
use super::membership::MembershipTable;
use super::messages::explained;
use super::settings::{Reading, Settings};
use crate::base::Base;

/// The version of the format.
const FORMAT: u32 = 1;

/// A program and its arguments.
pub(super) type Words = Spanned<Vec<String>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct File {
    /// The version of the file format.
    format: Option<u32>,
    /// Ignored. Released examples have this key, and so do the story files in bundles.
    #[serde(rename = "edition")]
    _ignored: Option<serde::de::IgnoredAny>,
    /// The virtual time for each phase in which the story waits.
    pub(super) deadline: Option<Time>,
    /// The maximum CPU time for one run.
    #[serde(rename = "cpu-limit", alias = "timeout")]
    pub(super) timeout: Option<Time>,
    /// The number of consecutive seeds that share one startup of the cluster. By default, seeds
    /// alternate among eight startups.
    pub(super) seeds_per_start: Option<std::num::NonZeroU16>,
    /// Settings for how programs consume virtual time.
    #[serde(default)]
    pub(super) timing: super::timing::TimingTable,
    /// The date at which the clocks start, such as "2026-01-31".
    pub(super) date: Option<Spanned<toml::Value>>,
    /// The file system model of all nodes: `ext4`, `xfs` or `posix`. By default, seeds draw one of the first two.
    pub(super) file_system: Option<FileSystem>,
    /// Whether a power loss can discard what a container wrote before it first became healthy.
    #[serde(default)]
    pub(super) test_first_start: bool,
    /// Whether a feature of Linux that is not simulated ends the run.
    #[serde(default)]
    pub(super) strict: bool,
    /// The default memory limit of a node, such as "512M".
    pub(super) memory: Option<Spanned<String>>,
    /// The path of a Compose file, whose services become nodes.
    pub(super) compose: Option<Spanned<String>>,
    /// The services of the Compose file that are left out.
    pub(super) exclude: Option<Spanned<Vec<String>>>,
    /// The settings of the Compose file that are left out, such as "services.api.privileged".
    pub(super) ignore: Option<Spanned<Vec<String>>>,
    /// The Antithesis test templates to run. By default all, unless the story has its own clients.
    pub(super) templates: Option<Spanned<Vec<String>>>,
    /// A table from image names to their locations, such as "docker-archive:FILE".
    #[serde(default)]
    pub(super) images: BTreeMap<String, Spanned<String>>,
    /// The nodes that run your own code. Most seeds then strike only the other servers, and `restart`
    /// does not cover programming errors.
    pub(super) application: Option<Spanned<Vec<String>>>,
    /// Lists of values from which each run draws one, for the placeholder `{setting NAME}`.
    #[serde(default, rename = "settings")]
    _settings: BTreeMap<String, Vec<toml::Value>>,
    #[serde(skip)]
    pub(super) drawn: Settings,
    /// Lists of nodes or tables that replicate the same data. By default each table is such a group, and so are
    /// three or more numbered nodes with one program.
    pub(super) replicas: Option<Vec<Spanned<Vec<String>>>>,
    /// The servers under test, into which faults are injected.
    #[serde(default)]
    pub(super) node: Vec<Group>,
    /// The programs that use and check the servers.
    #[serde(default)]
    pub(super) client: Vec<Group>,
    /// The faults to inject. A story without this table gets the default faults.
    #[serde(default)]
    pub(super) faults: Faults,
    /// The conditions that every seed gets instead of drawing them, such as `cancellation = "off"`.
    #[serde(default)]
    pub(super) conditions: BTreeMap<String, Spanned<toml::Value>>,
    /// Rules that the log lines of all nodes must obey.
    #[serde(default)]
    pub(super) invariant: Vec<InvariantTable>,
    /// The mix of operations that are generated for adapters.
    pub(super) workload: Option<Spanned<WorkloadTable>>,
    /// The options of `stormglass check`, `progress`, `strict` and `partial-outages`.
    pub(super) check: Option<Spanned<BTreeMap<String, Spanned<toml::Value>>>>,
}

/// Nodes or clients that run the same program.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `name` and `run`")]
pub(super) struct Group {
    /// The host name, or the name of a service in the Compose file.
    pub(super) name: Spanned<String>,
    /// The number of copies, which are numbered from 1.
    pub(super) count: Option<Spanned<u32>>,
    /// The command, which must stay in the foreground.
    pub(super) run: Option<Words>,
    /// The container image to use as the root file system.
    pub(super) image: Option<Spanned<String>>,
    /// The files and folders to copy: a list, or a table from paths on the node to paths on the host.
    #[serde(default)]
    pub(super) files: BTreeMap<String, Spanned<String>>,
    /// The environment variables of this node or client.
    #[serde(default)]
    pub(super) env: BTreeMap<String, Spanned<String>>,
    /// The host paths that this node or client may read, and the programs in `PATH` that its scripts start.
    #[serde(default)]
    pub(super) readable: Vec<Spanned<String>>,
    /// The number of CPUs that this node or client sees. By default, seeds draw 1 or 2.
    pub(super) processors: Option<Spanned<u32>>,
    /// The memory limit of this node or client, such as "512M".
    pub(super) memory: Option<Spanned<String>>,
    /// The user id under which the commands run, or "root".
    pub(super) user: Option<Spanned<toml::Value>>,
    /// Parts of the exceptions and failed tests that this node or client has on purpose.
    #[serde(default)]
    pub(super) expected_errors: Vec<String>,
    /// Overrides for the first of the `count` copies, such as a different `run` command.
    #[serde(default)]
    pub(super) first: First,

    // Keys that only `[[node]]` tables accept.
    /// The delay after which a node is restarted if it exits.
    pub(super) restart: Option<Spanned<Time>>,
    /// Whether this node must finish with exit code 0.
    pub(super) job: Option<Spanned<bool>>,
    /// Whether this node may exchange no message in a whole run, as a spare does.
    pub(super) idle: Option<Spanned<bool>>,
    /// The exit code of this server after a graceful shutdown, if it is not 0.
    pub(super) stop_code: Option<Spanned<u32>>,
    /// How long this server may need to end after its stop signal, if that is more than 90 s.
    pub(super) stop_timeout: Option<Spanned<Time>>,
    /// A command that runs before a node's first start.
    pub(super) setup: Option<Words>,
    /// A command that is repeated after each start of a node, until it succeeds.
    pub(super) started: Option<Words>,
    /// The port, URL, log text or command that shows that a node is ready.
    pub(super) ready: Option<Spanned<Condition>>,
    /// The port, URL, log text or command that shows that a node is the leader.
    pub(super) leader: Option<Spanned<Condition>>,
    /// A command that prints the data of this node. All copies must come to print the same after the storm.
    pub(super) state: Option<Words>,
    /// Whether writes need not change what `state` prints, as with a list of members.
    pub(super) static_state: Option<Spanned<bool>>,
    /// The command that replaces `run` after an `upgrades` fault.
    pub(super) upgrade: Option<Words>,
    /// The named commands that a `commands` fault can run on this node.
    #[serde(default)]
    pub(super) commands: BTreeMap<String, Words>,
    /// The `commands` that never end, so that nothing waits for them.
    #[serde(default)]
    pub(super) endless: Vec<Spanned<String>>,
    /// The `commands` that are tried on the other copies if they fail, because only one accepts them.
    #[serde(default)]
    pub(super) try_others: Vec<Spanned<String>>,
    /// How the copies of this node leave and join their cluster, for `membership` faults.
    pub(super) membership: Option<MembershipTable>,
    /// A host name that a `failovers` fault moves from one copy of this node to the next.
    pub(super) failover: Option<FailoverTable>,

    // Keys that only `[[client]]` tables accept.
    /// The phase in which a client runs: "setup", "storm" (the default) or "final".
    pub(super) phase: Option<Spanned<Phase>>,
    /// The node on which a client runs.
    pub(super) on: Option<Spanned<String>>,
    /// A command that performs generated operations, in place of `run`.
    pub(super) adapter: Option<Words>,
    /// The number of operations per second that an adapter is asked to perform.
    pub(super) rate: Option<Spanned<f64>>,
    /// The timeout for each operation of an adapter, in virtual time.
    #[serde(rename = "op-timeout", alias = "timeout")]
    pub(super) timeout: Option<Spanned<Time>>,
    /// A client of an earlier phase, whose standard output this client reads as its input.
    pub(super) stdin_from: Option<Spanned<String>>,
    /// Whether this client is stopped when the storm ends.
    pub(super) workload: Option<Spanned<bool>>,

    // From images and the Compose file.
    /// The container settings: either one entry that all replicas share, or one per replica.
    #[serde(skip)]
    pub(super) bases: Vec<Base>,
    #[serde(skip)]
    pub(super) is_service: bool,
    #[serde(skip)]
    pub(super) addresses: Vec<Ipv4Addr>,
}

/// What the first copy has in place of the keys of its table.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table, such as { run = [\"program\"] }")]
pub(super) struct First {
    pub(super) run: Option<Words>,
    pub(super) setup: Option<Words>,
    pub(super) started: Option<Words>,
    #[serde(default)]
    pub(super) env: BTreeMap<String, Spanned<String>>,
}

/// A test of a node.
#[derive(Clone, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a port, a URL, a text of the log, or a command such as [\"program\", \"argument\"]"
)]
pub(super) enum Condition<C = Vec<String>> {
    /// It accepts connections there.
    Port(u16),
    /// It has printed this since its start.
    Text(String),
    /// This exits with 0 on it.
    Command(C),
}

/// The phase in which a client runs: "setup", "storm" (the default) or "final".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Phase {
    Setup,
    Storm,
    Final,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table, written [faults]")]
pub(super) struct Faults {
    /// The kinds of faults from which each seed chooses.
    pub(super) kinds: Option<Spanned<Vec<Kind>>>,
    /// The kinds of faults that the story leaves out on purpose.
    pub(super) except: Option<Spanned<Vec<Kind>>>,
    /// The duration of the storm, the phase in which faults are injected.
    pub(super) storm: Option<Spanned<Time>>,
    /// The delay between the start of the clients and the start of the storm.
    pub(super) after: Option<Time>,
    /// The time that nodes get to recover after the storm, before final reads and final clients.
    pub(super) recovery: Option<Time>,
    /// The number of nodes that may be down at once. By default it is 1, and in some seeds all if they keep their data on disk.
    pub(super) max_down: Option<Spanned<usize>>,
    /// The number of commands and changes of members that may run at once.
    pub(super) max_actions: Option<Spanned<usize>>,
    /// The nodes that get faults; all by default.
    pub(super) nodes: Option<Spanned<Vec<String>>>,
    /// The nodes that get no faults, such as mocks.
    pub(super) exempt: Option<Spanned<Vec<String>>>,
    /// A fixed list of faults to inject instead of random ones.
    pub(super) sequence: Option<Spanned<Vec<Step>>>,
    /// How long a minority of nodes stays down after the other faults, while `progress` is checked.
    pub(super) minority_stays_down: Option<Spanned<Time>>,
    /// The names of the files whose changes trigger no fault, with `*` for any text; `*.pid` and `*.lock` by default.
    pub(super) spared_files: Option<Spanned<Vec<String>>>,
    /// Whether a simulated operator restarts a server that exits or stays stuck after a disk error.
    pub(super) operator: Option<bool>,
    /// Whether a server may leave requests unanswered after a disk error, until the operator restarts it.
    #[serde(default)]
    pub(super) silent_after_disk_errors: bool,
}

/// One fault of a fixed sequence.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `at`, `kind` and `nodes`")]
pub(super) struct Step {
    /// When to inject the fault, measured from the start of the storm.
    pub(super) at: Time,
    /// The kind of the fault.
    pub(super) kind: Spanned<Kind>,
    /// The nodes that get the fault: their names, or "leader" or "follower".
    pub(super) nodes: Spanned<Vec<String>>,
    /// How long the fault lasts.
    #[serde(rename = "for")]
    pub(super) lasts: Option<Time>,
    /// The nodes or clients on the other side of a partition, or whose messages are delayed.
    pub(super) from: Option<Spanned<Vec<String>>>,
    /// Whether a partition blocks only the messages that `nodes` send.
    pub(super) one_way: Option<Spanned<bool>>,
    /// The details of the fault, such as how slow a node is, as `shrink --sequence` prints them.
    pub(super) variant: Option<Spanned<String>>,
    /// For a `commands` fault, the name of the entry in the node's `commands` to run. For `membership`, "leave" or "join".
    pub(super) command: Option<Spanned<String>>,
    /// A text that a node must print before this fault is injected.
    pub(super) on: Option<Spanned<String>>,
    /// The delay between the log line that matches `on` and the fault.
    pub(super) delay: Option<Spanned<Time>>,
}

/// An `[[invariant]]` table: a rule that the nodes' log lines must obey.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `line` and a rule")]
pub(super) struct InvariantTable {
    /// The name under which reports show this invariant.
    pub(super) name: Option<String>,
    /// A regular expression for log lines. Rules can use its named groups, `node` and `start`.
    pub(super) line: Spanned<String>,
    /// The capture groups by whose values lines are grouped. The rule applies within each group.
    #[serde(default)]
    pub(super) per: Vec<Spanned<String>>,
    /// The name of a capture group that must have the same value in all matching lines.
    pub(super) one: Option<Spanned<String>>,
    /// The name of a capture group whose numeric value must never decrease.
    pub(super) never_decreases: Option<Spanned<String>>,
    /// The maximum number of lines that may match.
    pub(super) at_most: Option<usize>,
    /// Applies `at-most` to every window of this much virtual time, instead of the whole run.
    pub(super) within: Option<Spanned<Time>>,
    /// Whether any matching line is a violation.
    #[serde(default)]
    pub(super) never: bool,
    /// Whether to ignore a matching line if its node stops before sending another message.
    pub(super) once_sent: Option<Spanned<bool>>,
    /// Whether a line only has to match in one run of a campaign, instead of in every run.
    #[serde(default)]
    pub(super) rare: bool,
}

/// The `[workload]` table: the mix of operations that are generated for adapters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table, written [workload]")]
pub(super) struct WorkloadTable {
    /// The weight of generated reads; 10 by default.
    pub(super) reads: Option<u32>,
    /// The weight of generated writes; 10 by default.
    pub(super) writes: Option<std::num::NonZeroU32>,
    /// The weights of custom operations, by name. They must not change the data that is checked.
    #[serde(default)]
    pub(super) operations: BTreeMap<String, Spanned<u32>>,
    /// Whether the rate and mix of operations are constant, instead of varying by seed and phase.
    #[serde(default)]
    pub(super) steady: bool,
    /// The values that are written: "distinctive" (the default), which can be found in network and disk bytes, or "small".
    pub(super) values: Option<Values>,
    /// What the adapters of the model `kv` support besides get and put.
    pub(super) supports: Option<Spanned<Vec<Feature>>>,
}

/// What is wrong with a file, and at which of its bytes.
pub(super) struct StoryFileError {
    offset: usize,
    pub(super) text: String,
}

impl StoryFileError {
    pub(super) fn at<T>(place: &Spanned<T>, text: impl Into<String>) -> StoryFileError {
        StoryFileError { offset: place.span().start, text: text.into() }
    }

    /// Returns the message, which begins with the name of the file and the line.
    pub(super) fn message(&self, name: &str, bytes: &[u8]) -> String {
        format!("{name}:{}: {}", line(bytes, self.offset), self.text)
    }
}

/// Fails if a key is given.
pub(super) fn forbid<T>(key: Option<&Spanned<T>>, why: &str) -> Result<(), StoryFileError> {
    key.map_or(Ok(()), |place| Err(StoryFileError::at(place, why)))
}

/// Returns the line number for a byte offset. The offset refers to the text after each CRLF was
/// replaced with LF.
fn line(bytes: &[u8], offset: usize) -> usize {
    1 + String::from_utf8_lossy(bytes)
        .replace("\r\n", "\n")
        .bytes()
        .take(offset)
        .filter(|byte| *byte == b'\n')
        .count()
}

/// A span of virtual time.
#[derive(Clone, Copy)]
pub(super) struct Time(pub(super) Duration);

impl Time {
    /// The longest duration that is accepted. Sums of times must fit the clock of a world.
    const MAX: Duration = Duration::from_secs(365 * 24 * 3600);
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Time, D::Error> {
        let text =
            String::deserialize(from).map_err(|_| D::Error::custom("expected a time, such as \"10s\""))?;
        match duration_or_zero(&text).map_err(D::Error::custom)? {
            time if time > Time::MAX => Err(D::Error::custom(format!("'{text}' is more than a year"))),
            time => Ok(Time(time)),
        }
    }
}

/// Parses a story file. An error begins with `name` and, if it is known, the line.
pub(super) fn parse(name: &str, bytes: &[u8]) -> Result<File, String> {
    parse_for(name, bytes, Reading::FirstValues)
}

pub(super) fn parse_for(name: &str, bytes: &[u8], reading: Reading<'_>) -> Result<File, String> {
    if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") || bytes.contains(&0) {
        return Err(format!("{name}: it is UTF-16, or no text; save it as UTF-8"));
    }
    let text = str::from_utf8(bytes).map_err(|error| {
        format!(
            "{name}:{}: it is not UTF-8; save it as UTF-8",
            line(&bytes[..error.valid_up_to()], usize::MAX)
        )
    })?;
    let text = text.replace("\r\n", "\n");
    let located = |error: toml::de::Error| {
        let place = error.span().map(|span| format!(":{}", line(bytes, span.start))).unwrap_or_default();
        let hint = error.span().and_then(|span| super::spelling::lookalike(&text, span.start));
        format!("{name}{place}: {}{}", explained(error.message()), hint.unwrap_or_default())
    };
    let mut document = toml::de::DeTable::parse(&text).map_err(located)?;
    super::spelling::normalize(document.get_mut(), &text).map_err(|mistake| mistake.message(name, bytes))?;
    let drawn = Settings::apply(document.get_mut(), &text, reading)
        .map_err(|mistake| mistake.message(name, bytes))?;
    let file = File::deserialize(toml::Deserializer::from(document)).map_err(located)?;
    match file.format {
        None | Some(FORMAT) => Ok(File { drawn, ..file }),
        Some(format) => Err(format!("{name}: format {format}, this version reads format {FORMAT}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['true']\n";

    #[test]
    fn an_error_has_its_line_and_a_suggestion() {
        for (more, expected) in [
            ("cont = 3", "x.toml:4: unknown key `cont`, did you mean `count`?"),
            ("command = []", "did you mean `run`?"),
            ("zzz = 1", "unknown key `zzz`; known here: name, count, run"),
            ("[fault]", "x.toml:4: unknown key `fault`, did you mean `faults`?"),
            (
                "[faults]\nkinds = ['power_loss']",
                ":5: unknown value `power_loss`, did you mean `power-losses`?",
            ),
            ("[faults]\nstorm = 10", ":5: expected a time"),
            ("[faults]\nstorm = '9000h'", "more than a year"),
            ("[[node]]\nname = 'n'\nrun = 'a | b'", ":6: no shell reads this command"),
            ("[node]\nname = 'n'", "two brackets"),
        ] {
            let error = parse("x.toml", format!("{CLIENT}{more}").as_bytes()).err().unwrap();
            assert!(error.contains(expected), "{more}: {error}");
        }
    }

    #[test]
    fn files_of_other_editors_are_read_or_named() {
        let windows = format!("\u{feff}{}", CLIENT.replace('\n', "\r\n"));
        assert_eq!(parse("x", windows.as_bytes()).unwrap().client[0].name.get_ref(), "c");
        let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(parse("x", &wide).err().unwrap().contains("UTF-16"));
        assert!(parse("x", b"\n# caf\xe9").err().unwrap().starts_with("x:2: it is not UTF-8"));
        assert!(parse("x", b"format = 2").err().unwrap().contains("this version reads format 1"));
    }
}
