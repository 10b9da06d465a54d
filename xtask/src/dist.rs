//! `cargo xtask dist`: the command for users without Rust, as an archive and as a wheel.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};
use zip::write::{SimpleFileOptions, ZipWriter};

use crate::bench::target_directory;
use crate::{program, root};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The name of the wheel. On PyPI, `stormglass` is another project.
const WHEEL: &str = "stormglass_cli";

/// Make an archive and a wheel of the command, with all built-in systems. Publishes nothing
#[derive(clap::Args)]
pub(crate) struct Dist {
    /// The `stormglass` binary to package, built for the host [default: build it in release mode]
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// The folder for both files [default: dist in the target folder]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
}

/// The platform of a package, with the names of `std::env::consts`.
#[derive(Clone, Copy)]
struct Platform {
    os: &'static str,
    arch: &'static str,
}

impl Platform {
    const HOST: Platform = Platform { os: std::env::consts::OS, arch: std::env::consts::ARCH };

    /// Returns the tag by which pip decides whether it can install a wheel with this program.
    fn wheel_tag(self, program: &[u8]) -> io::Result<String> {
        match (self.os, self.arch) {
            ("linux", arch) => newest_glibc(program)
                .map(|glibc| format!("manylinux_2_{glibc}_{arch}"))
                .ok_or_else(|| io::Error::other("the program is not linked with glibc")),
            // The first version for Apple silicon, which is also Rust's default.
            ("macos", "aarch64") => Ok("macosx_11_0_arm64".to_owned()),
            ("windows", "x86_64") => Ok("win_amd64".to_owned()),
            (os, arch) => Err(io::Error::other(format!("there are no packages for {os} on {arch}"))),
        }
    }
}

/// A file of a package.
#[derive(Clone)]
struct Member {
    path: String,
    content: Vec<u8>,
    mode: u32,
}

impl Member {
    fn new(path: String, content: impl Into<Vec<u8>>) -> Member {
        Member { path, content: content.into(), mode: 0o644 }
    }

    fn below(&self, folder: &str) -> Member {
        Member { path: format!("{folder}/{}", self.path), ..self.clone() }
    }
}

impl Dist {
    pub(crate) fn run(&self) -> Result<(), String> {
        let program = self.program.clone().map_or_else(program::build, Ok)?;
        let program = fs::read(&program).map_err(|error| format!("{}: {error}", program.display()))?;
        let output = self.output.clone().unwrap_or_else(|| target_directory().join("dist"));
        let files = pack(program, Platform::HOST, &output)
            .map_err(|error| format!("{}: {error}", output.display()))?;
        files.iter().for_each(|file| println!("{}", file.display()));
        Ok(())
    }
}

/// Writes the archive and the wheel, and returns their paths.
fn pack(program: Vec<u8>, platform: Platform, output: &Path) -> io::Result<[PathBuf; 2]> {
    let tag = platform.wheel_tag(&program)?;
    let name = if platform.os == "windows" { "stormglass.exe" } else { "stormglass" };
    let command = Member { mode: 0o755, ..Member::new(name.into(), program) };
    let mut documents = Vec::new();
    for name in ["LICENSE-APACHE", "LICENSE-MIT", "README.md"] {
        collect(&root().join(name), name, &mut documents)?;
    }
    collect(&root().join("docs"), "docs", &mut documents)?;
    // Package only the files that Git tracks, because untracked ones may be private. Without Git
    // data, this is a source archive, which has no untracked files, so keep everything.
    let listed = Command::new("git").args(["ls-files", "-z"]).current_dir(root()).output();
    if let Some(tracked) = listed.ok().map(|listed| listed.stdout).filter(|names| !names.is_empty()) {
        documents
            .retain(|member| tracked.split(|byte| *byte == 0).any(|name| name == member.path.as_bytes()));
    }
    documents.sort_by(|a, b| a.path.cmp(&b.path));
    fs::create_dir_all(output)?;
    Ok([archive(&command, &documents, platform, output)?, wheel(&command, &documents, &tag, output)?])
}

/// Adds a file, or all in a folder except what running the examples leaves there.
fn collect(source: &Path, path: &str, members: &mut Vec<Member>) -> io::Result<()> {
    if source.is_file() {
        let content = fs::read(source)?;
        let mode = if content.starts_with(b"#!") { 0o755 } else { 0o644 };
        members.push(Member { path: path.to_owned(), content, mode });
    } else if !source.ends_with("findings") && !source.ends_with("__pycache__") {
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            collect(&entry.path(), &format!("{path}/{}", entry.file_name().display()), members)?;
        }
    }
    Ok(())
}

/// Returns the greatest `N` of the symbol versions `GLIBC_2.N` that a program names.
fn newest_glibc(program: &[u8]) -> Option<u32> {
    const PREFIX: &[u8] = b"\0GLIBC_2.";
    let minor = |at: usize| {
        let digits = program[at + PREFIX.len()..].split(|byte| !byte.is_ascii_digit()).next()?;
        str::from_utf8(digits).ok()?.parse().ok()
    };
    memchr::memmem::find_iter(program, PREFIX).filter_map(minor).max()
}

fn archive(command: &Member, documents: &[Member], platform: Platform, output: &Path) -> io::Result<PathBuf> {
    let name = format!("stormglass-{VERSION}-{}-{}", platform.arch, platform.os);
    let members = Vec::from_iter(documents.iter().chain([command]).map(|member| member.below(&name)));
    if platform.os == "windows" {
        write_zip(members, output.join(format!("{name}.zip")))
    } else {
        write_tar(members, output.join(format!("{name}.tar.gz")))
    }
}

fn write_tar(members: Vec<Member>, path: PathBuf) -> io::Result<PathBuf> {
    // The files get the time at which the archive is made.
    let file = File::create(&path)?;
    let time = file.metadata()?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut tar = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for member in members {
        let mut header = tar::Header::new_gnu();
        header.set_size(member.content.len() as u64);
        header.set_mode(member.mode);
        header.set_mtime(time.as_secs());
        header.set_uid(0);
        header.set_gid(0);
        tar.append_data(&mut header, member.path, &member.content[..])?;
    }
    tar.into_inner()?.finish().map(|_| path)
}

fn write_zip(members: Vec<Member>, path: PathBuf) -> io::Result<PathBuf> {
    let mut zip = ZipWriter::new(File::create(&path)?);
    for member in members {
        zip.start_file(member.path, SimpleFileOptions::default().unix_permissions(member.mode))?;
        zip.write_all(&member.content)?;
    }
    zip.finish()?;
    Ok(path)
}

/// Writes a wheel without Python code (PEP 427). Installers put `scripts` into `bin/`, and `data` into the prefix.
fn wheel(command: &Member, documents: &[Member], platform: &str, output: &Path) -> io::Result<PathBuf> {
    let name = format!("{WHEEL}-{VERSION}");
    let tag = format!("py3-none-{platform}");
    let metadata = format!(
        "Metadata-Version: 2.1\nName: {WHEEL}\nVersion: {VERSION}\nLicense: {}\n\
         Summary: Deterministic simulation testing of unmodified servers\n",
        env!("CARGO_PKG_LICENSE")
    );
    let about = format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: false\nTag: {tag}\n");
    let mut members = vec![command.below(&format!("{name}.data/scripts"))];
    members
        .extend(documents.iter().map(|member| member.below(&format!("{name}.data/data/share/stormglass"))));
    members.push(Member::new(format!("{name}.dist-info/METADATA"), metadata));
    members.push(Member::new(format!("{name}.dist-info/WHEEL"), about));
    let record = format!("{name}.dist-info/RECORD");
    let lines: String = members.iter().map(record_line).chain([format!("{record},,\n")]).collect();
    members.push(Member::new(record, lines));

    write_zip(members, output.join(format!("{name}-{tag}.whl")))
}

fn record_line(Member { path, content, .. }: &Member) -> String {
    format!("{path},sha256={},{}\n", BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(content)), content.len())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn packages_are_named_after_their_platform() {
        let folder = tempfile::tempdir().unwrap();
        let packages = |os, arch| pack(Vec::new(), Platform { os, arch }, folder.path());
        let ends = |path: &PathBuf, end| assert!(path.to_string_lossy().ends_with(end), "{path:?}");

        let [archive, wheel] = packages("macos", "aarch64").unwrap();
        ends(&archive, "-aarch64-macos.tar.gz");
        ends(&wheel, "-py3-none-macosx_11_0_arm64.whl");
        let [archive, wheel] = packages("windows", "x86_64").unwrap();
        ends(&archive, "-x86_64-windows.zip");
        ends(&wheel, "-py3-none-win_amd64.whl");
        for package in [archive, wheel] {
            let zip = zip::ZipArchive::new(File::open(package).unwrap()).unwrap();
            assert!(zip.file_names().any(|name| name.ends_with("/stormglass.exe")));
        }
        packages("freebsd", "x86_64").unwrap_err();
    }

    #[test]
    fn both_packages_have_the_command_and_the_examples() {
        let folder = tempfile::tempdir().unwrap();
        let program = "\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0";
        let [archive, wheel] = pack(program.into(), Platform::HOST, folder.path()).unwrap();

        let listed =
            String::from_utf8(Command::new("tar").arg("tvzf").arg(archive).output().unwrap().stdout).unwrap();
        assert!(listed.lines().any(|line| line.starts_with("-rwxr-xr-x") && line.ends_with("/stormglass")));
        assert!(
            listed.lines().any(|line| line.starts_with("-rwxr-xr-x") && line.ends_with("/make-image.sh"))
        );
        assert!(listed.contains("/docs/examples/servers/redis.toml"), "{listed}");

        assert!(wheel.to_string_lossy().contains("-manylinux_2_34_"), "{wheel:?}");
        let mut zip = zip::ZipArchive::new(File::open(wheel).unwrap()).unwrap();
        assert_eq!(zip.by_index(0).unwrap().unix_mode(), Some(0o100_755));
        let record = io::read_to_string(zip.by_index(zip.len() - 1).unwrap()).unwrap();
        assert!(record.lines().filter_map(|line| line.split(',').next()).eq(zip.file_names()));
        let empty = record_line(&Member::new("a".into(), ""));
        assert_eq!(empty, "a,sha256=47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU,0\n");
    }
}
