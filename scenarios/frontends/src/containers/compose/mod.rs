//! Reads a Compose file (compose-spec.io). Each key is either implemented, known to have no effect in a
//! simulation, or rejected.

mod dotenv;
mod obstacles;
mod service;
mod survey;
#[cfg(test)]
mod tests;
mod text;
mod volumes;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Component, Path, PathBuf};

use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_harness::internal::secrets;
use stormglass_sim::inputs;

use crate::base::Selection;
use dotenv::DotEnv;
use obstacles::{ComposeError, Remedy};
pub(super) use service::Service;
pub(crate) use survey::survey;
pub(super) use volumes::{Volume, VolumeKind};
use yaml::{Node, Result};

const MAX_SERVICES: usize = 200;

/// The maximum number of times that a Compose file is parsed to collect errors. Each pass finds
/// only one more error per setting, such as one invalid item in a list of volumes.
const MAX_PASSES: usize = 50;

/// The result of parsing a Compose file: the project, or all errors in the file, sorted by line.
type Parsed = std::result::Result<Project, Vec<ComposeError>>;

#[derive(Serialize)]
pub(super) struct Project {
    pub(super) name: String,
    /// The services that will run, by name. Excluded services and those disabled by Compose
    /// profiles are absent.
    pub(super) services: BTreeMap<String, Service>,
    /// The first address of each network that has a subnet.
    pub(super) subnets: BTreeMap<String, Ipv4Addr>,
    /// The name that Docker gives each network, if that is not `PROJECT_KEY`.
    #[serde(skip)]
    pub(super) network_names: BTreeMap<String, String>,
    /// The absolute paths of the Compose file and its `.env` file.
    #[serde(skip)]
    pub(super) files: Vec<PathBuf>,
}

/// The context needed to resolve names, paths and variables in a service definition.
struct Context<'a> {
    document: &'a Node,
    folder: &'a Path,
    lookup: text::Lookup<'a>,
}

fn read_text(path: &Path) -> std::result::Result<String, String> {
    let read = || match inputs::metadata(path).map_err(|error| error.to_string())? {
        found if !found.is_file() => Err("it is not a file".to_owned()),
        found if found.size > text::MAX_BYTES as u64 => {
            Err(format!("it is larger than {} MiB", text::MAX_BYTES >> 20))
        }
        _ => text::decode(&inputs::read(path).map_err(|error| error.to_string())?),
    };
    read().map_err(|why| format!("{}: {why}", path.display()))
}

fn read_variables(
    path: &Path,
    outer: text::Lookup<'_>,
    all: &mut BTreeMap<String, String>,
) -> std::result::Result<(), String> {
    text::read_variables(&read_text(path)?, outer, all).map_err(|why| format!("{}:{why}", path.display()))
}

impl Project {
    /// Reads the Compose file at `path`, substituting environment variables from this process and
    /// from the `.env` file.
    pub(super) fn read(path: &Path, selection: &Selection) -> std::result::Result<Project, String> {
        Project::try_read(path, selection)?.map_err(|mistakes| obstacles::report(path, &mistakes))
    }

    fn try_read(path: &Path, selection: &Selection) -> std::result::Result<Parsed, String> {
        let text = read_text(path)?;
        secrets::add_public(&text);
        let folder = inputs::canonicalize(path.with_file_name("."))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        let dotenv = DotEnv::read(&folder)?;
        let mut files = vec![folder.join(path.file_name().unwrap_or_default())];
        files.extend(dotenv.as_ref().map(|dotenv| dotenv.path.clone()));
        let lookup = |name: &str| variable(name).or_else(|| dotenv.as_ref()?.get(name));
        Ok(Project::parse(&text, &folder, &lookup, selection).map(|project| Project { files, ..project }))
    }

    /// Parses the text in several passes, because one error may hide another. Each pass leaves out
    /// the settings that earlier passes have rejected.
    fn parse(text: &str, folder: &Path, outer: text::Lookup<'_>, selection: &Selection) -> Parsed {
        let mut document = yaml::parse(text)?;
        document.retain(|node| !node.key.starts_with("x-"));
        document.assign_paths();
        let mut all = Vec::new();
        let excluded = selection.exclude.iter().map(|name| format!("services.{name}"));
        // Remove paths in reverse order, so that `services.db.pid` goes before `services.db`.
        // Otherwise an ignored setting of an excluded service would be reported as missing.
        for path in BTreeSet::from_iter(excluded.chain(selection.ignore.clone())).iter().rev() {
            if !document.remove(path) {
                let text = format!("the story leaves out `{path}`, which this file does not have");
                all.push(document.mistake(text).with(Remedy::UpdateStory));
            }
        }
        let mut reported = BTreeSet::new();
        for _ in 0..MAX_PASSES {
            let mut found = match Project::interpret(document.clone(), folder, outer, selection) {
                Ok(project) if all.is_empty() => return Ok(project),
                result => result.err().unwrap_or_default(),
            };
            found.retain(|mistake| reported.insert(mistake.path.clone()));
            let removable = found.iter().filter(|it| it.remedy.can_ignore() || it.path.ends_with(']'));
            let removed = removable.filter(|mistake| document.remove(&mistake.path)).count();
            all.extend(found);
            if removed == 0 {
                break;
            }
        }
        all.order_by_key(|mistake| mistake.line);
        Err(all)
    }

    fn interpret(
        mut document: Node,
        folder: &Path,
        outer: text::Lookup<'_>,
        selection: &Selection,
    ) -> Parsed {
        const NAME: &str = "COMPOSE_PROJECT_NAME";
        let mut mistakes = document.unsupported_keys(&[
            "version", "name", "services", "networks", "volumes", "configs", "secrets",
        ])?;
        let given = document.get("name").and_then(|it| text::interpolate(it.text().ok()?, outer).ok());
        let name = outer(NAME)
            .or(given)
            .unwrap_or_else(|| folder.file_name().unwrap_or_default().display().to_string());
        let name =
            name.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_', "");
        let name = name.trim_start_matches(['-', '_']);
        let lookup = |variable: &str| if variable == NAME { Some(name.to_owned()) } else { outer(variable) };
        let interpolate = |text: &str| text::interpolate(text, &lookup);
        if let Some(services) = document.get_mut("services") {
            drop_unused(services, &lookup, &selection.wanted, &mut mistakes)?;
        }
        document.replace_texts(&interpolate, &mut mistakes);

        let context = Context { document: &document, folder, lookup: &lookup };
        let listed = match document.required("services") {
            Ok(listed) => listed,
            Err(_) if document.get("include").is_some() => return Err(mistakes),
            Err(missing) => return Err(mistakes.into_iter().chain([missing]).collect()),
        };
        let mut services = BTreeMap::new();
        for node in listed.entries()? {
            let mut own = Vec::new();
            let mut service = Service::read(node, &context, &mut own);
            mistakes.extend(
                own.into_iter().map(|mistake| ComposeError { service: Some(node.key.clone()), ..mistake }),
            );
            service.depends_on.retain(|other, _| !selection.exclude.contains(other));
            service.image.get_or_insert_with(|| format!("{name}-{}", node.key));
            services.insert(node.key.clone(), service);
        }
        if !(1..=MAX_SERVICES).contains(&services.values().map(|it| it.scale.unwrap_or(1) as usize).sum()) {
            mistakes.push(listed.mistake(format!("from 1 to {MAX_SERVICES} containers must be active")));
        }
        if document.get("include").is_none() {
            mistakes.extend(check_dependencies(&mut services).err().map(|why| listed.mistake(why)));
        }
        let subnets = context.subnets(&mut mistakes);
        if !mistakes.is_empty() {
            return Err(mistakes);
        }
        Ok(Project {
            name: name.to_owned(),
            services,
            subnets,
            network_names: context.network_names(),
            files: Vec::new(),
        })
    }
}

fn variable(name: &str) -> Option<String> {
    inputs::var(name).map(|value| value.display().to_string()).inspect(|value| secrets::add(name, value))
}

/// Drops optional dependencies on missing services. Fails if a required service is missing or the
/// dependencies form a cycle.
fn check_dependencies(services: &mut BTreeMap<String, Service>) -> std::result::Result<(), String> {
    let mut waiting = BTreeSet::from_iter(services.keys().cloned());
    let mut missing = Vec::new();
    for (name, service) in services.iter_mut() {
        service.depends_on.retain(|other, it| it.required || waiting.contains(other));
        for other in service.depends_on.keys().filter(|other| !waiting.contains(*other)) {
            missing.push(format!("`{name}` depends on `{other}`, which is no active service"));
        }
    }
    if !missing.is_empty() {
        return Err(missing.join("; "));
    }
    while !waiting.is_empty() {
        let free =
            waiting.iter().find(|name| services[*name].depends_on.keys().all(|it| !waiting.contains(it)));
        match free.cloned() {
            Some(free) => _ = waiting.remove(&free),
            None => {
                return Err(format!("`depends_on` has a cycle among {}", Vec::from_iter(waiting).join(", ")));
            }
        }
    }
    Ok(())
}

/// Removes inactive services, and clears the settings that have no effect in a simulation. The
/// environment variables that they refer to are then never looked up, which keeps secrets such as
/// tokens in `build.args` out of findings.
fn drop_unused(
    services: &mut Node,
    lookup: text::Lookup<'_>,
    wanted: &[String],
    mistakes: &mut Vec<ComposeError>,
) -> Result<()> {
    let enabled = lookup("COMPOSE_PROFILES").unwrap_or_default();
    let is_enabled = |profile: &String| enabled.split(',').any(|it| it.trim() == profile || it == "*");
    let mut inactive = BTreeSet::new();
    for service in services.entries()? {
        let Some(mut profiles) = service.get("profiles").cloned() else { continue };
        profiles.replace_texts(&|text| text::interpolate(text, lookup), mistakes);
        let own = profiles.texts()?;
        if !(own.is_empty() || own.iter().any(is_enabled) || wanted.contains(&service.key)) {
            inactive.insert(service.key.clone());
        }
    }
    services.retain(|service| {
        service.retain(|setting| {
            if service::NO_EFFECT.contains(&setting.key.as_str()) && !setting.is_null() {
                // Clear the value but keep the key, because the presence of `build` shows that the
                // image is built locally.
                setting.value = yaml::Value::Text(String::new());
            }
            !setting.key.starts_with("x-") && setting.key != "profiles"
        });
        !inactive.contains(&service.key)
    });
    Ok(())
}

impl Context<'_> {
    /// Looks up the network, volume, config or secret called `name`. `user` is the YAML node that
    /// refers to it.
    fn declared(&self, section: &str, name: &str, user: &Node) -> Result<&Node> {
        let all = self.document.get(section).map_or(Ok(Vec::new()), Node::entries)?;
        let found = all.into_iter().find(|it| it.key == name);
        found.ok_or_else(|| {
            user.mistake(format!("`{name}` is not among the `{section}` at the top of the file"))
        })
    }

    /// Makes a host path from the Compose file absolute. Expands `~`, and resolves a relative path
    /// against the file's folder.
    fn path(&self, given: &str) -> PathBuf {
        let in_home = given.strip_prefix('~').and_then(|rest| Some((self.lookup)("HOME")? + "/" + rest));
        let mut path = PathBuf::new();
        for part in self.folder.join(in_home.as_deref().unwrap_or(given)).components() {
            if part == Component::ParentDir { _ = path.pop() } else { path.push(part) }
        }
        path
    }

    fn network_names(&self) -> BTreeMap<String, String> {
        let networks = self.document.get("networks").and_then(|it| it.entries().ok()).unwrap_or_default();
        let name = |network: &Node| {
            let is_external = network.get("external").is_some_and(|it| it.flag().unwrap_or(true));
            let given = network.get("name").and_then(|it| it.text().ok());
            Some((network.key.clone(), given.or(is_external.then_some(&network.key))?.to_owned()))
        };
        networks.into_iter().filter_map(name).collect()
    }

    fn subnets(&self, mistakes: &mut Vec<ComposeError>) -> BTreeMap<String, Ipv4Addr> {
        let mut subnets = BTreeMap::new();
        let mut add = |network: &Node| {
            network.only(&[
                "name",
                "driver",
                "driver_opts",
                "external",
                "internal",
                "attachable",
                "labels",
                "ipam",
                "enable_ipv6",
            ])?;
            network.get("driver").map(|it| it.one_of(&["bridge", "overlay"])).transpose()?;
            network.get("enable_ipv6").map(|it| it.one_of(&["false"])).transpose()?;
            let ipam = network.get("ipam").map(|it| it.only(&["driver", "config"])).transpose()?;
            for pool in ipam.and_then(|it| it.get("config")).map_or(&[][..], Node::items) {
                let range = pool
                    .only(&["subnet", "ip_range", "gateway"])?
                    .get("ip_range")
                    .map_or_else(|| pool.required("subnet"), Ok)?;
                let first = range.text()?.split('/').next().and_then(|it| it.parse().ok());
                let first = first.ok_or_else(|| {
                    pool.mistake("expected an IPv4 subnet, such as 172.20.0.0/16").with(Remedy::IGNORE)
                })?;
                subnets.entry(network.key.clone()).or_insert(first);
            }
            Ok(())
        };
        match self.document.get("networks").map_or(Ok(Vec::new()), Node::entries) {
            Ok(networks) => mistakes.extend(networks.into_iter().filter_map(|network| add(network).err())),
            Err(mistake) => mistakes.push(mistake),
        }
        subnets
    }
}
