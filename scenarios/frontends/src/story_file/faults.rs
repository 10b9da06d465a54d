//! The table `[faults]`: kinds for the weather, or a fixed sequence.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_harness::Weather;
use stormglass_harness::internal::cluster::MemberChange;
use stormglass_harness::weather::{DEFAULT_STORM, DURABLE_KINDS, Kind, Strike, Target};
use stormglass_sim::World;
use toml::Spanned;

use super::member::{Member, value};
use super::schema::{Faults, File, Phase, Step, StoryFileError, forbid};

pub(super) const RECOVERY: Duration = Duration::from_secs(5);

pub(super) struct Storm {
    pub(super) after: Duration,
    pub(super) lasts: Duration,
    /// The time between its end and the final clients.
    pub(super) recovery: Duration,
    pub(super) kinds: Vec<Kind>,
    except: Vec<Kind>,
    max_down: Option<usize>,
    pub(super) max_actions: usize,
    spared_files: Option<&'static [&'static str]>,
    pub(super) minority_stays_down: Option<Duration>,
    /// The positions of the nodes that get faults.
    pub(super) nodes: Vec<usize>,
    pub(super) sequence: Vec<Fault>,
    /// Whether the story leaves the duration to the seeds.
    pub(super) may_stretch: bool,
    /// Whether the story lets seeds inject faults while the cluster forms.
    pub(super) may_begin_early: bool,
    pub(super) has_operator: bool,
    pub(super) allows_silence: bool,
}

/// A fault of a sequence.
pub(super) struct Fault {
    kind: Kind,
    at: Duration,
    lasts: Duration,
    nodes: Vec<Named>,
    from: Vec<Named>,
    command: Option<String>,
    on: Option<String>,
    delay: Duration,
    is_one_way: bool,
    variant: Option<u64>,
}

enum Named {
    Host(String),
    Role(Target),
}

impl Storm {
    pub(super) fn new(file: &File, nodes: &[Member], clients: &[Member]) -> Result<Storm, StoryFileError> {
        let faults = &file.faults;
        let mut positions = Vec::from_iter(0..nodes.len());
        for (given, are_targets) in [(&faults.nodes, true), (&faults.exempt, false)] {
            let Some(given) = given else { continue };
            let named = positions_of(given, nodes)?;
            positions.retain(|at| named.contains(at) == are_targets);
        }
        let participants = FaultCandidates {
            servers: positions.iter().map(|at| &nodes[*at]).collect(),
            exempt: (0..nodes.len()).filter(|at| !positions.contains(at)).map(|at| &nodes[at]).collect(),
            clients: clients
                .iter()
                .filter(|client| client.phase == Phase::Storm && client.on.is_none())
                .collect(),
        };
        forbid(
            faults.max_down.as_ref().filter(|most| *most.get_ref() == 0),
            "`max-down` must be at least 1; for no outages, leave them out of `kinds`",
        )?;
        forbid(
            faults.max_actions.as_ref().filter(|most| *most.get_ref() == 0 || faults.sequence.is_some()),
            "`max-actions` must be at least 1, and does not apply to a `sequence`",
        )?;
        let mut storm = Storm {
            after: faults.after.map_or(Duration::ZERO, |time| time.0),
            lasts: value(&faults.storm).map_or(DEFAULT_STORM, |time| time.0),
            recovery: faults.recovery.map_or(RECOVERY, |time| time.0),
            kinds: participants.default_kinds(),
            except: faults.except.iter().flat_map(|kinds| kinds.get_ref().clone()).collect(),
            max_down: value(&faults.max_down),
            max_actions: value(&faults.max_actions).unwrap_or(1),
            minority_stays_down: participants.final_outage(file, faults)?,
            spared_files: spared_files(faults)?,
            nodes: positions,
            sequence: Vec::new(),
            has_operator: faults.operator.unwrap_or(true),
            allows_silence: faults.silent_after_disk_errors,
            may_stretch: faults.storm.is_none(),
            may_begin_early: faults.after.is_none() && faults.sequence.is_none(),
        };
        let removals = storm.except.iter().copied().fold(Weather::default(), Weather::without);
        storm.kinds.retain(|kind| !removals.rules_out_default(*kind));
        if let Some(kinds) = &faults.kinds {
            storm.kinds.clone_from(kinds.get_ref());
            storm.kinds.retain(|kind| !removals.has_removed(*kind));
            storm
                .kinds
                .iter()
                .try_for_each(|kind| participants.supports(*kind))
                .map_err(|why| StoryFileError::at(kinds, why))?;
        }
        if let Some(steps) = &faults.sequence {
            let why = "a `sequence` has all the faults and ends with the last, so leave out `kinds`, `except`, `storm` and `max-down`";
            forbid(faults.kinds.as_ref(), why)
                .and(forbid(faults.except.as_ref(), why))
                .and(forbid(faults.storm.as_ref(), why))
                .and(forbid(faults.max_down.as_ref(), why))?;
            storm.sequence =
                steps.get_ref().iter().map(|step| participants.fault(step)).collect::<Result<_, _>>()?;
            storm.check_printers(steps.get_ref())?;
            storm.kinds = storm.sequence.iter().map(|fault| fault.kind).collect();
            let end = storm.sequence.iter().map(|fault| fault.at + fault.lasts).max();
            storm.lasts = end.ok_or_else(|| StoryFileError::at(steps, "the `sequence` is empty"))?;
        }
        Ok(storm)
    }

    /// Rejects a sequence that targets `printer` before any fault has waited for a log line.
    /// `printer` means the node that printed the awaited line, so there is no such node yet.
    fn check_printers(&self, steps: &[Step]) -> Result<(), StoryFileError> {
        let mut ordered = Vec::from_iter(self.sequence.iter().zip(steps));
        ordered.order_by_key(|(fault, _)| fault.at);
        let names_printer = |fault: &Fault| {
            fault.nodes.iter().chain(&fault.from).any(|it| matches!(it, Named::Role(Target::Printer)))
        };
        let early = ordered
            .iter()
            .take_while(|(fault, _)| fault.on.is_none())
            .find(|(fault, _)| names_printer(fault));
        forbid(early.map(|(_, step)| &step.nodes), "`printer` needs `on`, in this fault or an earlier one")
    }

    /// Returns the weather of a storm, or a part of it, that has this length.
    pub(super) fn weather(&self, lasts: Duration) -> Weather {
        let weather = self.kinds.iter().copied().fold(Weather::lasting(lasts, lasts), Weather::with);
        let weather = self.except.iter().copied().fold(weather, Weather::without);
        let weather =
            self.spared_files.into_iter().fold(weather, Weather::spared_files).may_stretch(self.may_stretch);
        let weather = self.minority_stays_down.into_iter().fold(weather, Weather::minority_stays_down);
        self.max_down.into_iter().fold(weather, Weather::max_down)
    }
}

impl Fault {
    /// Returns the fault for the part of the storm after the time `from`, unless it is due earlier.
    pub(super) fn strike(&self, world: World, from: Duration) -> Option<Strike> {
        let target = |named: &Named| match named {
            Named::Host(name) => world.id(name).map(Target::Node),
            Named::Role(role) => Some(*role),
        };
        let strike = Strike::new(
            self.kind,
            self.at.checked_sub(from)?,
            self.lasts,
            self.nodes.iter().filter_map(target),
        );
        let strike = self.on.iter().fold(strike, |strike, text| strike.after_line(text, self.delay));
        let strike = if self.is_one_way { strike.one_way() } else { strike };
        let strike = self.variant.into_iter().fold(strike, Strike::variant);
        let strike = strike.from(self.from.iter().filter_map(target));
        Some(self.command.as_deref().into_iter().fold(strike, Strike::command))
    }
}

/// Returns the positions of the nodes that a list names, by their own names or those of their tables.
pub(super) fn positions_of(
    given: &Spanned<Vec<String>>,
    nodes: &[Member],
) -> Result<Vec<usize>, StoryFileError> {
    let names = given.get_ref();
    match names.iter().find(|name| !nodes.iter().any(|node| is_called(node, name))) {
        Some(name) => Err(StoryFileError::at(given, format!("no node is called `{name}`"))),
        None => {
            Ok((0..nodes.len()).filter(|at| names.iter().any(|name| is_called(&nodes[*at], name))).collect())
        }
    }
}

/// Returns the patterns of `spared-files`. Like the whole story, they stay in memory until the process ends.
fn spared_files(faults: &Faults) -> Result<Option<&'static [&'static str]>, StoryFileError> {
    let Some(patterns) = &faults.spared_files else { return Ok(None) };
    if faults.sequence.is_some() || patterns.get_ref().iter().any(|pattern| pattern.contains('/')) {
        return Err(StoryFileError::at(
            patterns,
            "`spared-files` takes file names without a folder, and no `sequence`",
        ));
    }
    Ok(Some(Vec::from_iter(patterns.get_ref().iter().map(|pattern| &*pattern.clone().leak())).leak()))
}

fn checks_progress(file: &File) -> bool {
    file.check.as_ref().is_some_and(|table| table.get_ref().contains_key("progress"))
}

fn is_called(member: &Member, name: &str) -> bool {
    member.host.name == name || member.host.group == name
}

/// Those that faults can strike.
struct FaultCandidates<'a> {
    servers: Vec<&'a Member>,
    /// The nodes that get no faults of their own, but may be at the other end of a link.
    exempt: Vec<&'a Member>,
    clients: Vec<&'a Member>,
}

impl FaultCandidates<'_> {
    /// Returns the kinds of faults for a story file that lists none: those that a durable server must survive, and those
    /// that the file has set up, such as upgrades.
    fn default_kinds(&self) -> Vec<Kind> {
        use Kind::{Commands, Failovers, Membership, Upgrades};
        let mut kinds = [&DURABLE_KINDS[..], &[Commands, Membership, Failovers, Upgrades]].concat();
        kinds.retain(|kind| self.supports(*kind).is_ok());
        kinds
    }

    fn final_outage(&self, file: &File, faults: &Faults) -> Result<Option<Duration>, StoryFileError> {
        let is_possible = checks_progress(file) && self.servers.len() >= 3 && faults.sequence.is_none();
        forbid(
            faults.minority_stays_down.as_ref().filter(|_| !is_possible),
            "`minority-stays-down` needs `progress` in [check], at least three nodes with faults, and no `sequence`",
        )?;
        Ok(value(&faults.minority_stays_down).map(|time| time.0))
    }

    fn supports(&self, kind: Kind) -> Result<(), &'static str> {
        let all = |has: &dyn Fn(&Member) -> bool| {
            !self.servers.is_empty() && self.servers.iter().all(|node| has(node))
        };
        match kind {
            Kind::Upgrades if !all(&|node| node.upgrade.is_some()) => {
                Err("`upgrades` needs `upgrade`, the new program, in each [[node]] that gets faults")
            }
            Kind::Commands if self.servers.iter().all(|node| node.commands.is_empty()) => {
                Err("the kind `commands` needs `commands` in a [[node]] that gets faults")
            }
            Kind::Membership if self.servers.iter().all(|node| node.membership.is_none()) => {
                Err("the kind `membership` needs `membership` in a [[node]] that gets faults")
            }
            Kind::Failovers if self.servers.iter().all(|node| node.failover.is_none()) => {
                Err("`failovers` needs `failover` in a [[node]] that gets faults")
            }
            Kind::ClientPauses if self.clients.is_empty() => {
                Err("`client-pauses` needs a client of the storm that has a node of its own")
            }
            _ => Ok(()),
        }
    }

    fn fault(&self, step: &Step) -> Result<Fault, StoryFileError> {
        let (kind, wrong) = (*step.kind.get_ref(), |why| StoryFileError::at(&step.kind, why));
        if !kind.can_strike() {
            return Err(wrong("`links`, `disks` and `crash-points` are rates, which a sequence cannot have"));
        }
        self.supports(kind).map_err(wrong)?;
        if step.lasts.is_some() == kind.is_instant() {
            return Err(wrong(
                "`membership`, `failovers`, `resets` and `commands` have no duration, and all other faults need one: for = \"2s\"",
            ));
        }
        forbid(
            step.from.as_ref().filter(|_| !matches!(kind, Kind::Partitions | Kind::Delays)),
            "only a partition or a delay has `from`",
        )?;
        forbid(step.delay.as_ref().filter(|_| step.on.is_none()), "`delay` needs `on`")?;
        forbid(step.on.as_ref().filter(|text| text.get_ref().is_empty()), "the text of `on` is empty")?;
        let is_known = |name: &String| match kind {
            Kind::Commands => self.servers.iter().any(|node| node.commands.contains_key(name)),
            Kind::Membership => MemberChange::named(name).is_some(),
            _ => false,
        };
        forbid(
            step.command.as_ref().filter(|name| !is_known(name.get_ref())),
            "`command` names one of the node's `commands`, for the kind `commands`, or `leave` or `join` for `membership`",
        )?;
        forbid(step.one_way.as_ref().filter(|_| kind != Kind::Partitions), "only a partition has `one-way`")?;
        forbid(
            step.variant.as_ref().filter(|_| !kind.has_variants()),
            "this kind of fault has no `variant`",
        )?;
        let variant = |given: &Spanned<String>| {
            u64::from_str_radix(given.get_ref(), 16)
                .map_err(|_| StoryFileError::at(given, "`variant` has up to 16 hexadecimal digits"))
        };
        let mut followers = 0..self.servers.len().saturating_sub(1);
        Ok(Fault {
            kind,
            at: step.at.0,
            is_one_way: value(&step.one_way).unwrap_or(false),
            variant: step.variant.as_ref().map(variant).transpose()?,
            on: step.on.as_ref().map(|text| text.get_ref().clone()),
            delay: value(&step.delay).map_or(Duration::ZERO, |time| time.0),
            lasts: step.lasts.map_or(Duration::ZERO, |time| time.0),
            nodes: self.named(&step.nodes, kind, &mut followers)?,
            from: step.from.as_ref().map_or(Ok(Vec::new()), |from| self.named(from, kind, &mut followers))?,
            command: step.command.as_ref().map(|name| name.get_ref().clone()),
        })
    }

    fn named(
        &self,
        given: &Spanned<Vec<String>>,
        kind: Kind,
        followers: &mut dyn Iterator<Item = usize>,
    ) -> Result<Vec<Named>, StoryFileError> {
        let hits_clients = matches!(
            kind,
            Kind::Partitions
                | Kind::ClientPauses
                | Kind::Clocks
                | Kind::Resets
                | Kind::SlowNodes
                | Kind::Delays
        );
        let candidates = self.servers.iter().chain(self.clients.iter().filter(|_| hits_clients));
        // A table that is only partly exempt stands for its other copies.
        let is_named = |it: &&&Member| given.get_ref().contains(&it.host.name);
        let peers = self.exempt.iter().filter(|_| matches!(kind, Kind::Partitions | Kind::Delays));
        let candidates = candidates.chain(peers.filter(is_named));
        let mut all = Vec::new();
        for name in given.get_ref() {
            let hosts = Vec::from_iter(
                candidates
                    .clone()
                    .filter(|member| is_called(member, name))
                    .map(|member| Named::Host(member.host.name.clone())),
            );
            let role = match name.as_str() {
                _ if !hosts.is_empty() || self.servers.is_empty() => None,
                "leader" => Some(Target::Leader),
                "former-leader" | "former_leader" => Some(Target::FormerLeader),
                "printer" => Some(Target::Printer),
                "follower" => followers.next().map(Target::Follower),
                _ => None,
            };
            if hosts.is_empty() && role.is_none() {
                return Err(StoryFileError::at(
                    given,
                    format!(
                        "this fault finds no `{name}`: name a node or its table, \"leader\", \"follower\", \"former-leader\" or \"printer\""
                    ),
                ));
            }
            all.extend(hosts.into_iter().chain(role.map(Named::Role)));
        }
        if all.is_empty() { Err(StoryFileError::at(given, "the list of nodes is empty")) } else { Ok(all) }
    }
}
