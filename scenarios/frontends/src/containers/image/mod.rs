//! Reads container images.

mod bytes;
mod cache;
mod engine;
mod layer;
mod manifest;
mod store;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_sim::inputs;
use stormglass_sim::process::container::{Content, Tree};

pub(super) use engine::Origin;
use layer::{LIST, List, SizeBudget};
use manifest::Manifest;
use store::Store;

/// The limits of an image, over all its unpacked layers.
const MAX_BYTES: u64 = 8 << 30;
const MAX_ENTRIES: u64 = 1_000_000;

pub(super) struct Image {
    pub(super) digests: String,
    pub(super) config: Config,
    pub(super) root: Arc<Tree>,
}

/// How an image runs. Docker writes `null` for what is missing.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Config {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) cmd: Option<Vec<String>>,
    pub(super) shell: Option<Vec<String>>,
    pub(super) env: Option<Vec<String>>,
    pub(super) user: Option<String>,
    pub(super) working_dir: Option<String>,
    pub(super) volumes: Option<BTreeMap<String, Value>>,
    pub(super) stop_signal: Option<String>,
    pub(super) healthcheck: Option<Healthcheck>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Healthcheck {
    pub(super) test: Option<Vec<String>>,
    /// In nanoseconds.
    pub(super) timeout: Option<u64>,
}

/// An image in the cache. Findings record it, so that a replay needs neither the image nor an engine.
#[derive(Serialize, Deserialize)]
struct Unpacked {
    digests: String,
    config: Value,
    /// The folders of the layers, the lowest first.
    layers: Vec<String>,
}

impl Image {
    /// Reads an image. Relative paths begin at `folder`.
    pub(super) fn read(reference: &str, folder: &Path, origin: Origin) -> io::Result<Image> {
        let recorded = inputs::remember(&format!("image {reference}"), || {
            Ok(serde_json::to_string(&unpack(reference, folder, origin)?)?)
        })?;
        let Unpacked { digests, config, layers } = serde_json::from_str(&recorded)?;
        let (mut root, mut room) = (Tree::default(), SizeBudget::ALL);
        for folder in layers {
            let list = inputs::read(Path::new(&folder).join(LIST))
                .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
            let list: List = list.map_err(|error| {
                io::Error::other(format!("the cache is damaged ({error}): remove {folder}"))
            })?;
            list.apply(&folder, &mut root, &mut room)?;
        }
        let config = Option::deserialize(config)?.unwrap_or_default();
        Ok(Image { digests, config, root: root.into() })
    }

    /// Returns the text of one of its files; an empty one if it is missing.
    pub(super) fn text(&self, path: &str) -> String {
        let Some(Content::File { stored, .. }) = self.root.find(path).map(|it| &it.content) else {
            return String::new();
        };
        String::from_utf8_lossy(&inputs::read(stored).unwrap_or_default()).into_owned()
    }
}

fn unpack(reference: &str, folder: &Path, origin: Origin) -> io::Result<Unpacked> {
    let mut parts = reference.splitn(3, ':');
    let (transport, path, tag) = (parts.next(), parts.next().map(|path| folder.join(path)), parts.next());
    let (store, tag) = match (transport, path) {
        (Some("oci"), Some(path)) => (Store::Folder(path), tag),
        (Some("oci-archive" | "docker-archive"), Some(path)) => (Store::archive(&path)?, tag),
        // Refuse to fetch an image while replaying recorded inputs. A finding may be untrusted, so
        // it must not be able to trigger a download.
        _ if inputs::has_recording() => {
            return Err(io::Error::other("the recorded inputs lack it; try `--inputs current`"));
        }
        _ => (Store::archive(&engine::archive(reference, origin)?)?, None),
    };
    let manifest = match transport {
        Some("oci" | "oci-archive") => Manifest::of_layout(&store, tag)?,
        _ => Manifest::of_docker(&store, tag)?,
    };
    let (mut layers, mut room) = (Vec::new(), SizeBudget::ALL);
    for layer in &manifest.layers {
        let folder = layer
            .provide(&store, &mut room)
            .map_err(|error| io::Error::other(format!("layer {}: {error}", layer.file)))?;
        layers.push(
            folder.to_str().ok_or_else(|| io::Error::other("the path of the cache is not UTF-8"))?.to_owned(),
        );
    }
    let digests = manifest.digest.iter().fold(manifest.id, |id, digest| format!("{id}, manifest {digest}"));
    Ok(Unpacked { digests, config: manifest.config, layers })
}
