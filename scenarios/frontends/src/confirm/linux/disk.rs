//! The root directory of a node: a tmpfs, with overlays of the parts of the host that it may read.
//!
//! With a read-only bind mount, a program could still reach the host's Unix sockets and FIFOs in a directory.
//! An overlay prevents that because it has its own inodes, and its device files cannot be opened.
//!
//! Once a program has run on a disk, the supervisor uses only files that it has opened before,
//! because the program may have replaced any path by a symbolic link.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_bind, unmount};
use stormglass_sim::process::{Launch, REPORTS};

use super::Attempt;

const SYSTEM: [&str; 7] = ["/usr", "/etc", "/lib", "/lib64", "/bin", "/sbin", "/nix/store"];
/// The host directories that are never exposed to a node, even if the story lists them as readable.
const KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];
const DIRECTORIES: [&str; 6] = ["/home", "/var/cache", "/var/lib", "/var/log", "/proc", "/dev/pts"];
const SHARED_DIRECTORIES: [&str; 4] = ["/tmp", "/var/tmp", "/run/lock", "/dev/shm"];
const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];
const LINKS: [[&str; 2]; 7] = [
    ["/dev/fd", "/proc/self/fd"],
    ["/dev/stdin", "/proc/self/fd/0"],
    ["/dev/stdout", "/proc/self/fd/1"],
    ["/dev/stderr", "/proc/self/fd/2"],
    ["/dev/ptmx", "pts/ptmx"],
    ["/var/run", "../run"],
    ["/var/lock", "../run/lock"],
];

const MAX_LINKS: usize = 40;
/// The size limit for copying a host file. Larger files are mounted read-only instead.
const MAX_COPY: u64 = 1 << 20;

pub(super) struct Disk {
    layout: Layout,
    hosts: File,
    reports: File,
}

impl Disk {
    /// Mounts a tmpfs at `folder`, and builds the root file system of the node `name` in it.
    /// `launch` describes the node's main program and the files that it needs.
    pub(super) fn new(
        folder: PathBuf,
        name: &str,
        launch: &Launch,
        libraries: &[PathBuf],
    ) -> io::Result<Disk> {
        fs::create_dir_all(&folder)?;
        let options = CString::new(format!("size={}", launch.memory))?;
        mount("tmpfs", &folder, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, &*options)?;
        let layout = Layout { folder, mounts: fs::read("/proc/self/mounts")? };
        layout.create_standard_files(name, launch)?;
        let hosts = layout.write("/etc/hosts", b"")?;
        let reports = layout.write(REPORTS, b"")?;

        let mut visible = BTreeSet::new();
        for (path, content) in &launch.files {
            let parent = resolve(path.parent().unwrap_or(path), &mut visible);
            layout.write(parent.join(path.file_name().unwrap_or_default()), content)?;
        }
        for mode in &launch.modes {
            let parent = resolve(mode.path.parent().unwrap_or(&mode.path), &mut visible);
            let path = layout.path(parent.join(mode.path.file_name().unwrap_or_default()));
            if mode.is_folder {
                fs::create_dir_all(&path)?;
            }
            fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode.bits))?;
        }
        let mut wanted = [&SYSTEM.map(PathBuf::from)[..], &launch.readable, libraries].concat();
        for program in launch.programs.iter().filter(|it| !launch.files.contains_key(*it)) {
            wanted.extend([installation(program), installation(&resolve(program, &mut visible))]);
        }
        let resolved = Vec::from_iter(wanted.iter().map(|path| resolve(path, &mut visible)));
        visible.extend(resolved);
        visible.retain(|path| path.parent().is_some() && !KERNEL.iter().any(|top| path.starts_with(top)));
        for path in visible.iter().filter(|path| !path.ancestors().skip(1).any(|it| visible.contains(it))) {
            layout.show(path).attempt(format_args!("show {}", path.display()))?;
        }
        for [link, target] in LINKS {
            // An error is ignored, because a file of the story or of the host may already be at this path.
            _ = symlink(target, layout.path(link));
        }
        Ok(Disk { layout, hosts, reports })
    }

    pub(super) fn root(&self) -> PathBuf {
        self.layout.path("/")
    }

    /// Overwrites `/etc/hosts` without truncating it, so `text` must extend the previous content.
    pub(super) fn set_hosts(&self, text: &str) -> io::Result<()> {
        self.hosts.write_all_at(text.as_bytes(), 0)
    }

    /// Returns the bytes that programs have appended to the assertions file since the last call.
    pub(super) fn take_reports(&mut self) -> io::Result<Vec<u8>> {
        // An Antithesis SDK may truncate the file when it starts, so read from the beginning if the
        // file has shrunk. Other writers then leave holes, whose zero bytes are dropped below.
        if self.reports.metadata()?.len() < self.reports.stream_position()? {
            self.reports.rewind()?;
        }
        let mut bytes = Vec::new();
        (&self.reports).take(16 << 20).read_to_end(&mut bytes)?;
        bytes.retain(|byte| *byte != 0);
        Ok(bytes)
    }

    pub(super) fn clear_reports(&mut self) -> io::Result<()> {
        self.reports.set_len(0)?;
        self.reports.rewind()
    }

    pub(super) fn remove(self) -> io::Result<()> {
        Ok(unmount(&self.layout.folder, UnmountFlags::DETACH)?)
    }
}

/// The folder that holds a node's disk. Its `root` subfolder is the node's root directory, and
/// `work` holds the work directories that overlayfs requires.
struct Layout {
    folder: PathBuf,
    /// The content of `/proc/self/mounts`.
    mounts: Vec<u8>,
}

impl Layout {
    fn below(&self, part: &str, path: &Path) -> PathBuf {
        let names = path.components().filter(|it| matches!(it, Component::Normal(_)));
        self.folder.join(part).join(PathBuf::from_iter(names))
    }

    /// Translates a path on the node to the path at which the supervisor sees the same file.
    fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.below("root", path.as_ref())
    }

    fn write(&self, path: impl AsRef<Path>, content: &[u8]) -> io::Result<File> {
        let path = self.path(path);
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        file.write_all_at(content, 0)?;
        let is_program = content.starts_with(b"#!") || content.starts_with(b"\x7fELF");
        file.set_permissions(Permissions::from_mode(if is_program { 0o755 } else { 0o644 }))?;
        Ok(file)
    }

    fn create_standard_files(&self, name: &str, Launch { user, folder, .. }: &Launch) -> io::Result<()> {
        for path in DIRECTORIES.iter().chain(&SHARED_DIRECTORIES).map(Path::new).chain([folder.as_path()]) {
            fs::create_dir_all(self.path(path))?;
        }
        for path in SHARED_DIRECTORIES {
            fs::set_permissions(self.path(path), Permissions::from_mode(0o1777))?;
        }
        for device in DEVICES {
            self.write(device, b"")?;
            mount_bind(device, self.path(device))?;
        }
        mount("devpts", self.path("/dev/pts"), "devpts", MountFlags::NOSUID, c"newinstance,ptmxmode=666")?;
        let settings = [
            ["/etc/hostname", &format!("{name}\n")],
            ["/etc/passwd", &format!("root:x:0:0::/home:/bin/sh\nuser:x:{user}:{user}::/home:/bin/sh\n")],
            ["/etc/group", &format!("root:x:0:\nuser:x:{user}:\n")],
            ["/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n"],
            ["/etc/resolv.conf", ""],
            ["/etc/shadow", ""],
            ["/etc/gshadow", ""],
        ];
        settings.into_iter().try_for_each(|[path, text]| self.write(path, text.as_bytes()).map(drop))
    }

    /// Makes a host directory, regular file or symbolic link visible to the node. The node's own
    /// files take precedence. The parent of `path` must not contain symbolic links.
    fn show(&self, path: &Path) -> io::Result<()> {
        // Open the path once and mount it through `/proc/self/fd`. That name needs no escaping in
        // mount options, and the file cannot be swapped between the checks and the mount.
        let Ok(source) = open_path(path) else { return Ok(()) };
        let found = source.metadata()?;
        let target = self.path(path);
        if target.symlink_metadata().is_ok_and(|own| !own.is_dir() || !found.is_dir()) {
            return Ok(());
        }
        fs::create_dir_all(if found.is_dir() { &target } else { target.parent().unwrap_or(&target) })?;
        if found.is_symlink() {
            symlink(fs::read_link(path)?, target)?;
        } else if found.is_file() {
            if found.len() > MAX_COPY || fs::copy(name_of(&source), &target).is_err() {
                File::create(&target)?;
                mount_bind(name_of(&source), target)?;
            }
        } else if found.is_dir() && self.has_mounts_below(path) {
            // Add the entries one by one. Linux forbids an unprivileged overlay of a directory that
            // contains mounts, because the overlay would expose the files under the mounts.
            for entry in fs::read_dir(path).into_iter().flatten() {
                self.show(&entry?.path())?;
            }
        } else if found.is_dir() {
            let work = self.below("work", path);
            fs::create_dir_all(&work)?;
            let layers = [source, open_path(&target)?, open_path(&work)?];
            let [lower, upper, work] = layers.each_ref().map(name_of);
            let options =
                CString::new(format!("lowerdir={lower},upperdir={upper},workdir={work},userxattr"))?;
            mount("overlay", target, "overlay", MountFlags::NOSUID | MountFlags::NODEV, &*options)?;
        }
        Ok(())
    }

    fn has_mounts_below(&self, path: &Path) -> bool {
        let escape = |text: String, c: char| text.replace(c, &format!("\\{:03o}", u32::from(c)));
        let prefix = "\\ \t\n".chars().fold(format!("{}/", path.display()), escape);
        let mounts = String::from_utf8_lossy(&self.mounts);
        mounts.lines().filter_map(|line| line.split(' ').nth(1)).any(|point| point.starts_with(&prefix))
    }
}

fn open_path(path: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?.into())
}

fn name_of(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// Resolves the symbolic links in an absolute host path, which need not exist. Adds each link that
/// it follows to `links`. Returns `/` if the links form a cycle.
fn resolve(path: &Path, links: &mut BTreeSet<PathBuf>) -> PathBuf {
    let mut path = path.to_owned();
    'restart: for _ in 0..MAX_LINKS {
        let mut walked = PathBuf::new();
        let mut rest = path.components();
        while let Some(part) = rest.next() {
            match part {
                Component::ParentDir => _ = walked.pop(),
                part => walked.push(part),
            }
            if let Ok(target) = fs::read_link(&walked) {
                path = walked.with_file_name(target).join(rest.as_path());
                links.insert(walked);
                continue 'restart;
            }
        }
        return walked;
    }
    PathBuf::from("/")
}

/// Guesses the directory in which `program` is installed with its libraries and data, such as
/// `/opt/jdk` for `/opt/jdk/bin/java`. Returns `program` itself if there is no good guess.
fn installation(program: &Path) -> PathBuf {
    let directory = program.parent().unwrap_or(program);
    let searched = std::env::var_os("PATH").unwrap_or_default();
    if ["bin", "sbin", "shims"].iter().any(|name| directory.ends_with(name)) {
        directory.parent().unwrap_or(directory).to_owned()
    } else if std::env::split_paths(&searched).any(|entry| entry == directory) {
        directory.to_owned()
    } else {
        program.to_owned()
    }
}
