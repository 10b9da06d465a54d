//! The nodes that `init --with` adds. They keep what they have acknowledged under the starter's faults.

use std::fs;
use std::path::{Path, PathBuf};

use stormglass_harness::internal::shell_word;
use stormglass_sim::process::Program;

use super::Application;

/// The file of the project that creates its tables.
const SCHEMA: &str = "schema.sql";

#[derive(Clone, Copy, clap::ValueEnum)]
pub(super) enum Dependency {
    Redis,
    #[value(alias = "postgresql")]
    Postgres,
}

impl Dependency {
    fn name(self) -> &'static str {
        match self {
            Dependency::Redis => "redis",
            Dependency::Postgres => "db",
        }
    }

    pub(super) fn url(self) -> &'static str {
        match self {
            Dependency::Redis => "redis://redis:6379",
            Dependency::Postgres => "postgres://postgres@db:5432/postgres",
        }
    }

    pub(super) fn add_to(self, application: &mut Application, folder: &Path) -> Result<(), String> {
        let name = self.name();
        if application.names.iter().any(|other| other.eq_ignore_ascii_case(name)) {
            return Err(format!("--with: the story already has a node `{name}`"));
        }
        let table = match self {
            Dependency::Redis => {
                let server =
                    Program::new("redis-server").find().map_err(|why| format!("--with redis: {why}"))?;
                include_str!("redis.toml").replace("BIN", &folder_of(&server))
            }
            Dependency::Postgres => {
                let initdb = find_initdb()
                    .ok_or("--with postgres: install PostgreSQL, or add its `initdb` to PATH")?;
                let table = include_str!("postgres.toml").replace("BIN", &folder_of(&initdb));
                if folder.join(SCHEMA).is_file() {
                    table.replace("</dev/null", &format!("<{SCHEMA}"))
                } else {
                    table
                }
            }
        };
        application.nodes += &format!("\n{table}");
        application.names.push(name.to_owned());
        Ok(())
    }
}

fn folder_of(program: &Path) -> String {
    shell_word(&program.parent().unwrap_or(program).to_string_lossy()).to_string()
}

/// Searches `PATH`, and then for the latest version in Debian's folder.
fn find_initdb() -> Option<PathBuf> {
    Program::new("initdb").find().ok().and_then(|link| fs::canonicalize(link).ok()).or_else(|| {
        let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
        versions.map(|version| version.path().join("bin/initdb")).filter(|path| path.is_file()).max()
    })
}
