//! One node or client, with its programs found and its files read.
//!
//! Programs do not see the folder of the story: findings and traces are written there, and a program that lists the
//! folder would run differently afterwards. They get copies of the files that the story names.

mod announces;
mod bytecode;
mod files;
mod image;
mod readable;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_harness::internal::bytes;
use stormglass_harness::internal::cluster::Pace;
use stormglass_harness::{Stage, cluster};
use stormglass_sim::inputs;
use stormglass_sim::process::Program;
use toml::Spanned;

pub(super) use self::announces::Announces;
use self::files::{Copied, Mode, copy};
use self::readable::Readable;
use super::failover::FailoverTable;
use super::placeholders::{Host, fill};
use super::schema::{Condition, File, Group, Phase, StoryFileError, Words};
use super::settings::{Settings, Values, all_fillings};
use crate::base::Base;

/// The working directory of the programs, on their own disks.
const WORKING_DIRECTORY: &str = "/story";

pub(super) struct Member {
    pub(super) host: Host,
    pub(super) run: Command,
    /// Set if it runs in an image. That has its files too.
    pub(super) base: Option<Base>,
    pub(super) is_service: bool,
    /// Whether the story says that this node finishes with exit code 0.
    pub(super) is_job: bool,
    pub(super) may_be_idle: bool,
    pub(super) stop_code: Option<u32>,
    /// Whether this client is stopped when the storm ends.
    pub(super) is_workload: bool,
    /// The name of the `[[client]]` table whose output this client reads as its input.
    pub(super) stdin_from: Option<String>,
    pub(super) announces: Announces,
    pub(super) environment: BTreeMap<String, String>,
    /// By their paths on the node.
    pub(super) files: BTreeMap<PathBuf, Copied>,
    /// The modification times to set on copied files, so that Python accepts their cached bytecode.
    file_times: BTreeMap<PathBuf, Duration>,
    modes: Vec<Mode>,
    readable: Readable,
    pub(super) settings: Values,
    processors: Option<u32>,
    pub(super) expected_errors: Vec<String>,
    pub(super) stop_timeout: Option<Duration>,
    pub(super) memory: Option<u64>,
    user: Option<u32>,
    /// The time after which it is started again when it has ended by itself.
    pub(super) restart: Option<Duration>,
    pub(super) setup: Option<Command>,
    pub(super) started: Option<Command>,
    pub(super) ready: Option<Condition<Command>>,
    pub(super) leader: Option<Condition<Command>>,
    pub(super) state: Option<Command>,
    pub(super) has_static_state: bool,
    /// The names of the commands that never end.
    pub(super) endless: Vec<String>,
    /// The names of the commands that move on to another copy if they fail.
    pub(super) try_others: Vec<String>,
    pub(super) upgrade: Option<Command>,
    pub(super) commands: BTreeMap<String, Command>,
    pub(super) failover: Option<Failover>,
    pub(super) membership: Option<Membership>,
    pub(super) phase: Phase,
    /// The position of the node on which a client runs.
    pub(super) on: Option<usize>,
    /// Set for a client that performs generated operations.
    pub(super) adapter: Option<Pace>,
}

/// Returns the speed of a table's adapters.
pub(super) fn pace(group: &Group, default: Pace) -> Pace {
    Pace {
        pause: value(&group.rate).map_or(default.pause, |rate| Duration::from_secs_f64(1.0 / rate)),
        is_binding: group.rate.is_some(),
        timeout: value(&group.timeout).map_or(default.timeout, |time| time.0),
    }
}

/// A program with its arguments.
#[derive(Clone)]
pub(super) struct Command {
    /// The program as the story names it.
    pub(super) name: String,
    /// The program's path on the host, or `None` if it comes from `files` or a container image.
    pub(super) executable: Option<PathBuf>,
    pub(super) arguments: Vec<String>,
}

impl Command {
    pub(super) fn path(&self) -> &Path {
        self.executable.as_deref().unwrap_or(Path::new(&self.name))
    }
}

/// A host name that moves between the copies of a node, and the commands that change their roles.
pub(super) struct Failover {
    pub(super) name: String,
    pub(super) promote: Option<Command>,
    pub(super) demote: Option<Command>,
}

/// The commands with which one copy of a node leaves and joins.
pub(super) struct Membership {
    pub(super) rules: cluster::Membership,
    pub(super) leave: Command,
    pub(super) join: Command,
    pub(super) run: Option<Command>,
}

/// Fills in the texts of one member, and collects the files that they name.
struct Reader<'a> {
    host: &'a Host,
    nodes: &'a [Host],
    folder: &'a Path,
    base: Option<&'a Base>,
    settings: &'a Values,
    files: BTreeMap<PathBuf, Copied>,
}

impl Reader<'_> {
    fn fill<T>(&self, text: &str, place: &Spanned<T>) -> Result<String, StoryFileError> {
        if text.contains('\0') {
            return Err(StoryFileError::at(
                place,
                "arguments, environment variables and paths cannot have a zero byte",
            ));
        }
        fill(text, self.host, self.nodes).map_err(|why| StoryFileError::at(place, why))
    }

    fn command(&mut self, key: &str, words: &Words) -> Result<Command, StoryFileError> {
        let wrong = |why| StoryFileError::at(words, why);
        let mut filled = words.get_ref().iter().map(|word| self.fill(word, words));
        let name = filled.next().ok_or_else(|| {
            wrong(format!("`{key}` needs a program: {key} = [\"program\", \"argument\"]"))
        })??;
        let arguments: Vec<String> = filled.collect::<Result<_, _>>()?;
        let own_script = self.base.and(Some(name.as_str())).filter(|name| name.contains('/'));
        // The node gets the files of every value of a setting, whichever the run draws.
        let possible =
            Vec::from_iter(arguments.iter().flat_map(|argument| all_fillings(argument, self.settings)));
        let words = words_in(&possible).chain(own_script);
        let folder = self.folder;
        let is_file = |path: &Path| inputs::metadata(folder.join(path)).is_ok_and(|it| it.is_file());
        for path in words.map(Path::new).filter(|path| path.is_relative() && is_file(path)) {
            if !self.files.contains_key(&on_node(self.base, path)) {
                copy(self.folder, path, &on_node(self.base, path), &mut self.files, 0).map_err(wrong)?;
            }
        }
        let is_copied = self.base.is_some() || self.files.contains_key(&on_node(None, Path::new(&name)));
        let executable = (!is_copied).then(|| find_program(&name, self.folder)).transpose().map_err(wrong)?;
        Ok(Command { name, executable, arguments })
    }

    /// Copies the `files` of a table, and returns their modes.
    fn copy_files(&mut self, group: &Group) -> Result<Vec<Mode>, StoryFileError> {
        let mut modes = Vec::new();
        for (target, given) in &group.files {
            let [source, target] =
                [self.fill(given.get_ref(), given)?, self.fill(target, given)?].map(PathBuf::from);
            let copied = copy(self.folder, &source, &on_node(self.base, &target), &mut self.files, 0);
            modes.extend(copied.map_err(|why| StoryFileError::at(given, why))?);
        }
        Ok(modes)
    }

    fn optional(&mut self, key: &str, words: Option<&Words>) -> Result<Option<Command>, StoryFileError> {
        words.map(|words| self.command(key, words)).transpose()
    }

    fn condition(
        &mut self,
        key: &str,
        given: Option<&Spanned<Condition>>,
    ) -> Result<Option<Condition<Command>>, StoryFileError> {
        let Some(given) = given else { return Ok(None) };
        Ok(Some(match given.get_ref() {
            Condition::Port(0) => {
                return Err(StoryFileError::at(given, "a port is a number from 1 to 65535"));
            }
            Condition::Port(port) => Condition::Port(*port),
            Condition::Text(text) => Condition::Text(self.fill(text, given)?),
            Condition::Command(words) => {
                Condition::Command(self.command(key, &Spanned::new(given.span(), words.clone()))?)
            }
        }))
    }

    fn failover(&mut self, table: &FailoverTable) -> Result<Failover, StoryFileError> {
        Ok(Failover {
            name: table.name.get_ref().clone(),
            promote: self.optional("promote", table.promote.as_ref())?,
            demote: self.optional("demote", table.demote.as_ref())?,
        })
    }

    fn membership(&mut self, group: &Group) -> Result<Option<Membership>, StoryFileError> {
        let Some(table) = &group.membership else { return Ok(None) };
        Ok(Some(Membership {
            rules: table.rules(),
            leave: self.command("leave", &table.leave)?,
            join: self.command("join", &table.join)?,
            run: self.optional("run", table.run.as_ref().or(group.run.as_ref()))?,
        }))
    }

    fn node(&self, given: &Spanned<String>) -> Result<usize, StoryFileError> {
        let name = self.fill(given.get_ref(), given)?;
        let position = self.nodes.iter().position(|node| node.name == name);
        if position.is_some_and(|at| self.nodes[at].is_spare) {
            return Err(StoryFileError::at(given, format!("`on`: {name} is a spare, which may never start")));
        }
        position.ok_or_else(|| StoryFileError::at(given, format!("`on`: no node is called `{name}`")))
    }
}

impl Member {
    /// `built` has the members of `nodes`, unless this is one of them.
    pub(super) fn new(
        file: &File,
        group: &Group,
        host: Host,
        (nodes, built): (&[Host], &[Member]),
        folder: &Path,
    ) -> Result<Member, StoryFileError> {
        let in_group = |why| StoryFileError::at(&group.name, why);
        let settings = file.drawn.with_placeholders_of(&host, nodes).map_err(in_group)?;
        let mut reader =
            Reader { host: &host, nodes, folder, base: None, settings: &settings, files: BTreeMap::new() };
        let on = group.on.as_ref().map(|name| reader.node(name)).transpose()?;
        reader.base = image::base_of(file, on.map_or(&host, |at| &nodes[at]));
        let modes = reader.copy_files(group)?;
        let none = Default::default();
        let first = if host.index == 1 { &group.first } else { &none };
        let mut environment = BTreeMap::new();
        for (variable, value) in group.env.iter().chain(&first.env) {
            validate_variable(variable, value)?;
            environment.insert(variable.clone(), reader.fill(value.get_ref(), value)?);
        }
        let run = first.run.as_ref().or(group.run.as_ref()).or(group.adapter.as_ref());
        let size = |it: &Spanned<String>| bytes(it.get_ref()).map_err(|why| StoryFileError::at(it, why));
        let base = reader.base.cloned();
        let run = reader.optional("run", run)?.or_else(|| Command::in_image(&group.bases.first()?.command));
        let commands = group.commands.iter().map(|(name, it)| Ok((name.clone(), reader.command(name, it)?)));
        let mut member = Member {
            commands: commands.collect::<Result<_, StoryFileError>>()?,
            run: run.ok_or_else(|| StoryFileError::at(&group.name, "missing key `run`"))?,
            setup: reader.optional("setup", first.setup.as_ref().or(group.setup.as_ref()))?,
            started: reader.optional("started", first.started.as_ref().or(group.started.as_ref()))?,
            upgrade: reader.optional("upgrade", group.upgrade.as_ref())?,
            state: reader.optional("state", group.state.as_ref())?,
            ready: reader.condition("ready", group.ready.as_ref())?,
            leader: reader.condition("leader", group.leader.as_ref())?,

            failover: group.failover.as_ref().map(|table| reader.failover(table)).transpose()?,
            membership: reader.membership(group)?,
            readable: reader.readable(&group.readable)?,
            on,
            base: None,
            is_service: group.is_service,
            stop_code: value(&group.stop_code),
            may_be_idle: value(&group.idle).unwrap_or(false),
            has_static_state: value(&group.static_state).unwrap_or(false),
            endless: names_of_commands(&group.endless, group)?,
            try_others: names_of_commands(&group.try_others, group)?,
            is_job: value(&group.job).unwrap_or(false),
            is_workload: value(&group.workload).unwrap_or(false),
            stdin_from: group.stdin_from.clone().map(Spanned::into_inner),
            announces: Announces::No,
            memory: group.memory.as_ref().or(file.memory.as_ref()).map(size).transpose()?,
            user: group.user.as_ref().map(user).transpose()?,
            restart: value(&group.restart).map(|time| time.0),
            processors: value(&group.processors),
            expected_errors: group.expected_errors.clone(),
            stop_timeout: value(&group.stop_timeout).map(|time| time.0),
            phase: value(&group.phase).unwrap_or(Phase::Storm),
            adapter: group.adapter.as_ref().map(|_| pace(group, Pace::DEFAULT)),
            file_times: bytecode::times_to_keep(&reader.files),
            files: reader.files,
            modes,
            settings,
            environment,
            host,
        };
        if let Some(node) = on.and_then(|at| built.get(at)) {
            member.move_in_with(node);
        }
        if let Some(base) = base {
            member.inherit(base, group, folder).map_err(|why| StoryFileError::at(&group.name, why))?;
        }
        member.detect_announcement();
        member.ready = member.ready.take().or_else(|| member.healthcheck());
        Ok(member)
    }

    /// Gives a client the variables, the `PATH` and the user of the node on which it runs, unless it has its own.
    fn move_in_with(&mut self, node: &Member) {
        for (name, value) in &node.environment {
            self.environment.entry(name.clone()).or_insert_with(|| value.clone());
        }
        self.user = node.user;
        if node.base.is_none() {
            let programs = [&node.run].into_iter().chain(&node.readable.programs).chain(node.all_commands());
            self.readable.programs.extend(programs.cloned());
            self.readable.paths.extend_from_slice(&node.readable.paths);
        }
    }

    pub(super) fn working_directory(&self) -> &str {
        self.base.as_ref().map_or(WORKING_DIRECTORY, |base| &base.folder)
    }

    /// Returns all programs that it may run.
    pub(super) fn all_commands(&self) -> impl Iterator<Item = &Command> {
        let tests = [&self.ready, &self.leader].into_iter().filter_map(|condition| match condition {
            Some(Condition::Command(command)) => Some(command),
            _ => None,
        });
        let of_failover = self.failover.iter().flat_map(|it| [&it.promote, &it.demote]);
        let optional =
            [&self.setup, &self.started, &self.upgrade, &self.state].into_iter().chain(of_failover).flatten();
        let of_membership =
            self.membership.iter().flat_map(|it| [&it.leave, &it.join].into_iter().chain(&it.run));
        [&self.run]
            .into_iter()
            .chain(of_membership)
            .chain(optional)
            .chain(tests)
            .chain(self.commands.values())
            .chain(&self.readable.programs)
    }

    /// Builds the program for `command`, with this member's environment variables and files.
    pub(super) fn program(&self, command: &Command, stage: &Stage, settings: &Settings) -> Program {
        let program = self.rewritten_program(command, &|text| settings.fill(text, &self.settings, stage));
        // An adapter performs one operation at a time, so a second CPU would only make it slower to simulate.
        let draws = self.processors.is_none() && self.adapter.is_none();
        if draws { stage.context().conditions.with_processors(program) } else { program }
    }

    pub(super) fn readable_paths(&self) -> &[PathBuf] {
        &self.readable.paths
    }

    /// Does the same, but `fill` returns each argument and environment variable as the program gets it.
    pub(super) fn rewritten_program(&self, command: &Command, fill: &dyn Fn(&String) -> String) -> Program {
        let mut program = Program::new(command.path())
            .args(command.arguments.iter().map(fill))
            .current_dir(WORKING_DIRECTORY)
            .locate_with(crate::stack::locate)
            .role(&self.host.group)
            .processors(self.processors.unwrap_or(1));
        // A crash could tear a cache of bytecode, which is no state of the system under test.
        program = program.env("PYTHONDONTWRITEBYTECODE", "1");
        program = self.host.address.into_iter().map(Into::into).fold(program, Program::address);
        program = self.user.into_iter().fold(program, Program::user);
        program =
            self.environment.iter().fold(program, |program, (name, value)| program.env(name, fill(value)));
        if let Some(base) = &self.base {
            return self.contain(base, command, program);
        }
        for (path, file) in &self.files {
            program = program.copied_file(
                path,
                &file.content,
                self.file_times.get(path).copied(),
                Some(file.preloaded.clone()),
            );
        }
        program =
            self.modes.iter().fold(program, |program, it| program.mode(&it.path, it.bits, it.is_folder));
        // All its commands have one `PATH`, so that each script finds the same tools.
        let commands = [&self.run].into_iter().chain(&self.readable.programs).chain(self.all_commands());
        program = commands.map(Command::path).fold(program, Program::next_to);
        // After an upgrade, the tools of the new version come first.
        if self.upgrade.as_ref().is_none_or(|upgrade| !std::ptr::eq(upgrade, command)) {
            program = program.with_shared_path();
        }
        self.readable.paths.iter().fold(program, Program::readable)
    }
}

pub(super) fn value<T: Copy>(key: &Option<Spanned<T>>) -> Option<T> {
    key.as_ref().map(|given| *given.get_ref())
}

fn validate_variable(name: &str, value: &Spanned<String>) -> Result<(), StoryFileError> {
    match name.is_empty() || name.contains(['=', '\0']) {
        true => {
            Err(StoryFileError::at(value, format!("`{name}` cannot be the name of an environment variable")))
        }
        false => Ok(()),
    }
}

fn names_of_commands(names: &[Spanned<String>], group: &Group) -> Result<Vec<String>, StoryFileError> {
    match names.iter().find(|name| !group.commands.contains_key(name.get_ref())) {
        Some(name) => {
            Err(StoryFileError::at(name, format!("`{}` is none of its `commands`", name.get_ref())))
        }
        None => Ok(names.iter().map(|name| name.get_ref().clone()).collect()),
    }
}

fn user(given: &Spanned<toml::Value>) -> Result<u32, StoryFileError> {
    let number = match given.get_ref() {
        toml::Value::String(name) if name == "root" => Some(0),
        toml::Value::String(digits) => digits.parse().ok(),
        other => other.as_integer().and_then(|number| number.try_into().ok()),
    };
    number
        .filter(|number| *number != u32::MAX)
        .ok_or_else(|| StoryFileError::at(given, "`user` is a number, such as 999, or \"root\""))
}

/// Returns what may be paths in some arguments, as in `client.py`, `--config=db.conf` and `sh -c "python3 client.py"`.
fn words_in(arguments: &[String]) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || "=;&|<>()'\"".contains(c);
    arguments.iter().flat_map(move |argument| argument.split(is_separator).chain([argument.as_str()]))
}

fn on_node(base: Option<&Base>, path: &Path) -> PathBuf {
    Path::new(base.map_or(WORKING_DIRECTORY, |base| &base.folder)).join(path)
}

pub(super) fn find_program(command: &str, folder: &Path) -> Result<PathBuf, String> {
    Program::new(command).current_dir(folder).find().map_err(|why| match command.contains(' ') {
        true => format!("{why}. Each argument is an element of `run`"),
        false => why,
    })
}
