//! What an image or a service of a Compose file gives to a node. The keys of its table override it.
#![cfg_attr(not(feature = "containers"), allow(dead_code, reason = "only `containers` creates these"))]

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use stormglass_sim::inputs;
use stormglass_sim::process::container::{Account, Container, Content, Mount, Source, Storage, Tree, below};

#[derive(Clone)]
pub(crate) struct Base {
    /// The image as the file names it, and its digests.
    pub(crate) image: String,
    pub(crate) digests: String,
    /// The Compose file, its files of environment variables, and what the service mounts of the host.
    pub(crate) sources: Vec<Named>,
    pub(crate) root: Arc<Tree>,
    pub(crate) container: Container,
    pub(crate) command: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) folder: String,
    pub(crate) memory: Option<u64>,
    pub(crate) keeps_stdin_open: bool,
    pub(crate) health: Option<Vec<String>>,
    /// Whether the healthcheck is that of the image, and not one that the service has declared.
    pub(crate) inherits_health: bool,
    pub(crate) health_timeout: Duration,
    pub(crate) started: Option<Vec<String>>,
    pub(crate) started_as: Account,
    pub(crate) restart: Option<Policy>,
    /// The services for which its first start waits.
    pub(crate) needs: BTreeMap<String, Milestone>,
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) subnet: Option<Ipv4Addr>,
}

/// A file or folder of the host.
#[derive(Clone)]
pub(crate) struct Named {
    /// What a finding calls it, which is the same in each copy of the project.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

/// The replicas of each service.
pub(crate) type Services = BTreeMap<String, Vec<Base>>;

/// The parts of a Compose file that a story uses.
#[derive(Default)]
pub(crate) struct Selection {
    /// The services that run even if their Compose profiles are not active.
    pub(crate) wanted: Vec<String>,
    /// The services that are left out.
    pub(crate) exclude: Vec<String>,
    /// The paths of the settings that are left out.
    pub(crate) ignore: Vec<String>,
}

/// The services of a Compose file, and what a story must leave out in order to run it.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) services: Vec<Outline>,
    pub(crate) excluded: Vec<String>,
    pub(crate) ignored: Vec<Ignored>,
}

/// What is known about a service without its image.
pub(crate) struct Outline {
    pub(crate) name: String,
    pub(crate) image: String,
    pub(crate) is_built: bool,
    pub(crate) has_command: bool,
    pub(crate) has_healthcheck: bool,
    pub(crate) ports: Vec<u16>,
}

/// A setting that is left out, and how the service then differs.
pub(crate) struct Ignored {
    pub(crate) path: String,
    pub(crate) effect: &'static str,
}

/// Writes strings as a TOML array.
pub(crate) fn toml_list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    toml::Value::Array(items.into_iter().map(|item| item.as_ref().into()).collect()).to_string()
}

/// The source of the initial content of a path in a container.
enum Backing<'a> {
    Host(PathBuf),
    Image(&'a Tree),
}

/// A condition of `depends_on`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) enum Milestone {
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

/// When a service that has ended by itself is started again.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Policy {
    Always,
    /// With the most restarts.
    OnFailure(Option<u32>),
}

impl Base {
    /// Returns the path without links that a path means for its programs.
    fn resolve(&self, path: &Path) -> Option<String> {
        self.root.resolve(Path::new(&self.folder).join(path).to_str()?)
    }

    /// Adds a file of the host to its root.
    pub(crate) fn add_file(&mut self, target: &Path, source: &Path) -> Result<(), String> {
        let wrong = || format!("cannot copy {} to {}", source.display(), target.display());
        let source = Source::Machine(source.to_str().ok_or_else(wrong)?.to_owned());
        let target = self.resolve(target).filter(|it| it != "/").ok_or_else(wrong)?;
        self.container.mounts.retain(|other| other.target != target);
        self.container.mounts.push(Mount { target, source, storage: Storage::Root, is_read_only: false });
        Ok(())
    }

    /// Returns the paths that a word of a command may mean.
    fn candidates(&self, word: &str) -> impl Iterator<Item = String> {
        let searched =
            self.environment.get("PATH").filter(|_| !word.contains('/')).map_or("", String::as_str);
        searched.split(':').chain([""]).filter_map(move |folder| self.resolve(&Path::new(folder).join(word)))
    }

    /// Returns whether the image has a program, or a mount may have it.
    pub(crate) fn may_have(&self, program: &str) -> bool {
        let is_mounted = |path: &str| self.container.mount_of(path).is_some_and(|mount| mount.target != "/");
        self.candidates(program).any(|path| self.root.get(&path).is_some() || is_mounted(&path))
    }

    /// Returns the files of the host that may have the content of what a word names.
    pub(crate) fn stored(&self, word: &str) -> impl Iterator<Item = PathBuf> {
        self.candidates(word).filter_map(|path| match self.backing(&path)? {
            Backing::Host(path) => Some(path),
            Backing::Image(Tree { content: Content::File { stored, .. }, .. }) => Some(stored.into()),
            Backing::Image(_) => None,
        })
    }

    /// Looks up a path that contains no symbolic links.
    fn backing(&self, path: &str) -> Option<Backing<'_>> {
        let mount = self.container.mount_of(path)?;
        let part = if let Storage::Shared { subpath, .. } = &mount.storage { subpath } else { "" };
        let rest = [part, below(path, &mount.target)?].concat();
        match &mount.source {
            Source::Machine(top) => Some(Backing::Host(format!("{top}{rest}").into())),
            Source::Image(tree) => tree.get(&rest).map(Backing::Image),
            Source::Empty => None,
        }
    }

    /// Returns the names in a directory when the container first starts, or none if it is no directory.
    pub(crate) fn list(&self, directory: &str) -> BTreeSet<String> {
        let Some(path) = self.root.resolve(directory) else { return BTreeSet::new() };
        let mut names = match self.backing(&path) {
            Some(Backing::Host(path)) => {
                inputs::names(path).into_iter().flatten().filter_map(|name| name.into_string().ok()).collect()
            }
            Some(Backing::Image(Tree { content: Content::Directory(entries), .. })) => {
                entries.keys().cloned().collect()
            }
            _ => BTreeSet::new(),
        };
        let mounted =
            self.container.mounts.iter().filter_map(|it| below(&it.target, &path)?.split('/').nth(1));
        names.extend(mounted.map(str::to_owned));
        names
    }

    /// Returns the permissions of a file when the container first starts.
    pub(crate) fn mode(&self, path: &str) -> Option<u32> {
        match self.backing(&self.root.resolve(path)?)? {
            Backing::Host(path) => inputs::metadata(path).ok().map(|found| found.mode),
            Backing::Image(entry) => Some(entry.mode),
        }
    }
}
