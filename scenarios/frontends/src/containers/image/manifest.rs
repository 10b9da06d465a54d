//! Finds the configuration and the layers of an image, in an OCI layout or an archive of `docker save`.

use std::collections::BTreeMap;
use std::io;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::bytes::{digits, sha256};
use super::layer::Layer;
use super::store::Store;

const TAG: &str = "org.opencontainers.image.ref.name";
const PLATFORM: &str = crate::containers::PLATFORMS[0];

pub(super) struct Manifest {
    /// The digest of the configuration, which Docker calls the image's id. It covers the layers.
    pub(super) id: String,
    /// The digest of the manifest itself, where there is one.
    pub(super) digest: Option<String>,
    pub(super) config: Value,
    pub(super) layers: Vec<Layer>,
}

/// An index or a manifest.
#[derive(Deserialize)]
struct Document {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Value>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(|error| io::Error::other(format!("{name}: it is damaged: {error}")))
}

fn check_platform(described: &Value) -> io::Result<()> {
    match ["os", "architecture"].map(|key| described[key].as_str().unwrap_or("unknown")).join("/") {
        platform if platform == PLATFORM => Ok(()),
        platform => {
            Err(io::Error::other(format!("its architecture is {platform}, and nodes run {PLATFORM}")))
        }
    }
}

/// Keeps the images that have a tag. Without one, the choice must be clear.
fn select<T>(mut images: Vec<T>, tag: Option<&str>, tags: fn(&T) -> Vec<String>) -> io::Result<Vec<T>> {
    let known = Vec::from_iter(images.iter().flat_map(tags)).join(", ");
    let is_named = |own: &str, tag: &str| own == tag || own.ends_with(&format!("/{tag}"));
    let is_meant =
        |own: &String| tag.is_some_and(|tag| is_named(own, tag) || is_named(own, &format!("{tag}:latest")));
    images.retain(|image| tag.is_none() || tags(image).iter().any(is_meant));
    let why = match (&images[..], tag) {
        ([], Some(tag)) => format!("it has no tag `{tag}`; its tags: {known}"),
        ([], None) => "it has no image".to_owned(),
        ([first, rest @ ..], None) if rest.iter().any(|other| tags(other) != tags(first)) => {
            format!("it has several images; add `:` and one of its tags: {known}")
        }
        _ => return Ok(images),
    };
    Err(io::Error::other(why))
}

impl Descriptor {
    fn file(&self) -> io::Result<String> {
        Ok(format!("blobs/sha256/{}", digits(&self.digest)?))
    }
}

impl Manifest {
    pub(super) fn of_layout(store: &Store, tag: Option<&str>) -> io::Result<Manifest> {
        let index: Document = parse("index.json", &store.document("index.json", None)?)?;
        let tags = |it: &Descriptor| it.annotations.iter().filter_map(|all| all.get(TAG).cloned()).collect();
        let mut candidates = select(index.manifests.unwrap_or_default(), tag, tags)?;
        // Verified digests cannot form a cycle.
        loop {
            let check = |it: &Descriptor| it.platform.as_ref().map_or(Ok(()), check_platform);
            let chosen = candidates.iter().min_by_key(|it| check(it).is_err());
            let chosen = chosen.ok_or_else(|| io::Error::other("its index is empty"))?;
            check(chosen)?;
            let document: Document =
                parse(&chosen.digest, &store.document(&chosen.file()?, Some(&chosen.digest))?)?;
            if let Some(config) = document.config {
                let files =
                    document.layers.iter().flatten().map(Descriptor::file).collect::<Result<_, _>>()?;
                let manifest = Manifest::new(store, &config.file()?, files)?;
                return Ok(Manifest { digest: Some(chosen.digest.clone()), ..manifest });
            }
            candidates = document.manifests.unwrap_or_default();
        }
    }

    pub(super) fn of_docker(store: &Store, tag: Option<&str>) -> io::Result<Manifest> {
        let all: Vec<Saved> = parse("manifest.json", &store.document("manifest.json", None)?)?;
        let saved = select(all, tag, |it| it.repo_tags.clone().unwrap_or_default())?.swap_remove(0);
        Manifest::new(store, &saved.config, saved.layers)
    }

    fn new(store: &Store, config: &str, files: Vec<String>) -> io::Result<Manifest> {
        let digest_in = |file: &str| {
            let name = file.trim_start_matches("blobs/sha256/").trim_start_matches("sha256:");
            Some(format!("sha256:{}", name.trim_end_matches(".json"))).filter(|it| digits(it).is_ok())
        };
        let bytes = store.document(config, digest_in(config).as_deref())?;
        let all: Value = parse(config, &bytes)?;
        check_platform(&all)?;
        let ids = Vec::from_iter(
            all["rootfs"]["diff_ids"].as_array().into_iter().flatten().filter_map(Value::as_str),
        );
        if ids.len() != files.len() {
            return Err(io::Error::other(
                "it is damaged: its manifest and its configuration differ in their layers",
            ));
        }
        let layer =
            |(file, id): (String, &str)| Layer { digest: digest_in(&file), file, diff_id: id.to_owned() };
        let layers = files.into_iter().zip(ids).map(layer).collect();
        Ok(Manifest {
            id: format!("sha256:{}", sha256(&bytes)),
            digest: None,
            config: all["config"].clone(),
            layers,
        })
    }
}
