//! Installs one version of a server, for a story file of `scenarios/external/servers/`.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::build::run;
use super::measure::Subject;
use super::{Case, folder};
use crate::program;

/// What a subject needs besides the command `stormglass`.
pub(super) struct Server {
    pub(super) story: PathBuf,
    /// The value of `PATH` in which the story finds this version.
    pub(super) path: OsString,
    /// The arguments of the `stress.sh` next to the story; `None` if the story needs faults.
    stress: Option<Vec<String>>,
}

impl Server {
    /// Returns the command of the stress loop, which runs the real server without the simulator. `None` if the story needs faults.
    pub(super) fn stress(&self) -> Option<Command> {
        let mut command = isolated(&self.story.with_file_name("stress.sh"));
        command.args(self.stress.as_ref()?).env("PATH", &self.path);
        Some(command)
    }
}

/// Returns a command that runs a script with only loopback, and not as root. Its processes end with it.
fn isolated(script: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--map-user=1000",
        "--map-group=1000",
        "--keep-caps",
        "--net",
        "--ipc",
        "--pid",
        "--kill-child",
    ]);
    command.args(["sh", "-c", r#"PATH=$PATH:/usr/sbin ip link set lo up && exec sh "$@""#, "sh"]).arg(script);
    command
}

pub(super) fn subject(case: &Case, version: &str, stormglass: &Path) -> Result<Subject, String> {
    let target = folder().join("target");
    let installation = match case.debian.get(version) {
        Some(package) => from_debian(package, version)?,
        None => from_conda(&case.package, version)?,
    };
    let story = crate::root().join("scenarios/external/servers").join(&case.workload);
    let prepare = story.with_file_name("prepare.sh");
    if prepare.exists() {
        run(isolated(&prepare).arg(&installation))?;
    }
    let path = search_path(&installation);
    Ok(Subject {
        program: stormglass.to_owned(),
        scratch: target.join(format!("runs/{}-{version}", case.name)),
        server: Some(Server { story, path, stress: case.stress.clone() }),
    })
}

/// Returns a value of `PATH` that has this installation first, and then Debian's servers and Python.
pub(super) fn search_path(installation: &Path) -> OsString {
    let mut path = installation.join("bin").into_os_string();
    path.push(":/usr/bin:/usr/sbin");
    path
}

/// Checks that this version of a package is installed. Returns the folder that has its `bin`.
pub(super) fn from_debian(package: &str, version: &str) -> Result<PathBuf, String> {
    let format = "${db:Status-Status} ${source:Upstream-Version}";
    let query = Command::new("dpkg-query").args(["--show", "--showformat", format, package]).output();
    let is_installed = query.is_ok_and(|said| said.stdout == format!("installed {version}").as_bytes());
    is_installed.then(|| "/usr".into()).ok_or(format!("install {package} {version} of Debian 12"))
}

/// Downloads a version from conda-forge unless it is there. Returns the folder that has its `bin`.
pub(super) fn from_conda(package: &str, version: &str) -> Result<PathBuf, String> {
    let place = folder().join(format!("target/servers/{package}-{version}"));
    let mark = place.join("installed");
    if !mark.exists() {
        _ = fs::remove_dir_all(&place);
        let mut create = Command::new("micromamba");
        create.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
        run(create.arg("--prefix").arg(&place).arg(format!("{package}=={version}")))?;
        program::write(&mark, "")?;
    }
    Ok(place)
}
