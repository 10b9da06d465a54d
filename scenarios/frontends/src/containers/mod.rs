//! Makes nodes of container images and of the services of a Compose file.

mod compose;
mod image;
mod mounts;
mod process;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::base::{Base, Named, Selection, Services};
pub(crate) use compose::survey;
use compose::{Project, Service, VolumeKind};
use image::{Image, Origin};
use mounts::Sharing;

/// The images of a story, each read once.
pub(crate) struct Images {
    folder: PathBuf,
    /// Where images are, by their names.
    places: BTreeMap<String, String>,
    known: BTreeMap<String, Rc<Image>>,
    /// The names of the images that are built locally, because their service has a `build` key.
    built: BTreeSet<String>,
}

impl Images {
    pub(crate) fn new(folder: &Path, places: BTreeMap<String, String>) -> Images {
        Images { folder: folder.to_owned(), places, known: BTreeMap::new(), built: BTreeSet::new() }
    }

    fn of(&mut self, service: &Service) -> Result<Rc<Image>, String> {
        let name = service.image.clone().unwrap_or_default();
        let place = self.places.get(&name).unwrap_or(&name);
        if !self.known.contains_key(place) {
            let origin = if self.built.contains(place) { Origin::LocalBuild } else { Origin::Anywhere };
            let image = Image::read(place, &self.folder, origin)
                .map_err(|error| format!("image `{place}`: {error}"))?;
            self.known.insert(place.clone(), image.into());
        }
        Ok(self.known[place].clone())
    }

    /// Leaves out a mount of the story's own folder, to which campaigns write.
    fn sources(&self, project: &Project, service: &Service) -> Vec<Named> {
        let named = |path: &Path| {
            let (up, rest) = self
                .folder
                .ancestors()
                .enumerate()
                .find_map(|(up, it)| Some((up, path.strip_prefix(it).ok()?)))?;
            let is_outside = self.folder.ancestors().count() == up + 1;
            let start = if is_outside { "/".to_owned() } else { "../".repeat(up) };
            Some(Named { name: format!("{start}{}", rest.display()), path: path.to_owned() })
        };
        let binds =
            service.volumes.iter().filter(|it| it.kind == VolumeKind::Bind).map(|it| Path::new(&it.source));
        let files = project.files.iter().chain(&service.env_files).map(PathBuf::as_path);
        files.chain(binds.filter(|path| !self.folder.starts_with(path))).filter_map(named).collect()
    }

    /// Returns what an image alone gives to a node.
    pub(crate) fn base(&mut self, name: &str, user: Option<String>) -> Result<Base, String> {
        let service = Service { image: Some(name.to_owned()), user, ..Service::default() };
        process::base(&service, &*self.of(&service)?, &Sharing::new(&self.folder))
    }

    /// Reads a Compose file and its images.
    pub(crate) fn services(&mut self, path: &Path, selection: &Selection) -> Result<Services, String> {
        let project = Project::read(path, selection)?;
        self.built.extend(
            project
                .services
                .values()
                .filter(|service| service.is_built)
                .filter_map(|service| service.image.clone()),
        );
        let active = || project.services.iter().filter(|(_, service)| service.scale != Some(0));
        let at = |name: &str, why| {
            format!("{}:{}: service `{name}`: {why}", path.display(), project.services[name].line)
        };
        let (mut sharing, mut services) = (Sharing::new(&self.folder), Services::new());
        let mut errors = Vec::new();
        let mut unreadable = BTreeSet::new();
        for (name, service) in active() {
            if unreadable.contains(&service.image) {
                continue;
            }
            match self.of(service) {
                Ok(image) => sharing.add(service, &image),
                Err(why) => {
                    errors.push(at(name, why));
                    unreadable.insert(&service.image);
                }
            }
        }
        for (name, service) in active().filter(|(_, service)| !unreadable.contains(&service.image)) {
            let base = process::base(service, &*self.of(service)?, &sharing);
            let Ok(mut base) = base.map_err(|why| errors.push(at(name, why))) else { continue };
            let default = service.networks.is_empty().then_some("default");
            let mut networks = service.networks.keys().map(String::as_str).chain(default);
            base.subnet = networks.find_map(|network| project.subnets.get(network).copied());
            base.sources = self.sources(&project, service);
            let replica = |index| {
                let mut base = base.clone();
                base.container.aliases = aliases(&project, name, index);
                base
            };
            services.insert(name.clone(), (1..=service.scale.unwrap_or(1)).map(replica).collect());
        }
        if errors.is_empty() { Ok(services) } else { Err(errors.join("\n")) }
    }
}

/// Returns the names that Docker resolves to a replica of a service.
fn aliases(project: &Project, name: &str, index: u32) -> Vec<String> {
    let service = &project.services[name];
    let container =
        service.container_name.clone().unwrap_or_else(|| format!("{}-{name}-{index}", project.name));
    let qualified =
        service.domainname.iter().map(|it| format!("{}.{it}", service.hostname.as_deref().unwrap_or(name)));
    let links =
        project.services.values().flat_map(|other| &other.links).filter(|(_, target)| *target == name);
    let given =
        service.networks.values().flat_map(|network| &network.aliases).chain(links.map(|(alias, _)| alias));
    let own = [name.to_owned(), container];
    let default = service.networks.is_empty().then_some("default");
    let networks = service.networks.keys().map(String::as_str).chain(default).map(|key| {
        project.network_names.get(key).cloned().unwrap_or_else(|| format!("{}_{key}", project.name))
    });
    let in_networks =
        Vec::from_iter(networks.flat_map(|network| own.clone().map(|it| format!("{it}.{network}"))));
    own.into_iter().chain(qualified).chain(given.cloned()).chain(in_networks).collect()
}

/// Returns how a Compose file is read. Needs none of its images.
pub(crate) fn describe(path: &Path, selection: &Selection) -> Result<serde_json::Value, String> {
    serde_json::to_value(Project::read(path, selection)?).map_err(|error| error.to_string())
}

/// The names of the platform whose images nodes run. The first is the standard one.
const PLATFORMS: &[&str] = if cfg!(target_arch = "aarch64") {
    &["linux/arm64", "linux/arm64/v8", "linux/aarch64", "linux"]
} else {
    &["linux/amd64", "linux/x86_64", "linux"]
};
