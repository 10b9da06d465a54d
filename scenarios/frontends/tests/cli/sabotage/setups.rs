//! Lists the ways in which a user can test a key/value store. The sabotage tests check that each of
//! them rejects every deliberately broken store.

use std::fmt;
use std::process::Command;

use stormglass::internal::StoryKind;
use stormglass_frontends::{GeneratedWorkload, generated_workloads};

use super::{Sabotage, Symptom};
use crate::image_files::Project;
use crate::shell::Finished;

/// Where a story file gets its nodes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    Tables,
    Compose,
}

pub(super) enum Clients {
    /// No client, and no readiness test either.
    None,
    /// A client that checks the answers itself.
    Asserting,
    /// A client that prints its operations.
    Printing,
    Adapters {
        workload: GeneratedWorkload,
        level: Option<String>,
    },
}

pub(super) enum Setup {
    Story {
        nodes: Nodes,
        clients: Clients,
    },
    /// A Compose file with a healthcheck, and without a story.
    ComposeAlone,
    Exec,
    Maelstrom(GeneratedWorkload),
}

impl Setup {
    pub(super) fn all() -> Vec<Setup> {
        [StoryKind::StoryFile, StoryKind::Command, StoryKind::Maelstrom]
            .into_iter()
            .flat_map(Setup::of)
            .collect()
    }

    /// Returns the setups that test one front end. The match is exhaustive, so that a new front end
    /// cannot be left out of the matrix.
    fn of(profile: StoryKind) -> Vec<Setup> {
        match profile {
            // These front ends use Rust stories, so `scenarios/tests/story` tests them.
            StoryKind::Linked | StoryKind::Executables => Vec::new(),
            StoryKind::StoryFile => {
                let stories = [Nodes::Tables, Nodes::Compose].into_iter().flat_map(Setup::stories);
                stories.chain([Setup::ComposeAlone]).collect()
            }
            StoryKind::Command => vec![Setup::Exec],
            StoryKind::Maelstrom => {
                generated_workloads().into_iter().filter(|it| it.in_maelstrom).map(Setup::Maelstrom).collect()
            }
        }
    }

    fn stories(nodes: Nodes) -> Vec<Setup> {
        let mut all = vec![Clients::None, Clients::Asserting, Clients::Printing];
        for workload in generated_workloads().into_iter().filter(|it| it.in_story_files) {
            let others = workload.levels.iter().skip(1).filter(|_| nodes == Nodes::Tables).map(Some);
            for level in [workload.levels.first()].into_iter().chain(others) {
                all.push(Clients::Adapters { workload: workload.clone(), level: level.cloned() });
            }
        }
        all.into_iter().map(|clients| Setup::Story { nodes, clients }).collect()
    }

    pub(super) fn workload(&self) -> Option<&GeneratedWorkload> {
        match self {
            Setup::Story { clients: Clients::Adapters { workload, .. }, .. } | Setup::Maelstrom(workload) => {
                Some(workload)
            }
            _ => None,
        }
    }

    pub(super) fn is_generated(&self) -> bool {
        self.workload().is_some()
    }

    /// Returns whether this setup can be expected to detect `sabotage`. If not, the matrix skips
    /// the combination.
    pub(super) fn can_observe(&self, sabotage: &Sabotage) -> bool {
        use Symptom::*;
        let symptom = sabotage.symptom;
        let fits_workload = self.workload().is_none_or(|workload| match symptom {
            MixedKeys => workload.has_keys,
            // A stale queue cannot be detected, because any node may answer a dequeue with "empty".
            Staleness => workload.has_state && workload.name != "total-queue",
            Refusal | Loss => workload.has_state,
            _ => true,
        });
        let fits_setup = match self {
            // Without clients, nothing asks the store for its data.
            Setup::Story { clients: Clients::None, .. } => matches!(symptom, Outage | Exit | Shutdown),
            // `Shutdown` cannot be detected, because the default faults include no graceful
            // restart.
            Setup::ComposeAlone => matches!(symptom, Outage | Exit | Silence),
            // Stale reads are legal here: fork-linearizability lets each client see its own
            // history.
            Setup::Story { clients: Clients::Adapters { level: Some(level), .. }, .. }
                if level == "fork-linearizable" && symptom == Staleness =>
            {
                false
            }
            // Test wrong data at every consistency level. The other symptoms do not depend on the
            // level, so test them only at the first one.
            Setup::Story { clients: Clients::Adapters { workload, level }, .. } => {
                level.as_ref() == workload.levels.first() || matches!(symptom, Loss | MixedKeys | Staleness)
            }
            Setup::Story { .. } => true,
            // `exec` runs a single node, so there is no replica that could be stale.
            Setup::Exec => symptom != Staleness,
            // Maelstrom's nodes have no sockets, and get no SIGTERM.
            Setup::Maelstrom(_) => symptom != Shutdown && sabotage.name != "unreachable",
        };
        fits_workload && fits_setup
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Setup::Story { nodes, clients: Clients::None } => write!(f, "{nodes:?} without clients"),
            Setup::Story { nodes, clients: Clients::Asserting } => write!(f, "{nodes:?} asserting client"),
            Setup::Story { nodes, clients: Clients::Printing } => write!(f, "{nodes:?} printing client"),
            Setup::Story { nodes, clients: Clients::Adapters { workload, level } } => {
                write!(f, "{nodes:?} {} {}", workload.key, workload.name)?;
                level.iter().try_for_each(|level| write!(f, " at {level}"))
            }
            Setup::ComposeAlone => write!(f, "Compose alone"),
            Setup::Exec => write!(f, "exec"),
            Setup::Maelstrom(workload) => write!(f, "Maelstrom {}", workload.name),
        }
    }
}

/// An integration test as a shell script, which restarts the server while its client runs.
const EXEC_SCRIPT: &str = "./store serve & server=$!; /bin/sleep 0.1; ./store assert 127.0.0.1 & client=$!
/bin/sleep 3; kill $server; wait $server; ./store serve & wait $client";

/// The configuration of the store under test.
struct Store<'a> {
    workload: &'a str,
    sabotage: &'a str,
    is_supervised: bool,
    replicas: u32,
}

impl Store<'_> {
    fn tables(&self, has_ready: bool) -> String {
        let Store { workload, sabotage, replicas, .. } = self;
        let restart = if self.is_supervised { "restart = '2s'" } else { "" };
        let ready = if has_ready { "ready = 'listening'" } else { "" };
        format!(
            "[[node]]\nname = 'db'\ncount = {replicas}\n{restart}\n{ready}\n\
             run = ['./store', 'serve', '{{address of db1}}']\nfirst.run = ['./store', 'serve']\n\
             env = {{ WORKLOAD = '{workload}', SABOTAGE = '{sabotage}' }}\n"
        )
    }

    fn compose(&self, has_healthcheck: bool) -> String {
        let Store { workload, sabotage, .. } = self;
        let restart = if self.is_supervised { "always" } else { "no" };
        let test = if has_healthcheck { "[CMD, /store, ping, 127.0.0.1]" } else { "[NONE]" };
        let service = |index: u32| {
            let primary = if index == 1 { "" } else { "10.9.0.11" };
            format!(
                "  db{index}: {{ image: 'oci:box', volumes: ['./store:/store:ro'], restart: '{restart}', \
                 command: /store serve {primary}, healthcheck: {{ test: {test} }}, \
                 environment: [WORKLOAD={workload}, SABOTAGE={sabotage}], \
                 networks: {{ default: {{ ipv4_address: 10.9.0.1{index} }} }} }}\n"
            )
        };
        let services = String::from_iter((1..=self.replicas).map(service));
        format!(
            "networks: {{ default: {{ ipam: {{ config: [subnet: 10.9.0.0/24] }} }} }}\nservices:\n{services}"
        )
    }

    fn adapters(&self) -> String {
        format!(
            "[[client]]\nname = 'c'\ncount = {}\nadapter = ['./store', 'adapt', '{{address of db{{index}}}}']\n",
            self.replicas
        )
    }

    fn clients(&self, clients: &Clients) -> String {
        let own =
            |mode| format!("[[client]]\nname = 'c'\nrun = ['./store', '{mode}', '{{address of db2}}']\n");
        match clients {
            Clients::None => String::new(),
            Clients::Asserting => own("assert"),
            Clients::Printing => own("print") + "[check]\nmodel = 'kv'\n",
            Clients::Adapters { workload: GeneratedWorkload { key, name, .. }, level } => {
                let level = level.as_ref().map(|level| format!("level = '{level}'")).unwrap_or_default();
                let initial = match (*key, name.as_str()) {
                    ("model", "bank") => "initial = '0=20,1=20,2=20,3=20,4=20'",
                    ("workload", "bank") => "total = 100",
                    _ => "",
                };
                format!("{}[check]\n{key} = '{name}'\n{level}\n{initial}\n", self.adapters())
            }
        }
    }
}

/// A folder with the compiled store and an image to run it in.
pub(super) struct Bench(pub(super) Project);

impl Bench {
    pub(super) fn new() -> Option<Bench> {
        let project = Project::new("", EXEC_SCRIPT)?;
        project.write("store.c", include_str!("store.c"));
        let mut compiler = Command::new("cc");
        let compiled =
            compiler.args(["-static", "-s", "-o", "store", "store.c"]).current_dir(project.path()).status();
        assert!(compiled.unwrap().success(), "the store needs a C compiler with a static libc");
        Some(Bench(project))
    }

    /// Writes `s.toml`, in which the store is restarted in a way that shows these sabotages.
    fn write_story(&self, store: &Store<'_>, nodes: Nodes, clients: &Clients, sabotages: &[&Sabotage]) {
        let nodes = match nodes {
            Nodes::Tables => store.tables(!matches!(clients, Clients::None)),
            Nodes::Compose => "compose = 'compose.yaml'\n".to_owned(),
        };
        let kind = if sabotages.iter().any(|it| it.symptom == Symptom::Shutdown) {
            "restarts"
        } else {
            "power-losses"
        };
        let faults =
            format!("[faults]\nsequence = [{{ at = '4s', kind = '{kind}', nodes = ['db1'], for = '1s' }}]");
        self.0.write("compose.yaml", store.compose(false));
        self.0.write("s.toml", format!("deadline = '10s'\n{nodes}{}{faults}", store.clients(clients)));
    }

    /// Runs a campaign of a story file with all these sabotages, and with this file of known failures.
    pub(super) fn fuzz(&self, setup: &Setup, sabotages: &[&Sabotage], known: &str, seeds: u64) -> Finished {
        let Setup::Story { nodes, clients } = setup else { panic!("{setup} has no story file") };
        let store = Store {
            workload: setup.workload().map_or("kv", |it| &it.name),
            sabotage: &Vec::from_iter(sabotages.iter().map(|it| it.name)).join("+"),
            is_supervised: sabotages.iter().any(|it| it.is_supervised),
            replicas: 2,
        };
        self.write_story(&store, *nodes, clients, sabotages);
        self.0.write("known", known);
        self.0.call(&format!("fuzz s.toml --from 1 --seeds {seeds} --jobs 1 --known known"))
    }

    /// Runs `setup` with one seed and an optional sabotage. The store is restarted during the run.
    pub(super) fn run(&self, setup: &Setup, sabotage: Option<&Sabotage>, seed: u64) -> Finished {
        let has = |symptom| sabotage.is_some_and(|it| it.symptom == symptom);
        let store = Store {
            workload: setup.workload().map_or("kv", |it| &it.name),
            sabotage: sabotage.map_or("none", |it| it.name),
            is_supervised: sabotage.is_some_and(|it| it.is_supervised),
            replicas: 2,
        };
        let environment = format!("--env WORKLOAD={} --env SABOTAGE={}", store.workload, store.sabotage);
        let command = match setup {
            Setup::Story { nodes, clients } => {
                self.write_story(&store, *nodes, clients, sabotage.as_slice());
                format!("run s.toml --seed {seed}")
            }
            Setup::ComposeAlone => {
                self.0.write("compose.yaml", Store { replicas: 1, ..store }.compose(true));
                format!("run compose.yaml --seed {seed}")
            }
            Setup::Exec => format!("exec --seed {seed} {environment} -- /bin/sh -e c.sh"),
            // Without `--strict`, Maelstrom's own rules apply, which allow unanswered final reads.
            Setup::Maelstrom(workload) => format!(
                "maelstrom test -w {} --bin ./store --store results --seed {seed} {environment} --strict \
                 --node-count {} --concurrency 2n --rate 10 --time-limit 12 --nemesis crash --nemesis-interval 3",
                workload.name,
                if has(Symptom::Staleness) || sabotage.is_none() { 2 } else { 1 },
            ),
        };
        self.0.call(&command)
    }

    /// Runs a campaign with random faults of one kind.
    pub(super) fn fuzz_correct_store(&self, kind: &str) -> Finished {
        let store = Store { workload: "kv", sabotage: "none", is_supervised: true, replicas: 3 };
        let faults = match kind {
            // Only `db1` holds the data, so limit these faults to the nodes that forward to it.
            "bit-rot" | "truncations" | "wipes" | "upgrades" | "membership" => {
                format!("kinds = ['{kind}']\nnodes = ['db2', 'db3']")
            }
            // The store only reads its disk when it starts, so read errors need crashes.
            "read-errors" => format!("kinds = ['{kind}', 'crashes']\nnodes = ['db1']"),
            "sync-errors" | "write-errors" => format!("kinds = ['{kind}']\nnodes = ['db1']"),
            _ => format!("kinds = ['{kind}']"),
        };
        let hooks = "upgrade = ['./store', 'serve', '{address of db1}']\ncommands.ping = ['./store', 'ping', '127.0.0.1']\n\
                     failover.name = 'primary'\nmembership = { leave = '/bin/true', join = '/bin/true' }";
        let (nodes, clients) = (store.tables(true), store.adapters());
        self.0.write("s.toml", format!("{nodes}{hooks}\n{clients}[check]\nmodel = 'kv'\n[faults]\nafter = '1s'\nstorm = '4s'\n{faults}"));
        self.0.call("fuzz s.toml --from 1 --seeds 4 --jobs 1")
    }
}
