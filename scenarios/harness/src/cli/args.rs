//! Parsers of arguments that several commands take.

use std::collections::BTreeMap;

use stormglass_sim::Seed;

use crate::campaign::seed_of;

/// Parses a seed: `417` or `0x1a1`.
pub fn seed(text: &str) -> Result<u64, String> {
    text.parse::<Seed>().map(|seed| seed.0).map_err(|error| error.to_string())
}

/// Parses a campaign's first seed. Text that is not a number, such as `night-417`, is hashed to a seed.
pub fn first_seed(text: &str) -> Result<u64, String> {
    if text.trim().is_empty() {
        return Err("it is empty, perhaps because an environment variable is not set".to_owned());
    }
    Ok(seed(text).unwrap_or_else(|_| seed_of(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_seed_is_a_number_or_a_text() {
        assert_eq!((first_seed("417"), first_seed("0x1a1")), (Ok(417), Ok(417)));
        assert_eq!(first_seed("run-417"), Ok(1_440_363_442_909_572), "it must never change");
        assert!(first_seed(" ").unwrap_err().contains("empty"));
    }
}

/// The option that pins settings.
#[derive(clap::Args, Clone, Default)]
pub(crate) struct PinnedSettings {
    /// Give one of the story's settings this value, whatever the seed. May be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pin, hide_short_help = true)]
    setting: Vec<[String; 2]>,
}

fn pin(text: &str) -> Result<[String; 2], &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as codec=zstd")?;
    Ok([name.into(), value.into()])
}

impl PinnedSettings {
    pub(crate) fn values(&self) -> BTreeMap<String, String> {
        self.setting.iter().cloned().map(Into::into).collect()
    }
}
