//! `cargo xtask services`: existing services in simulated worlds.

use std::env;
use std::process::Command;

use crate::root;

/// Test existing services in simulated worlds: axum, tonic, databases and others. Builds some 200 crates
#[derive(clap::Args)]
pub(crate) struct Services {
    /// Only tests whose names contain this
    name: Option<String>,

    /// The number of seeds of which each service must repeat its runs exactly
    #[arg(long, default_value_t = 20)]
    seeds: u64,
}

impl Services {
    pub(crate) fn run(&self) -> Result<(), String> {
        let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let mut command = Command::new(cargo);
        // A workspace of its own, so that the others need none of these crates.
        command.arg("test").args(&self.name).current_dir(root().join("scenarios/external/crates/services"));
        command.env("SERVICES_SEEDS", self.seeds.to_string());
        let status = command.status().map_err(|error| format!("cargo does not start: {error}"))?;
        if status.success() { Ok(()) } else { Err("a test of a service failed".to_owned()) }
    }
}
