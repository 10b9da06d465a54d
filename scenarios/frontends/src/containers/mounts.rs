//! Decides where each volume and bind mount lives. One that a single node uses is on that node's disk, and gets its faults.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_sim::inputs;
use stormglass_sim::process::container::{Content, Mount, Source, Storage, below};

use super::compose::{Service, Volume, VolumeKind};
use super::image::Image;

/// Which volumes and paths the services of a file mount.
pub(super) struct Sharing {
    /// Where findings may appear during a campaign, which must not change its runs.
    pub(super) hidden: Vec<String>,
    /// One for each mount of each replica. Paths have no links.
    uses: Vec<Volume>,
    /// What each named volume has at first.
    contents: BTreeMap<String, Source>,
}

/// Returns the name of a volume, or the path of a bind mount without links. Its end may be missing.
fn identity(volume: &Volume) -> String {
    let mut parts = Path::new(&volume.source).ancestors().filter(|_| volume.kind == VolumeKind::Bind);
    let real = parts.find_map(|part| {
        Some(
            [
                inputs::canonicalize(part).ok()?.to_str()?.trim_end_matches('/'),
                below(&volume.source, part.to_str()?)?,
            ]
            .concat(),
        )
    });
    real.unwrap_or_else(|| volume.source.clone())
}

/// Returns what Docker copies from an image to an empty volume.
fn content(volume: &Volume, image: &Image) -> Source {
    let found = image.root.find(&volume.target).filter(|it| it.content.is_directory() && !volume.nocopy);
    found.map_or(Source::Empty, |tree| Source::Image(tree.clone().into()))
}

/// Docker creates a directory for a path that is missing.
fn on_machine(path: &str) -> Source {
    inputs::metadata(path).map_or(Source::Empty, |_| Source::Machine(path.to_owned()))
}

impl Sharing {
    /// Takes the folder of the story.
    pub(super) fn new(folder: &Path) -> Sharing {
        let hidden = folder.ancestors().map(|it| it.join("findings").display().to_string()).collect();
        Sharing { hidden, uses: Vec::new(), contents: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, service: &Service, image: &Image) {
        let rank = |source: &Source| match source {
            Source::Image(tree) => {
                Some(matches!(&tree.content, Content::Directory(entries) if !entries.is_empty()))
            }
            _ => None,
        };
        for volume in service.volumes.iter().filter(|it| !it.source.is_empty()) {
            let used = Volume { source: identity(volume), ..volume.clone() };
            self.uses.extend(std::iter::repeat_n(used, service.scale.unwrap_or(1) as usize));
            if volume.kind == VolumeKind::Volume {
                let (known, new) = (
                    self.contents.entry(volume.source.clone()).or_insert(Source::Empty),
                    content(volume, image),
                );
                if rank(&new) > rank(known) {
                    *known = new;
                }
            }
        }
    }

    /// Returns the outermost volume or path that contains this one, if one mount can see what another writes there.
    fn shared_top(&self, own: &str) -> Option<&str> {
        let overlaps = |one: &str, other: &str| below(one, other).or(below(other, one)).is_some();
        let related = || self.uses.iter().filter(|it| overlaps(own, &it.source));
        let is_shared = related().count() > 1 && related().any(|it| !it.read_only);
        related().map(|it| it.source.as_str()).min_by_key(|it| it.len()).filter(|_| is_shared)
    }

    fn mount(&self, volume: &Volume, target: String, image: &Image) -> Mount {
        let own = identity(volume);
        let top = self.shared_top(&own).filter(|_| !own.is_empty());
        let source = match volume.kind {
            VolumeKind::Tmpfs => Source::Empty,
            VolumeKind::Bind => on_machine(top.unwrap_or(&own)),
            VolumeKind::Volume => self.contents.get(&own).cloned().unwrap_or_else(|| content(volume, image)),
        };
        let storage = match top {
            Some(top) => {
                // The name of a node decides its random streams, so it must not depend on the folder of the story.
                let position = self.uses.iter().take_while(|it| it.source != top).count();
                let name = match volume.kind {
                    VolumeKind::Bind => format!("{} at {}", position + 1, self.uses[position].target),
                    _ => top.to_owned(),
                };
                Storage::Shared { name, subpath: own[top.len()..].to_owned() }
            }
            None if volume.kind == VolumeKind::Tmpfs => Storage::Memory,
            None => Storage::Volume,
        };
        Mount { target, source, storage, is_read_only: volume.read_only }
    }

    /// Returns the root of a service, its own mounts, and the volumes that its image declares.
    pub(super) fn mounts(&self, service: &Service, image: &Image) -> Result<Vec<Mount>, String> {
        let source = Source::Image(image.root.clone());
        let mut mounts = vec![Mount {
            target: "/".to_owned(),
            source,
            storage: Storage::Root,
            is_read_only: service.read_only,
        }];
        let declared = image
            .config
            .volumes
            .iter()
            .flatten()
            .map(|(target, _)| Volume { target: target.clone(), ..Volume::default() });
        for volume in service.volumes.iter().cloned().chain(declared) {
            // Each node has this one.
            if volume.kind == VolumeKind::Tmpfs && volume.target == "/dev/shm" {
                continue;
            }
            let is_free =
                |target: &String| ["/dev", "/proc", "/sys"].iter().all(|top| below(target, top).is_none());
            let target = image.root.resolve(&volume.target).filter(is_free);
            let target = target.ok_or_else(|| format!("a mount at {} is not supported", volume.target))?;
            if mounts.iter().all(|other| other.target != target) {
                mounts.push(self.mount(&volume, target, image));
            }
        }
        Ok(mounts)
    }
}
