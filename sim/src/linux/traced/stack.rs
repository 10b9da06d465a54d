//! The stack with which a program starts: its arguments, environment and auxiliary vector.

use super::loader::{Command, Loaded, SEGMENT_HEADER};
use super::space::Space;
use super::{arch, image, layout};
use crate::linux::kernel::{Caller, Memory, Result, random_bytes};
use crate::linux::syscall::page_size;

/// The maximum total size of all arguments and environment variables, in bytes.
pub(super) const MAX_COMMAND: usize = 2 << 20;
/// The maximum size of one argument or environment variable, in bytes.
pub(super) const MAX_ARGUMENT: usize = 128 << 10;

const AT_MINSIGSTKSZ: u64 = 51;

/// The top of a stack, which grows downwards.
struct Top(Vec<u8>);

impl Top {
    fn address(&self) -> u64 {
        layout::top() - self.0.len() as u64
    }

    fn push(&mut self, bytes: &[u8]) -> u64 {
        self.0.extend(bytes.iter().rev());
        self.address()
    }

    fn push_text(&mut self, text: &[u8]) -> u64 {
        self.push(&[0]);
        self.push(text)
    }

    /// Pushes texts so that they follow each other in memory. Returns their addresses, and a null pointer.
    fn push_texts(&mut self, texts: &[Vec<u8>]) -> Vec<u64> {
        let addresses: Vec<u64> = texts.iter().rev().map(|text| self.push_text(text)).collect();
        addresses.into_iter().rev().chain([0]).collect()
    }
}

pub(super) fn bytes_of(words: &[u64]) -> Vec<u8> {
    crate::linux::kernel::abi::bytes_of_slice(words).to_vec()
}

/// Maps and fills the stack of the caller's new space, and returns its pointer.
pub(super) fn create(caller: &Caller<'_>, space: &Space, command: &Command, loaded: &Loaded) -> Result<u64> {
    let mut top = Top(vec![0; 8]);
    let path = top.push_text(&command.path);
    let (environment, arguments) = (top.push_texts(&command.environment), top.push_texts(&command.arguments));
    let (platform, random) = (top.push_text(std::env::consts::ARCH.as_bytes()), top.push(&random_bytes(16)));
    let identity = caller.process.identity.get();
    let auxiliary = [
        [libc::AT_SYSINFO_EHDR, image::VDSO],
        [AT_MINSIGSTKSZ, arch::MAX_SIGNAL_FRAME],
        [libc::AT_HWCAP, arch::hardware_capabilities()],
        [libc::AT_PAGESZ, page_size()],
        [libc::AT_CLKTCK, 100],
        [libc::AT_PHDR, loaded.table],
        [libc::AT_PHENT, SEGMENT_HEADER as u64],
        [libc::AT_PHNUM, loaded.segments],
        [libc::AT_BASE, loaded.interpreter],
        [libc::AT_FLAGS, 0],
        [libc::AT_ENTRY, loaded.entry],
        [libc::AT_UID, identity.users()[0].into()],
        [libc::AT_EUID, identity.user.into()],
        [libc::AT_GID, identity.groups()[0].into()],
        [libc::AT_EGID, identity.group.into()],
        [libc::AT_SECURE, 0],
        [libc::AT_RANDOM, random],
        [libc::AT_EXECFN, path],
        [libc::AT_PLATFORM, platform],
        [libc::AT_NULL, 0],
    ];
    let auxiliary = auxiliary.as_flattened();
    let table =
        bytes_of(&[&[command.arguments.len() as u64], &arguments[..], &environment, auxiliary].concat());
    top.push(&vec![0; (top.address() as usize - table.len()) % 16]);
    let pointer = top.push(&table);
    space.auxiliary.replace(bytes_of(auxiliary));

    // Unmapped memory stays below it.
    let most = layout::top() - layout::mappings() - (1 << 20);
    let length = caller
        .process
        .stack_limit()
        .clamp(top.0.len() as u64 + (128 << 10), most)
        .next_multiple_of(page_size());
    let access =
        libc::PROT_READ | libc::PROT_WRITE | if loaded.has_executable_stack { libc::PROT_EXEC } else { 0 };
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
    space.change(libc::SYS_mmap, [layout::top() - length, length, access as u64, flags as u64, 0, 0])?;
    top.0.reverse();
    space.write(pointer, &top.0).map(|()| pointer)
}
