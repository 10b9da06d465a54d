//! Builds the command and the portable tests for one platform, and runs them there.

use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::toolchain::{ARM64, Toolchain};
use super::{Platform, folder, run};
use crate::ci::Step;
use crate::root;

/// MinGW links this target on Linux. Releases are built for `x86_64-pc-windows-msvc`.
const MINGW: &str = "x86_64-pc-windows-gnu";

/// The command with the systems of `cargo demo`.
const COMMAND: &str = "--package stormglass --no-default-features --features mapreduce,raft,shardkv";
/// What the tests of the simulated kernel add to it. Their profile optimises the simulator, which emulation needs.
const WITH_KERNEL: &str = "--features containers --package stormglass-sim --package stormglass-frontends --profile test \
    --config profile.dev.debug=0 --config build.rustc-wrapper=\"xtask/rustc\"";

/// The means to build for a platform, and to run the result.
pub(super) struct Build {
    toolchain: Toolchain,
    /// The folder of cargo's output.
    folder: PathBuf,
    /// The target, if it is not the host's.
    target: Option<&'static str>,
    /// The emulator that takes a program and its arguments.
    runner: Option<PathBuf>,
    variables: Vec<(&'static str, String)>,
    /// Whether linked processes and executables are tested too. On x86-64, `cargo xtask ci` does that.
    pub(super) has_kernel_tests: bool,
}

impl Build {
    /// Installs what the platform needs.
    pub(super) fn prepare(platform: Platform) -> Result<Build, String> {
        let host = Build {
            toolchain: Toolchain::Current,
            folder: root().join(crate::bench::target_directory()),
            target: None,
            runner: None,
            variables: Vec::new(),
            has_kernel_tests: false,
        };
        match platform {
            Platform::Host => Ok(Build {
                has_kernel_tests: cfg!(all(target_os = "linux", target_arch = "aarch64")),
                ..host
            }),
            Platform::NoKernel => Ok(Build {
                folder: folder().join("no-kernel"),
                variables: vec![("STORMGLASS_FORCE_FALLBACK", "1".to_owned())],
                ..host
            }),
            Platform::Arm64 => Build::arm64(),
            Platform::Windows => Build::windows(),
        }
    }

    fn arm64() -> Result<Build, String> {
        install("cpio", &["cpio"])?;
        install("xz", &["xz-utils"])?;
        install("aarch64-linux-gnu-gcc", &["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"])?;
        let (runner, machine) = (root().join("xtask/arm64/run"), folder().join("arm64-machine"));
        run(Command::new(runner.with_file_name("install")).arg(&machine))?;
        let variables = vec![
            ("ARM64_MACHINE", machine.display().to_string()),
            ("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", "aarch64-linux-gnu-gcc".to_owned()),
            ("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER", runner.display().to_string()),
        ];
        let (toolchain, folder) = (Toolchain::conda()?, folder().join("emulated"));
        Ok(Build {
            toolchain,
            folder,
            target: Some(ARM64),
            runner: Some(runner),
            variables,
            has_kernel_tests: true,
        })
    }

    fn windows() -> Result<Build, String> {
        install("wine", &["wine", "wine64"])?;
        install("x86_64-w64-mingw32-gcc", &["gcc-mingw-w64-x86-64-win32"])?;
        let toolchain = Toolchain::conda()?;
        let Toolchain::Conda(prefix) = &toolchain else { unreachable!("it is from conda-forge") };
        let libraries = add_windows_runtime(prefix)?;
        let variables = vec![
            // conda-forge has no standard library for this target, so cargo builds it.
            ("RUSTC_BOOTSTRAP", "1".to_owned()),
            ("CARGO_UNSTABLE_BUILD_STD", "std".to_owned()),
            // The main thread gets the stack that Microsoft's linker gives it, which is half of MinGW's.
            ("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUSTFLAGS", "-Clink-arg=-Wl,--stack,1048576".to_owned()),
            ("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", "wine".to_owned()),
            ("WINEPREFIX", folder().join("wine").display().to_string()),
            ("WINEPATH", format!("Z:{}", libraries.display())),
            ("WINEDEBUG", "-all".to_owned()),
            // Wine would offer to download .NET and a browser, and add entries to the user's menu.
            ("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe=".to_owned()),
        ];
        let folder = folder().join("emulated");
        Ok(Build {
            toolchain,
            folder,
            target: Some(MINGW),
            runner: Some("wine".into()),
            variables,
            has_kernel_tests: false,
        })
    }

    /// Builds the command, and runs the tests in `scenarios/harness/tests/portable`. Selecting both at once
    /// builds their dependencies once.
    pub(super) fn build_and_test(&self) -> Result<(), String> {
        self.cargo("build", "--test portable --bin stormglass").run()?;
        self.cargo("test", "--test portable").run()
    }

    /// Returns a call of the command that [`Build::build_and_test`] has built.
    pub(super) fn command(&self) -> Command {
        let suffix = if self.target == Some(MINGW) { ".exe" } else { EXE_SUFFIX };
        let profile = self.folder.join(self.target.unwrap_or_default()).join(if self.has_kernel_tests {
            "debug"
        } else {
            "demo"
        });
        let program = profile.join(format!("stormglass{suffix}"));
        let mut command = Command::new(self.runner.as_ref().unwrap_or(&program));
        command.args(self.runner.is_some().then_some(&program)).envs(self.variables.clone());
        command
    }

    pub(super) fn cargo(&self, subcommand: &str, selection: &str) -> Step {
        let more = if self.has_kernel_tests { WITH_KERNEL } else { "--profile demo" };
        let target = self.target.map(|target| format!(" --target {target}")).unwrap_or_default();
        let step = self
            .toolchain
            .cargo(format!("{subcommand} {COMMAND} --package stormglass-harness {more}{target} {selection}"));
        let step = step.with("CARGO_TARGET_DIR", self.folder.display().to_string());
        self.variables.iter().fold(step, |step, (name, value)| step.with(name, value))
    }
}

/// Installs Debian packages, unless their program is there.
fn install(program: &str, packages: &[&str]) -> Result<(), String> {
    if Command::new(program).arg("--version").output().is_ok() {
        return Ok(());
    }
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n");
    let apt = |arguments: &[&str]| {
        let mut command = Command::new(if is_root { "env" } else { "sudo" });
        run(command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]).args(arguments))
    };
    apt(&["update"])?;
    apt(&[&["install", "--yes", "--no-install-recommends"], packages].concat())
}

/// Adds to a toolchain what programs for [`MINGW`] need apart from the standard library. Returns its folder.
fn add_windows_runtime(prefix: &Path) -> Result<PathBuf, String> {
    let rustlib = prefix.join("lib/rustlib");
    let libraries = rustlib.join(MINGW).join("lib");
    let random = libraries.join("bcryptprimitives.dll");
    if random.exists() {
        return Ok(libraries);
    }
    fs::create_dir_all(&libraries).map_err(|error| format!("{}: {error}", libraries.display()))?;
    for name in ["rsbegin", "rsend"] {
        let mut rustc = Command::new(prefix.join("bin/rustc"));
        rustc
            .env("RUSTC_BOOTSTRAP", "1")
            .args(["--target", MINGW, "--emit=obj", "--out-dir"])
            .arg(&libraries);
        run(rustc.arg(rustlib.join(format!("src/rust/library/rtstartup/{name}.rs"))))?;
    }
    let mut gcc = Command::new("x86_64-w64-mingw32-gcc");
    gcc.arg("-shared").arg(root().join("xtask/src/platforms/process_prng.c")).args(["-lbcrypt", "-o"]);
    run(gcc.arg(random)).map(|()| libraries)
}
