//! Writes small images for tests, around a static busybox.

use std::fs;
use std::io::Write;
use std::path::Path;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{EntryType, Header};
use tempfile::TempDir;

use crate::executables::story;
use crate::shell::{Finished, command, finish};

/// The architecture of the host, as images name it.
pub(crate) const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

pub(crate) fn digits(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().fold(String::new(), |text, byte| format!("{text}{byte:02x}"))
}

pub(crate) fn header(path: &str, kind: EntryType, size: u64) -> Header {
    let mut header = Header::new_gnu();
    // Not `set_path`, which refuses what some tests need.
    header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(0o755);
    header.set_uid(if path.starts_with("srv/app") { 70 } else { 0 });
    header.set_cksum();
    header
}

/// Returns an archive. An entry is `directory/`, `symlink -> target`, `link => target`, or the path of a file.
pub(crate) fn archive(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (entry, content) in entries {
        let words = Vec::from_iter(entry.split(' '));
        let kind = match words[..] {
            [_, "->", _] => EntryType::Symlink,
            [_, "=>", _] => EntryType::Link,
            _ if entry.ends_with('/') => EntryType::Directory,
            _ => EntryType::Regular,
        };
        let mut header = header(words[0], kind, content.len() as u64);
        header.set_link_name_literal(words.get(2).unwrap_or(&"")).unwrap();
        header.set_cksum();
        builder.append(&header, *content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).unwrap()
}

/// Compresses to several frames, each followed by a skippable one.
fn zstd(bytes: &[u8]) -> Vec<u8> {
    let frames =
        |part| [compress_to_vec(part, CompressionLevel::Fastest), b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec()];
    bytes.chunks(1000).flat_map(frames).flatten().collect()
}

/// A folder with `s.toml`, `c.sh`, and an image as `oci:box:v1` and `docker-archive:box.tar`.
pub(crate) struct Project {
    folder: TempDir,
    base: Vec<u8>,
}

impl Project {
    pub(crate) fn new(toml: &str, script: &str) -> Option<Project> {
        let is_static = |bytes: &Vec<u8>| !bytes[..4096].windows(4).any(|it| it == b"/ld-");
        let Some(busybox) = fs::read("/bin/busybox").ok().filter(is_static) else {
            println!("SKIPPED: busybox-static is not installed");
            return None;
        };
        let base = archive(&[
            ("usr/bin/busybox", &busybox),
            ("bin -> usr/bin", b""),
            ("bin/sh -> busybox", b""),
            ("etc/passwd", b"root:x:0:0::/root:/bin/sh\napp:x:70:71::/srv/app:/bin/sh\n"),
            ("etc/group", b"app:x:71:\nmore:x:72:app\n"),
            ("srv/app/", b""),
            ("seed/first", b"of the image"),
        ]);
        let project = Project { folder: story(toml, script)?, base };
        project.build(ARCHITECTURE, &json!({ "Cmd": ["sh", "-c", "sleep 999"] }), &[]);
        Some(project)
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, content)).unwrap();
    }

    /// Replaces the image, and returns its id. Of the layers above busybox, the first has gzip and the second zstd.
    pub(crate) fn build(&self, architecture: &str, config: &Value, more: &[Vec<u8>]) -> String {
        let digest = |bytes: &[u8]| format!("sha256:{}", digits(bytes));
        let name = |bytes: &[u8]| format!("blobs/sha256/{}", digits(bytes));
        let blob = |bytes: &[u8]| {
            self.write(&format!("box/{}", name(bytes)), bytes);
            json!({ "digest": digest(bytes), "annotations": { "org.opencontainers.image.ref.name": "v1" } })
        };
        let layers = || [&self.base].into_iter().chain(more);
        let rootfs = json!({ "diff_ids": Vec::from_iter(layers().map(|it| digest(it))) });
        let config =
            json!({ "os": "linux", "architecture": architecture, "config": config, "rootfs": rootfs })
                .to_string()
                .into_bytes();
        let packed = Vec::from_iter(
            layers().zip([<[u8]>::to_vec, gzip, zstd]).map(|(layer, pack)| blob(&pack(layer))),
        );
        let manifest = json!({ "config": blob(&config), "layers": packed }).to_string();
        self.write("box/index.json", json!({ "manifests": [blob(manifest.as_bytes())] }).to_string());

        let files = Vec::from_iter([&config].into_iter().chain(layers()));
        let names = Vec::from_iter(files.iter().map(|it| name(it)));
        let saved =
            json!([{ "Config": names[0], "Layers": names[1..], "RepoTags": ["box:latest"] }]).to_string();
        let members = names.iter().zip(files).map(|(name, file)| (name.as_str(), file.as_slice()));
        self.write("box.tar", archive(&Vec::from_iter(members.chain([("manifest.json", saved.as_bytes())]))));
        digest(&config)
    }

    /// Runs a command line that finds no engine but those in the folder `mocks`.
    pub(crate) fn call(&self, line: &str) -> Finished {
        finish(
            command(self.path(), line)
                .env("STORMGLASS_CACHE", self.path().join("cache"))
                .env("PATH", self.path().join("mocks")),
        )
    }

    pub(crate) fn run(&self) -> Finished {
        self.call("run s.toml --seed 1 --logs")
    }
}
