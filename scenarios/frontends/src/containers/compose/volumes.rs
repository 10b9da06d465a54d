//! What a service mounts: `volumes`, `tmpfs`, `configs` and `secrets`.

use std::path::Path;

use serde::Serialize;

use super::Context;
use super::obstacles::Remedy;
use super::yaml::{Node, Result};

/// The options of a mount that change nothing in a world.
const NO_EFFECT: [&str; 15] = [
    "rw",
    "z",
    "Z",
    "cached",
    "delegated",
    "consistent",
    "private",
    "rprivate",
    "shared",
    "rshared",
    "slave",
    "rslave",
    "exec",
    "nosuid",
    "nodev",
];

const NOT_MOUNTED: Remedy = Remedy::Ignore("nothing is mounted there");

fn is_of_kernel(path: &Path) -> bool {
    ["/dev", "/proc", "/sys"].iter().any(|top| path.starts_with(top))
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::containers) enum VolumeKind {
    #[default]
    Volume,
    Bind,
    Tmpfs,
}

#[derive(Clone, Default, Serialize)]
pub(in crate::containers) struct Volume {
    #[serde(rename = "type")]
    pub(in crate::containers) kind: VolumeKind,
    /// The absolute host path of a bind mount, or the name of a volume. Empty for an anonymous
    /// volume or a tmpfs.
    pub(in crate::containers) source: String,
    pub(in crate::containers) target: String,
    pub(in crate::containers) read_only: bool,
    /// Whether it starts empty, and not with the files of the image.
    pub(in crate::containers) nocopy: bool,
}

impl Volume {
    /// Reads an item of one of the four keys.
    pub(super) fn read(key: &str, item: &Node, context: &Context<'_>) -> Result<Volume> {
        let mut volume = match (key, item.text()) {
            ("configs" | "secrets", _) => Volume::file(key, item, context)?,
            ("tmpfs", text) => {
                Volume { kind: VolumeKind::Tmpfs, ..Volume::short(&format!(":{}", text?), item)? }
            }
            (_, Ok(text)) => Volume::short(text, item)?,
            (_, Err(_)) => Volume::long(item)?,
        };
        volume.target.truncate(volume.target.trim_end_matches('/').len());
        if !volume.target.starts_with('/') {
            return Err(
                item.mistake(format!("the target `{}` must be an absolute path below /", volume.target))
            );
        }
        if volume.kind == VolumeKind::Bind {
            let path = context.path(&volume.source);
            volume.source = path.display().to_string();
            if is_of_kernel(&path) || path == Path::new("/") || volume.source.ends_with(".sock") {
                let is_optional = ["/dev/shm", "/dev/null", "/dev/urandom", "/dev/log", "/sys/fs/cgroup"]
                    .contains(&volume.source.as_str());
                let why = format!(
                    "{} is not supported: a node reaches no socket, device or kernel of the host",
                    volume.source
                );
                return Err(item.mistake(why).with(if is_optional { NOT_MOUNTED } else { Remedy::Exclude }));
            }
        } else if !volume.source.is_empty() {
            let declared = context
                .declared("volumes", &volume.source, item)?
                .only(&["name", "driver", "labels", "external"])?;
            declared.get("driver").map(|it| it.one_of(&["local"])).transpose()?;
        }
        let is_shared_memory = volume.kind == VolumeKind::Tmpfs && volume.target == "/dev/shm";
        if is_of_kernel(Path::new(&volume.target)) && !is_shared_memory {
            return Err(item
                .mistake(format!("a mount at {} is not supported", volume.target))
                .with(NOT_MOUNTED));
        }
        Ok(volume)
    }

    fn short(text: &str, item: &Node) -> Result<Volume> {
        let (source, rest) = text.split_once(':').unwrap_or(("", text));
        let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
        let kind = if source.starts_with(['.', '/', '~']) { VolumeKind::Bind } else { VolumeKind::Volume };
        let mut volume =
            Volume { kind, source: source.to_owned(), target: target.to_owned(), ..Volume::default() };
        for option in options.split_terminator(',') {
            match option.split('=').next().unwrap_or_default() {
                "ro" => volume.read_only = true,
                "nocopy" => volume.nocopy = true,
                "size" | "mode" | "uid" | "gid" | "noexec" if source.is_empty() => {}
                _ if NO_EFFECT.contains(&option) => {}
                _ => {
                    return Err(item
                        .mistake(format!("the option `{option}` is not supported"))
                        .with(NOT_MOUNTED));
                }
            }
        }
        Ok(volume)
    }

    fn long(item: &Node) -> Result<Volume> {
        item.only(&["type", "source", "target", "read_only", "consistency", "bind", "volume", "tmpfs"])?;
        item.get("bind").map(|it| it.only(&["propagation", "selinux", "create_host_path"])).transpose()?;
        item.get("tmpfs").map(|it| it.only(&["size", "mode"])).transpose()?;
        let options = item.get("volume").map(|it| it.only(&["nocopy"])).transpose()?;
        Ok(Volume {
            kind: match item
                .required("type")?
                .one_of(&["volume", "bind", "tmpfs"])
                .map_err(|it| item.mistake(it.text).with(NOT_MOUNTED))?
            {
                "bind" => item.required("source").map(|_| VolumeKind::Bind)?,
                "tmpfs" => VolumeKind::Tmpfs,
                _ => VolumeKind::Volume,
            },
            source: item.get("source").map_or(Ok(""), Node::text)?.to_owned(),
            target: item.required("target")?.text()?.to_owned(),
            read_only: item.get("read_only").map_or(Ok(false), Node::flag)?,
            nocopy: options.and_then(|it| it.get("nocopy")).map_or(Ok(false), Node::flag)?,
        })
    }

    fn file(section: &str, item: &Node, context: &Context<'_>) -> Result<Volume> {
        let name = item.text().or_else(|_| item.only(&["source", "target"])?.required("source")?.text())?;
        let Some(source) = context.declared(section, name, item)?.get("file") else {
            let remedy =
                Remedy::Ignore("supply the file with `files` in a [[node]] that has the service's name");
            return Err(item.mistake(format!("`{name}` is not supported without a `file`")).with(remedy));
        };
        context.declared(section, name, item)?.only(&["file", "name", "labels"])?;
        let source = source.text()?;
        let folder = Path::new(if section == "secrets" { "/run/secrets" } else { "/" });
        let target = folder.join(item.get("target").map_or(Ok(name), Node::text)?).display().to_string();
        Ok(Volume {
            kind: VolumeKind::Bind,
            source: source.to_owned(),
            target,
            read_only: true,
            nocopy: false,
        })
    }
}
