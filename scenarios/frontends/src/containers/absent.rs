//! Stands in for `containers` in a build without that feature.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::{Base, Selection, Services, Survey};

const MISSING: &str =
    "this build reads no images and no Compose files: build stormglass with `--features containers`";

pub(crate) struct Images;

impl Images {
    pub(crate) fn new(_: &Path, _: BTreeMap<String, String>) -> Images {
        Images
    }

    pub(crate) fn base(&mut self, _: &str, _: Option<String>) -> Result<Base, String> {
        Err(MISSING.to_owned())
    }

    pub(crate) fn services(&mut self, _: &Path, _: &Selection) -> Result<Services, String> {
        Err(MISSING.to_owned())
    }
}

pub(crate) fn survey(_: &Path) -> Result<Survey, String> {
    Err(MISSING.to_owned())
}

pub(crate) fn describe(_: &Path, _: &Selection) -> Result<serde_json::Value, String> {
    Err(MISSING.to_owned())
}
