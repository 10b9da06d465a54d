//! Images: the layers of a container, flattened into one sequence of bytes.
//!
//! The same layers always give the same bytes, and each layer begins with a new chunk. So images that share layers share their
//! chunks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::encoding::encode;

use crate::bugs::{Bug, Bugs};
use crate::message::Key;

/// The files of a layer, by their paths. `None` removes a file of the layers below.
pub type Layer = BTreeMap<String, Option<Vec<u8>>>;

/// A part of an image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// Where it begins.
    pub start: u64,
    /// Its length.
    pub length: u64,
}

/// The place of each file.
pub type Directory = BTreeMap<String, Extent>;

/// What only the owner of a function may know about its image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// The length of the chunks. The last one may be shorter.
    pub chunk: u32,
    /// The keys of the chunks.
    pub keys: Vec<Key>,
    /// The place of the directory.
    pub directory: Extent,
}

/// Flattens layers, the lowest first. Returns the image and the place of its directory. `stamp` is the number of this upload,
/// which must not matter.
pub fn flatten(layers: &[Layer], chunk: usize, stamp: u64, bugs: Bugs) -> (Vec<u8>, Extent) {
    let (mut image, mut directory) = (Vec::new(), Directory::new());
    for layer in layers {
        if bugs.has(Bug::StampsLayers) {
            image.extend(stamp.to_le_bytes());
        }
        for (path, content) in layer {
            match content {
                Some(content) => {
                    let place = Extent { start: image.len() as u64, length: content.len() as u64 };
                    directory.insert(path.clone(), place);
                    image.extend(content);
                }
                None => _ = directory.remove(path),
            }
        }
        image.resize(image.len().next_multiple_of(chunk), 0);
    }
    let (start, directory) = (image.len() as u64, encode(&directory));
    image.extend(&directory);
    (image, Extent { start, length: directory.len() as u64 })
}
