//! A node under test: an executable whose standard streams are connected to the network.

use std::cell::RefCell;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::rc::Rc;

use stormglass_harness::internal::verdict::{Expectation, Process, ProcessEnd, ProcessKind, ProcessLog};
use stormglass_harness::internal::{Failure, Project};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::NodeId;
use stormglass_sim::process::{self, Program, Stream};
use stormglass_sim::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::journal::{UNDECIDED, WELL_FORMED};
use super::message::{Message, quoted};
use super::network::Network;
use super::settings::Settings;
use super::surroundings::top_folders;

/// The most bytes of a node's standard error that are kept. When there are more, the older half is dropped.
const MAX_STDERR: usize = 128 << 20;

pub(super) struct Node {
    pub(super) name: String,
    pub(super) id: NodeId,
    network: Network,
    log: ProcessLog,
    message_limit: u64,
    /// The messages that the current start of the program has printed.
    outbox: Rc<RefCell<Option<UnboundedSender<Message>>>>,
}

fn program(settings: &Settings) -> Program {
    let program = match settings.needs_shell {
        true => Program::new("/bin/sh").arg(&settings.bin),
        false => Program::new(&settings.bin),
    };
    let mut program = program
        // Python does not sync its cache of bytecode, and does not start with one that a crash has torn.
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .args(&settings.args)
        .current_dir(&settings.folder)
        .piped_stdin()
        .without_log_of_stdout();
    let paths = [&*settings.bin, &*settings.folder].into_iter().chain(settings.args.iter().map(Path::new));
    let folders = top_folders(paths, &settings.env);
    for path in folders.iter().chain(&settings.readable).map(AsRef::as_ref).chain(settings.bin.parent()) {
        program = program.readable(path);
    }
    for (name, value) in settings.env.iter().filter_map(|variable| variable.split_once('=')) {
        program = program.env(name, value);
    }
    program
}

/// Returns whether a file is a script without `#!`. Java, and so Maelstrom, gives those to the shell.
pub(super) fn needs_shell(bin: &Path) -> bool {
    let mut head = Vec::new();
    let is_read = File::open(bin).and_then(|file| file.take(128).read_to_end(&mut head)).is_ok();
    is_read && !head.starts_with(b"#!") && !head.contains(&0)
}

/// Checks that the host can run the program.
pub(super) fn check(settings: &Settings) -> Result<(), String> {
    process::check_tracing()?;
    Program::new(&settings.bin).find().map(drop).map_err(|error| format!("--bin: {error}"))
}

impl Node {
    pub(super) fn start(stage: &Stage, network: &Network, name: &str, settings: &Settings) -> Node {
        let outbox: Rc<RefCell<Option<UnboundedSender<Message>>>> = Rc::default();
        network.journal.borrow_mut().stderr.insert(name.to_owned(), Vec::new());
        let on_line = {
            let (network, name, outbox) = (network.clone(), name.to_owned(), outbox.clone());
            move |stream: Stream, line: &[u8]| match stream {
                Stream::Stderr => keep_stderr(&network, &name, line),
                Stream::Stdout => {
                    if let (Some(message), Some(outbox)) = (read(&network, &name, line), &*outbox.borrow()) {
                        // It is closed if the node is down.
                        _ = outbox.send(message);
                    }
                }
            }
        };
        let project = Project { folder: settings.folder.clone(), programs: vec![settings.bin.clone()] };
        stage.context().evidence.set_project(project);
        let log =
            ProcessLog::new(stage, Process::new(name, "node", ProcessKind::Node, Expectation::Resident));
        let on_exit = {
            let (network, name, log) = (network.clone(), name.to_owned(), log.clone());
            move |end: ProcessEnd| {
                log.ended(ProcessEnd {
                    output: format!("\n{}", network.journal.borrow().last_words(&name)),
                    ..end
                })
            }
        };
        let program = stage.context().conditions.with_processors(program(settings));
        let program = crate::output::sanitizers::watch(program, stage, name, "node");
        let id = network.world.exec(name, crate::output::on_end(program.on_line(on_line), &log, on_exit));
        network.join(name, id);
        let node = Node {
            name: name.to_owned(),
            id,
            network: network.clone(),
            log,
            message_limit: settings.message_limit,
            outbox,
        };
        node.connect();
        node
    }

    /// Spawns the tasks that carry messages. They run on the node, so they pause and crash with it.
    pub(super) fn connect(&self) {
        self.log.runs_on(self.id);
        let (outbox, mut printed) = unbounded_channel();
        self.outbox.replace(Some(outbox));
        let (world, id, network) = (self.network.world, self.id, self.network.clone());
        let (name, limit) = (self.name.clone(), self.message_limit);
        drop(world.spawn_on(id, async move {
            let (mut second, mut count) = (0, 0);
            while let Some(message) = printed.recv().await {
                let now = world.now().as_secs();
                (second, count) = (now, if now == second { count + 1 } else { 1 });
                if count > limit {
                    return network.end(Failure::new(Verdict::Undecided, flood(&name, limit, &message)));
                }
                network.send(message);
            }
        }));
        let network = self.network.clone();
        drop(world.spawn_on(id, async move {
            // `init` is the first line that a program reads.
            let mut early = Some(String::new());
            let deliver = |message: Message| {
                let is_init = message.kind() == "init" && message.involves_client();
                let mut lines = message.line + "\n";
                match &mut early {
                    Some(early) if !is_init => return early.push_str(&lines),
                    _ => lines.extend(early.take()),
                }
                world.write_stdin(id, lines.as_bytes());
            };
            network.receive(deliver).await;
        }));
    }
}

/// Computing takes no virtual time, so a run whose messages multiply would take hours.
fn flood(name: &str, limit: u64, last: &Message) -> Violation {
    let witness = format!(
        "{name} has sent more than {limit} messages in one second, last: {}\nDo the nodes pass on what they have seen before? \
         If so many are intended, raise --message-limit",
        quoted(&last.line)
    );
    Violation::new(UNDECIDED, "a node sends a limited number of messages", witness)
}

fn keep_stderr(network: &Network, name: &str, line: &[u8]) {
    if let Some(kept) = network.journal.borrow_mut().stderr.get_mut(name) {
        if kept.len() > MAX_STDERR {
            kept.splice(..MAX_STDERR / 2, *b"(earlier output was dropped)\n");
        }
        kept.extend_from_slice(line);
        kept.push(b'\n');
    }
}

/// Reads a line that a node has printed. Reports it if it is no message. `src` may name another node, as in a request that is
/// forwarded.
fn read(network: &Network, name: &str, line: &[u8]) -> Option<Message> {
    let message = Message::parse(line).and_then(|message| {
        for (key, name) in [("src", &message.src), ("dest", &message.dest)] {
            if !network.has(name) {
                return Err(format!(
                    "expected a node, a client or a service as \"{key}\"; there is no {name:?}"
                ));
            }
        }
        Ok(message)
    });
    let report = |expected: String| {
        let line = quoted(&String::from_utf8_lossy(line));
        network.breach(
            WELL_FORMED,
            format!(
                "{name} has printed a line that is no message\n{name} printed: {line}\n{}",
                quoted(&expected)
            ),
        );
    };
    message.map_err(report).ok()
}
