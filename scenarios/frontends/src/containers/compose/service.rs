//! The keys of a service.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use stormglass_harness::internal::secrets;
use stormglass_harness::internal::{bytes_or_zero, duration_or_zero};
use stormglass_sim::inputs;
use stormglass_sim::process::container::Limit;

use super::obstacles::{ComposeError, Remedy};
use super::text::split_words;
use super::yaml::{Node, Result};
use super::{Context, Volume, read_variables};
use crate::base::{DependsOn, Policy};

/// The keys that change nothing in a world. The manual lists them.
pub(super) const NO_EFFECT: [&str; 25] = [
    "annotations",
    "attach",
    "build",
    "cap_add",
    "cpu_count",
    "cpu_period",
    "cpu_quota",
    "cpu_shares",
    "cpus",
    "cpuset",
    "develop",
    "dns",
    "dns_opt",
    "dns_search",
    "expose",
    "labels",
    "logging",
    "mem_reservation",
    "mem_swappiness",
    "memswap_limit",
    "oom_score_adj",
    "ports",
    "pull_policy",
    "security_opt",
    "shm_size",
];

/// The names of `ulimits`, in the order of Linux's numbers.
const RESOURCES: [&str; 16] = [
    "cpu",
    "fsize",
    "data",
    "stack",
    "core",
    "rss",
    "nproc",
    "nofile",
    "memlock",
    "as",
    "locks",
    "sigpending",
    "msgqueue",
    "nice",
    "rtprio",
    "rttime",
];

/// A service, in the long forms of its keys.
#[derive(Default, Serialize)]
pub(crate) struct Service {
    #[serde(skip)]
    pub(crate) line: usize,
    pub(crate) image: Option<String>,
    /// Whether the service has a `build` key, which means that its image is built locally.
    #[serde(skip)]
    pub(crate) is_built: bool,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) command: Option<Vec<String>>,
    /// The environment variables. A value of `None` unsets a variable that the image defines.
    pub(crate) environment: BTreeMap<String, Option<String>>,
    #[serde(skip)]
    pub(crate) env_files: Vec<PathBuf>,
    pub(crate) user: Option<String>,
    pub(crate) group_add: Vec<String>,
    pub(crate) working_dir: Option<String>,
    pub(crate) container_name: Option<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) domainname: Option<String>,
    pub(crate) networks: BTreeMap<String, Network>,
    /// Other services, by further names.
    pub(crate) links: BTreeMap<String, String>,
    pub(crate) extra_hosts: BTreeMap<String, IpAddr>,
    pub(in crate::containers) volumes: Vec<Volume>,
    pub(crate) depends_on: BTreeMap<String, Dependency>,
    pub(crate) healthcheck: Healthcheck,
    pub(crate) post_start: Option<Hook>,
    pub(crate) restart: Option<Policy>,
    pub(crate) stop_signal: Option<String>,
    pub(crate) stop_grace_period: Option<Duration>,
    pub(crate) init: bool,
    pub(crate) read_only: bool,
    pub(crate) stdin_open: bool,
    pub(crate) scale: Option<u32>,
    pub(crate) mem_limit: Option<u64>,
    pub(crate) ulimits: BTreeMap<String, Limit>,
}

#[derive(Serialize)]
pub(crate) struct Hook {
    pub(crate) command: Vec<String>,
    pub(crate) user: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct Network {
    pub(crate) aliases: Vec<String>,
    pub(crate) ipv4_address: Option<Ipv4Addr>,
}

#[derive(Serialize)]
pub(crate) struct Dependency {
    pub(crate) condition: DependsOn,
    pub(crate) required: bool,
}

#[derive(Default, Serialize)]
pub(crate) struct Healthcheck {
    pub(crate) test: Option<Vec<String>>,
    pub(crate) timeout: Option<Duration>,
}

impl Service {
    /// Parses a service definition. Continues after an invalid setting, and adds each error to
    /// `mistakes`.
    pub(super) fn read(node: &Node, context: &Context<'_>, mistakes: &mut Vec<ComposeError>) -> Service {
        let mut service = Service { line: node.line, ..Service::default() };
        mistakes.extend(host_name(&node.key, node).err());
        match node.settings() {
            Ok(settings) => {
                // The values of an `env_file` can use those of `environment`, so the files come last.
                let (files, others): (Vec<_>, Vec<_>) =
                    settings.into_iter().partition(|it| it.key == "env_file");
                mistakes
                    .extend(others.into_iter().chain(files).filter_map(|it| service.set(it, context).err()));
            }
            Err(mistake) => mistakes.push(mistake),
        }
        let addresses = service.networks.values().filter(|it| it.ipv4_address.is_some()).count();
        let networks = node.get("networks").and_then(|all| all.entries().ok()).unwrap_or_default();
        for address in networks.iter().filter_map(|network| network.get("ipv4_address")).skip(1) {
            let remedy = Remedy::Ignore("the node has only its first address");
            mistakes.push(address.mistake("a second address is not supported").with(remedy));
        }
        let text = if service.image.is_none() && !service.is_built && node.get("extends").is_none() {
            "missing key `image`"
        } else if service.scale > Some(1) && (addresses > 0 || service.container_name.is_some()) {
            "replicas cannot have a `container_name` or an `ipv4_address`"
        } else {
            return service;
        };
        mistakes.push(ComposeError { text: text.to_owned(), ..node.mistake("") });
        service
    }

    fn set(&mut self, node: &Node, context: &Context<'_>) -> Result<()> {
        let text = || node.text().map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()));
        let name = || text()?.map(|name| host_name(&name, node)).transpose();
        match node.key.as_str() {
            "image" => self.image = text()?,
            "entrypoint" => self.entrypoint = Some(words(node)?),
            "command" => self.command = Some(words(node)?),
            "build" => self.is_built = true,
            // Skip empty values, which usually come from an unset environment variable.
            _ if node.text().is_ok_and(str::is_empty) => {}
            "env_file" => self.read_files(node, context)?,
            "environment" => node.pairs()?.iter().try_for_each(|it| self.set_variable(it, context))?,
            "user" => self.user = text()?,
            "group_add" => self.group_add = node.texts()?,
            "working_dir" => self.working_dir = text()?,
            "container_name" => self.container_name = name()?,
            "hostname" => self.hostname = name()?,
            "domainname" => self.domainname = name()?,
            "networks" => node.pairs()?.iter().try_for_each(|it| self.join(it, context))?,
            "links" => node.items().iter().try_for_each(|it| self.link(it))?,
            "extra_hosts" => node.pairs()?.iter().try_for_each(|it| self.add_host(it))?,
            "volumes" | "tmpfs" | "configs" | "secrets" => {
                for item in node.items() {
                    let volume = Volume::read(&node.key, item, context)?;
                    self.volumes.retain(|other| other.target != volume.target);
                    self.volumes.push(volume);
                }
            }
            "depends_on" => node.pairs()?.iter().try_for_each(|it| self.depend(it))?,
            "healthcheck" => self.healthcheck = healthcheck(node)?,
            "post_start" => match node.items() {
                [] => {}
                [only] => self.post_start = Some(hook(only)?),
                [_, second, ..] => {
                    let remedy = Remedy::Ignore("only the first command runs");
                    return Err(second.mistake("a second command is not supported").with(remedy));
                }
            },
            "restart" => self.restart = self.restart.or(policy(node)?),
            "stop_signal" => self.stop_signal = text()?,
            "stop_grace_period" => self.stop_grace_period = Some(time(node)?),
            "init" => self.init = node.flag()?,
            "read_only" => self.read_only = node.flag()?,
            "stdin_open" | "tty" => self.stdin_open |= node.flag()?,
            "scale" => self.scale = Some(node.parsed("a number")?),
            "mem_limit" => self.mem_limit = size(node)?,
            "deploy" => self.deploy(node)?,
            "ulimits" => node.settings()?.into_iter().try_for_each(|it| self.limit(it))?,
            "network_mode" if matches!(node.text()?, "bridge" | "default") => {}
            "platform" => _ = node.one_of(crate::containers::PLATFORMS)?,
            "privileged" if !node.flag()? => {}
            key if NO_EFFECT.contains(&key) => {}
            _ => return node.unsupported(),
        }
        Ok(())
    }

    fn read_files(&mut self, node: &Node, context: &Context<'_>) -> Result<()> {
        let mut all = BTreeMap::new();
        let lookup = |name: &str| (context.lookup)(name).or_else(|| self.environment.get(name)?.clone());
        for item in node.items() {
            let path = context
                .path(item.text().or_else(|_| item.only(&["path", "required"])?.required("path")?.text())?);
            if item.get("required").map_or(Ok(true), Node::flag)? || inputs::metadata(&path).is_ok() {
                let remedy =
                    if inputs::metadata(&path).is_ok() { Remedy::Correct } else { Remedy::CreateFile };
                read_variables(&path, &lookup, &mut all).map_err(|why| item.mistake(why).with(remedy))?;
                self.env_files.push(path);
            }
        }
        all.iter().for_each(|(name, value)| secrets::add(name, value));
        for (name, value) in all {
            self.environment.entry(name).or_insert(Some(value));
        }
        Ok(())
    }

    fn set_variable(&mut self, node: &Node, context: &Context<'_>) -> Result<()> {
        if node.key.is_empty() || node.key.contains('=') {
            return Err(node.mistake("expected the name of an environment variable"));
        }
        let value = if node.is_null() { (context.lookup)(&node.key) } else { Some(node.text()?.to_owned()) };
        self.environment.insert(node.key.clone(), value);
        Ok(())
    }

    fn join(&mut self, node: &Node, context: &Context<'_>) -> Result<()> {
        if node.key != "default" {
            context.declared("networks", &node.key, node)?;
        }
        let aliases =
            node.only(&["aliases", "ipv4_address", "priority"])?.get("aliases").map_or(&[][..], Node::items);
        let network = Network {
            aliases: aliases.iter().map(|it| host_name(it.text()?, it)).collect::<Result<_>>()?,
            ipv4_address: node.get("ipv4_address").map(|it| it.parsed("an address of IPv4")).transpose()?,
        };
        self.networks.insert(node.key.clone(), network);
        Ok(())
    }

    fn link(&mut self, node: &Node) -> Result<()> {
        let text = node.text()?;
        let (other, alias) = text.split_once(':').unwrap_or((text, text));
        self.links.insert(host_name(alias, node)?, other.to_owned());
        self.depends_on
            .entry(other.to_owned())
            .or_insert(Dependency { condition: DependsOn::Started, required: true });
        Ok(())
    }

    fn add_host(&mut self, node: &Node) -> Result<()> {
        let (name, address) =
            node.key.split_once(':').unwrap_or((&node.key, node.text().unwrap_or_default()));
        let wrong = |_| {
            node.mistake("`extra_hosts` needs an address, and a node cannot reach the host")
                .with(Remedy::Ignore("the name does not resolve"))
        };
        self.extra_hosts
            .insert(host_name(name, node)?, address.trim_matches(['[', ']']).parse().map_err(wrong)?);
        Ok(())
    }

    fn depend(&mut self, node: &Node) -> Result<()> {
        let given = node.only(&["condition", "required", "restart"])?.get("condition");
        let known = ["service_started", "service_healthy", "service_completed_successfully"];
        let condition = match given.map(|it| it.one_of(&known)).transpose()? {
            None | Some("service_started") => DependsOn::Started,
            Some("service_healthy") => DependsOn::Healthy,
            Some(_) => DependsOn::Completed,
        };
        let required = node.get("required").map_or(Ok(true), Node::flag)?;
        self.depends_on.insert(node.key.clone(), Dependency { condition, required });
        Ok(())
    }

    fn deploy(&mut self, node: &Node) -> Result<()> {
        node.only(&[
            "mode",
            "replicas",
            "resources",
            "labels",
            "restart_policy",
            "placement",
            "update_config",
            "rollback_config",
        ])?;
        self.restart = node.get("restart_policy").map_or(Ok(None), deploy_policy)?;
        node.get("mode").map(|it| it.one_of(&["replicated"])).transpose()?;
        self.scale = node.get("replicas").map(|it| it.parsed("a number")).transpose()?;
        let Some(resources) = node.get("resources") else { return Ok(()) };
        for kind in resources.only(&["limits", "reservations"])?.settings()? {
            kind.only(&["memory", "cpus"])?;
        }
        self.mem_limit = resources.get("limits").and_then(|it| it.get("memory")).map_or(Ok(None), size)?;
        Ok(())
    }

    fn limit(&mut self, node: &Node) -> Result<()> {
        let Some(resource) = RESOURCES.iter().position(|name| *name == node.key) else {
            return node.unsupported();
        };
        // -1 is no limit.
        let side = |key| node.get(key).unwrap_or(node).parsed("a number").map(i64::cast_unsigned);
        self.ulimits.insert(node.key.clone(), Limit { resource, soft: side("soft")?, hard: side("hard")? });
        Ok(())
    }
}

fn host_name(name: &str, node: &Node) -> Result<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match name.chars().all(is_allowed) && name.split('.').all(|label| (1..64).contains(&label.len())) {
        true => Ok(name.to_owned()),
        false => Err(node.mistake(format!("`{name}` is no host name"))),
    }
}

fn words(node: &Node) -> Result<Vec<String>> {
    node.text().map_or_else(|_| node.texts(), |line| split_words(line).map_err(|why| node.mistake(why)))
}

fn hook(node: &Node) -> Result<Hook> {
    let user = node.only(&["command", "user"])?.get("user").map(Node::text).transpose()?;
    Ok(Hook { command: words(node.required("command")?)?, user: user.map(str::to_owned) })
}

fn time(node: &Node) -> Result<Duration> {
    duration_or_zero(node.text()?).map_err(|why| node.mistake(why))
}

fn healthcheck(node: &Node) -> Result<Healthcheck> {
    node.only(&["test", "timeout", "disable", "interval", "retries", "start_period", "start_interval"])?;
    let test = match node.get("test") {
        _ if node.get("disable").map_or(Ok(false), Node::flag)? => Some(vec!["NONE".to_owned()]),
        Some(test) => Some(
            test.text()
                .map_or_else(|_| test.texts(), |line| Ok(vec!["CMD-SHELL".to_owned(), line.to_owned()]))?,
        ),
        None => None,
    };
    Ok(Healthcheck { test, timeout: node.get("timeout").map(time).transpose()? })
}

fn policy(node: &Node) -> Result<Option<Policy>> {
    if let Some(Ok(times)) = node.text()?.strip_prefix("on-failure:").map(str::parse) {
        return Ok(Some(Policy::OnFailure(Some(times).filter(|times| *times > 0))));
    }
    Ok(match node.one_of(&["no", "none", "always", "unless-stopped", "on-failure"])? {
        "no" | "none" => None,
        "on-failure" => Some(Policy::OnFailure(None)),
        _ => Some(Policy::Always),
    })
}

fn deploy_policy(node: &Node) -> Result<Option<Policy>> {
    node.only(&["condition", "max_attempts", "delay", "window"])?;
    let attempts = node.get("max_attempts").map(|it| it.parsed("a number")).transpose()?;
    let known = ["none", "on-failure", "any", "always", "unless-stopped"];
    Ok(match node.get("condition").map(|it| it.one_of(&known)).transpose()? {
        Some("none") => None,
        Some("on-failure") => Some(Policy::OnFailure(attempts.filter(|attempts| *attempts > 0))),
        _ => Some(Policy::Always),
    })
}

/// Reads a size, whose units are all powers of 1024. 0 and -1 are no limit.
fn size(node: &Node) -> Result<Option<u64>> {
    if node.text()? == "-1" {
        return Ok(None);
    }
    let bytes = bytes_or_zero(node.text()?).map_err(|why| node.mistake(why))?;
    Ok((bytes > 0).then_some(bytes))
}
