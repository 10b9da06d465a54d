//! A Rust toolchain that has the standard libraries of other targets.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use super::{folder, run};
use crate::ci::Step;

/// The newest version for which conda-forge has all of [`TARGETS`].
const CONDA_VERSION: &str = "1.94.0";

pub(super) const ARM64: &str = "aarch64-unknown-linux-gnu";
pub(super) const MACOS: &str = "aarch64-apple-darwin";
pub(super) const WINDOWS: &str = "x86_64-pc-windows-msvc";

/// The supported targets other than x86-64 Linux.
const TARGETS: [&str; 3] = [ARM64, MACOS, WINDOWS];

pub(super) enum Toolchain {
    /// The one that runs this program.
    Current,
    /// The one from conda-forge in this folder.
    Conda(PathBuf),
}

impl Toolchain {
    /// Returns a toolchain that can compile for every one of [`TARGETS`]. Installs missing ones with micromamba or rustup.
    pub(super) fn for_all_targets() -> Result<Toolchain, String> {
        if TARGETS.iter().all(|target| is_installed(target)) {
            Ok(Toolchain::Current)
        } else if Command::new("micromamba").arg("--version").output().is_ok() {
            Toolchain::conda()
        } else {
            run(Command::new("rustup").args(["target", "add"]).args(TARGETS)).map(|()| Toolchain::Current)
        }
    }

    /// Returns the toolchain from conda-forge, which also has the source of the standard library. It needs no
    /// rustup, and changes nothing outside of the target folder.
    pub(super) fn conda() -> Result<Toolchain, String> {
        let prefix = folder().join(format!("rust-{CONDA_VERSION}"));
        let complete = prefix.join("complete");
        if !complete.exists() {
            // An interrupted installation may have left a part.
            _ = std::fs::remove_dir_all(&prefix);
            let host = format!("{}-unknown-linux-gnu", env::consts::ARCH);
            let libraries = TARGETS.into_iter().chain([&*host]).map(|target| format!("rust-std-{target}"));
            let packages = libraries.chain(["rust".to_owned(), "rust-src".to_owned()]);
            let mut create = Command::new("micromamba");
            create.args(["create", "--quiet", "--yes", "--no-deps", "--channel", "conda-forge", "--prefix"]);
            create.arg(&prefix).args(packages.map(|name| format!("{name}={CONDA_VERSION}")));
            // A download may fail once.
            run(&mut create).or_else(|_| run(&mut create))?;
            crate::program::write(&complete, "")?;
        }
        Ok(Toolchain::Conda(prefix))
    }

    /// Returns a call of this toolchain's cargo.
    pub(super) fn cargo(&self, arguments: String) -> Step {
        let step = Step::new(arguments);
        let Toolchain::Conda(prefix) = self else { return step };
        let bin = prefix.join("bin").display().to_string();
        let path = format!("{bin}:{}", env::var("PATH").unwrap_or_default());
        step.with("CARGO", format!("{bin}/cargo")).with("RUSTC", format!("{bin}/rustc")).with("PATH", path)
    }
}

fn is_installed(target: &str) -> bool {
    let printed = Command::new("rustc").args(["--print", "target-libdir", "--target", target]).output();
    printed.is_ok_and(|printed| PathBuf::from(String::from_utf8_lossy(&printed.stdout).trim()).is_dir())
}
