//! Takes an image by its name from Docker, Podman or skopeo.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use stormglass_harness::internal::printable;

use super::bytes::sha256;
use super::cache;

/// Whether an image may be pulled from a registry, or must have been built locally.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::containers) enum Origin {
    Anywhere,
    /// The user builds the image. It is never pulled, because the same name in a registry may belong to a
    /// stranger.
    LocalBuild,
}

/// Returns the path of an archive with the image.
pub(super) fn archive(name: &str, origin: Origin) -> io::Result<PathBuf> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(is_allowed) {
        return Err(io::Error::other("expected a name, \"oci:FOLDER:TAG\" or \"docker-archive:FILE\""));
    }
    let exact = &exact_name(name);
    let mut reasons = Vec::new();
    for program in ["docker", "podman"].into_iter().chain((origin == Origin::Anywhere).then_some("skopeo")) {
        match if program == "skopeo" { download(exact) } else { save(program, exact) } {
            Ok(path) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                reasons.push(format!("{program} is not installed"))
            }
            Err(error) => reasons.push(format!("{program}: {error}")),
        }
    }
    let advice = match origin {
        Origin::Anywhere => format!("Build it, or get it with `docker pull {name}`"),
        Origin::LocalBuild => "Build it with `docker compose build`".to_owned(),
    };
    Err(io::Error::other(format!(
        "it was not found ({}). {advice}; or run `docker save -o image.tar {name}` \
         elsewhere, and add to a story file: images = {{ \"{name}\" = \"docker-archive:image.tar\" }}",
        reasons.join("; ")
    )))
}

/// Returns a name with either a tag or a digest: with neither, Docker saves all tags, and skopeo refuses both.
fn exact_name(name: &str) -> String {
    let (tagged, digest) = name.split_at(name.find('@').unwrap_or(name.len()));
    let (repository, tag) =
        tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((tagged, "latest"));
    if digest.is_empty() { format!("{repository}:{tag}") } else { format!("{repository}{digest}") }
}

/// The id changes when the image is built or pulled again.
fn save(engine: &str, name: &str) -> io::Result<PathBuf> {
    let id = output(Command::new(engine).args(["image", "inspect", "--format", "{{.Id}}", name]))?;
    cache::provide("archives", &sha256(&[name.as_bytes(), &id].concat()), |path| {
        output(Command::new(engine).args(["save", "-o"]).arg(path).arg(name)).map(drop)
    })
}

fn download(name: &str) -> io::Result<PathBuf> {
    cache::provide("archives", &sha256(name.as_bytes()), |path| {
        let ends = [format!("docker://{name}"), format!("docker-archive:{}", path.display())];
        output(Command::new("skopeo").arg("copy").args(ends)).map(drop)
    })
}

fn output(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(errors.trim().lines().last().map_or_else(|| output.status.to_string(), printable)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_means_one_image() {
        let names = ["a", "host:1/a", "a:2", "a:2@sha256:3"].map(super::exact_name);
        assert_eq!(names, ["a:latest", "host:1/a:latest", "a:2", "a@sha256:3"]);
    }
}
