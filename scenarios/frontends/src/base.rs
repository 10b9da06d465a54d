//! The settings that a node inherits from its image or Compose service. The node's table in the
//! story file overrides these settings.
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
    /// The image name, as written in the story or Compose file.
    pub(crate) image: String,
    /// The image ID, followed by the manifest digest if it is known.
    pub(crate) digests: String,
    /// The host files that the service uses: the Compose file, env files and mounted paths.
    pub(crate) sources: Vec<Named>,
    pub(crate) root: Arc<Tree>,
    pub(crate) container: Container,
    pub(crate) command: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) folder: String,
    pub(crate) memory: Option<u64>,
    pub(crate) keeps_stdin_open: bool,
    pub(crate) health: Option<Vec<String>>,
    /// Whether the healthcheck comes from the image rather than from the Compose service.
    pub(crate) inherits_health: bool,
    pub(crate) health_timeout: Duration,
    pub(crate) stop_timeout: Option<Duration>,
    pub(crate) started: Option<Vec<String>>,
    pub(crate) started_as: Account,
    pub(crate) restart: Option<Policy>,
    /// The services that this service waits for before its first start.
    pub(crate) needs: BTreeMap<String, DependsOn>,
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) subnet: Option<Ipv4Addr>,
}

/// A file or folder on the host, with a name that does not depend on the project's location.
#[derive(Clone)]
pub(crate) struct Named {
    /// The name under which findings record the file. It is the same in every copy of the project.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

/// The replicas of each service.
pub(crate) type Services = BTreeMap<String, Vec<Base>>;

/// The story file's choice of which services and settings of a Compose file to use.
#[derive(Default)]
pub(crate) struct Selection {
    /// The services that run even if their Compose profiles are not active.
    pub(crate) wanted: Vec<String>,
    /// The names of the services that must not run, from the story's `exclude` key.
    pub(crate) exclude: Vec<String>,
    /// The Compose settings to ignore, as paths such as `services.api.privileged`.
    pub(crate) ignore: Vec<String>,
}

/// The services of a Compose file, and what a story must leave out in order to run it.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) services: Vec<Outline>,
    pub(crate) excluded: Vec<String>,
    pub(crate) ignored: Vec<Ignored>,
}

/// A summary of a Compose service, taken from the Compose file alone without reading the image.
pub(crate) struct Outline {
    pub(crate) name: String,
    pub(crate) image: String,
    pub(crate) is_built: bool,
    pub(crate) has_command: bool,
    pub(crate) has_healthcheck: bool,
    pub(crate) ports: Vec<u16>,
}

/// An ignored Compose setting, with the effect that ignoring it has on the service.
pub(crate) struct Ignored {
    pub(crate) path: String,
    pub(crate) effect: &'static str,
}

/// Writes strings as a TOML array.
pub(crate) fn toml_list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    toml::Value::Array(items.into_iter().map(|item| item.as_ref().into()).collect()).to_string()
}

/// Where a path in a container gets its initial content: from a mounted host path or an image.
enum Backing<'a> {
    Host(PathBuf),
    Image(&'a Tree),
}

/// A condition of `depends_on`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) enum DependsOn {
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
    /// Restarts the service after a failure. The value is the maximum number of restarts.
    OnFailure(Option<u32>),
}

impl Base {
    /// Resolves `path` against the container's working directory, following symbolic links.
    fn resolve(&self, path: &Path) -> Option<String> {
        self.root.resolve(Path::new(&self.folder).join(path).to_str()?)
    }

    /// Adds the host file `source` to the container's root file system at `target`.
    pub(crate) fn add_file(&mut self, target: &Path, source: &Path) -> Result<(), String> {
        let wrong = || format!("cannot copy {} to {}", source.display(), target.display());
        let source = Source::Machine(source.to_str().ok_or_else(wrong)?.to_owned());
        let target = self.resolve(target).filter(|it| it != "/").ok_or_else(wrong)?;
        self.container.mounts.retain(|other| other.target != target);
        self.container.mounts.push(Mount { target, source, storage: Storage::Root, is_read_only: false });
        Ok(())
    }

    /// Returns the container paths that the command-line argument `word` may refer to. It is
    /// resolved against the working directory and, if it has no slash, each directory in `PATH`.
    fn candidates(&self, word: &str) -> impl Iterator<Item = String> {
        let searched =
            self.environment.get("PATH").filter(|_| !word.contains('/')).map_or("", String::as_str);
        searched.split(':').chain([""]).filter_map(move |folder| self.resolve(&Path::new(folder).join(word)))
    }

    /// Returns whether `program` is in the image or could be provided by a mount.
    pub(crate) fn may_have(&self, program: &str) -> bool {
        let is_mounted = |path: &str| self.container.mount_of(path).is_some_and(|mount| mount.target != "/");
        self.candidates(program).any(|path| self.root.get(&path).is_some() || is_mounted(&path))
    }

    /// Returns where the host stores each container file that the command-line argument `word` may
    /// refer to: either in a mounted folder or in the image cache.
    pub(crate) fn stored(&self, word: &str) -> impl Iterator<Item = PathBuf> {
        self.candidates(word).filter_map(|path| match self.backing(&path)? {
            Backing::Host(path) => Some(path),
            Backing::Image(Tree { content: Content::File { stored, .. }, .. }) => Some(stored.into()),
            Backing::Image(_) => None,
        })
    }

    /// Finds the host path or image entry that provides the container path `path`, which must not
    /// contain symbolic links.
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

    /// Lists a directory as it is when the container first starts. The result is empty if the path
    /// is not a directory.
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
