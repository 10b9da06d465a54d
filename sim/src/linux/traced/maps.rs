//! The mappings of a real process, as Linux lists them.

use std::ffi::c_int;
use std::fmt::Write;
use std::io;
use std::ops::Range;

use super::layout;
use super::tracee::Tracee;

/// A line of `/proc/PID/maps`.
pub(super) struct Area {
    pub(super) addresses: Range<u64>,
    /// For example `rw-p`.
    rights: String,
    pub(super) offset: u64,
    pub(super) inode: u64,
    name: String,
    /// The line `VmFlags`, which only `smaps` has.
    flags: String,
}

impl Area {
    fn parse(line: &str) -> Option<Area> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(Area {
            addresses: hex(start)?..hex(end)?,
            rights: fields.next()?.to_owned(),
            offset: hex(fields.next()?)?,
            inode: fields.nth(1)?.parse().ok()?,
            name: fields.next().unwrap_or_default().trim_start().to_owned(),
            flags: String::new(),
        })
    }

    pub(super) fn length(&self) -> u64 {
        self.addresses.end - self.addresses.start
    }

    /// Returns the `PROT_` bits.
    pub(super) fn access(&self) -> c_int {
        let all = [libc::PROT_READ, libc::PROT_WRITE, libc::PROT_EXEC].into_iter().zip(self.rights.bytes());
        all.filter(|(_, letter)| *letter != b'-').map(|(bit, _)| bit).sum()
    }

    pub(super) fn is_shared(&self) -> bool {
        self.rights.ends_with('s')
    }

    /// Returns whether it maps a memfd or anonymous shared memory.
    pub(super) fn is_memory_file(&self) -> bool {
        self.name.starts_with("/memfd:") || self.name == "/dev/zero (deleted)"
    }

    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(' ').any(|it| it == flag)
    }

    fn continues(&self, before: &Area) -> bool {
        (self.addresses.start, &self.rights, self.inode)
            == (before.addresses.end, &before.rights, before.inode)
            && (self.inode == 0 || self.offset == before.offset + before.length())
    }
}

/// Reads the file `maps` or `smaps` of a process.
pub(super) fn read(tracee: &Tracee, file: &str) -> io::Result<Vec<Area>> {
    let mut areas: Vec<Area> = Vec::new();
    for line in String::from_utf8_lossy(&std::fs::read(tracee.proc_file(file)?)?).lines() {
        match line.strip_prefix("VmFlags:").zip(areas.last_mut()) {
            Some((flags, area)) => area.flags = flags.to_owned(),
            None => areas.extend(Area::parse(line)),
        }
    }
    areas.retain(|area| area.addresses.end <= layout::top());
    Ok(areas)
}

/// Generates a program's `/proc/self/maps`, without the host's device and inode numbers. Adjacent
/// compatible mappings are always merged, because Linux's own merging depends on its version and on
/// whether the process was forked from a snapshot.
pub(super) fn text(tracee: &Tracee) -> String {
    let mut text = String::new();
    for joined in read(tracee, "maps").unwrap_or_default().chunk_by(|one, next| next.continues(one)) {
        let Area { addresses: Range { start, .. }, rights, offset, name, .. } = &joined[0];
        let end = joined[joined.len() - 1].addresses.end;
        let name = match end {
            _ if end == layout::top() => "[stack]",
            _ if name.starts_with('/') && !name.ends_with("(deleted)") => name,
            _ => "",
        };
        _ = writeln!(text, "{start:08x}-{end:08x} {rights} {offset:08x} 00:00 0 {name}");
    }
    text
}
