//! What an image or a service of a Compose file gives to a node. The keys of its table override it.
#![cfg_attr(not(feature = "containers"), allow(dead_code, reason = "only `containers` creates these"))]

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use stormglass_sim::process::container::{Account, Container, Content, Mount, Source, Storage, Tree, below};

#[derive(Clone)]
pub(crate) struct Base {
    /// The image as the file names it, and its digests.
    pub(crate) image: String,
    pub(crate) digests: String,
    /// The Compose file, its files of variables, and what the service mounts of this machine.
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

/// A file or folder of this machine.
#[derive(Clone)]
pub(crate) struct Named {
    /// What a finding calls it, which is the same in each copy of the project.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

/// The replicas of each service.
pub(crate) type Services = BTreeMap<String, Vec<Base>>;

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

    /// Adds a file of this machine to its root.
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

    /// Returns the files of this machine that may have the content of what a word names.
    pub(crate) fn stored(&self, word: &str) -> impl Iterator<Item = PathBuf> {
        self.candidates(word).filter_map(|path| {
            let mount = self.container.mount_of(&path)?;
            let part = if let Storage::Shared { subpath, .. } = &mount.storage { subpath } else { "" };
            match (&mount.source, self.root.get(&path).map(|it| &it.content)) {
                (Source::Machine(top), _) => Some([top, part, below(&path, &mount.target)?].concat().into()),
                (Source::Image(_), Some(Content::File { stored, .. })) => Some(stored.into()),
                _ => None,
            }
        })
    }
}
