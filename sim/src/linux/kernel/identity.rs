//! What a process learns about its machine: names, memory, random bytes.

use super::abi::{Flags, Ptr, c_struct, zeroed};
use super::caller::Caller;
use super::clock::Clock;
use super::failure::Result;
use super::memory::MAX_TRANSFER;
use crate::engine::{libc_hooks, with_world};
use crate::linux::syscall::RELEASE;

/// The bytes of memory that a linked process sees.
pub(super) const MEMORY: u64 = 16 << 30;

c_struct! {
    pub(super) struct Sysinfo {
        uptime: u64,
        loads: [u64; 3],
        total: u64,
        free: u64,
        shared_buffers_and_swap: [u64; 4],
        threads: u64,
        high_memory: [u64; 2],
        unit: u64,
    }
}

impl Caller<'_> {
    pub(super) fn host_name(&self) -> String {
        with_world(|world| world.host_name(self.process.node).to_owned())
    }

    pub(super) fn uname(&self, out: Ptr<[[u8; 65]; 6]>) -> Result {
        let texts = ["Linux", &self.host_name(), RELEASE, "#1 SMP", std::env::consts::ARCH, "(none)"];
        let mut fields = [[0_u8; 65]; 6];
        for (field, text) in fields.iter_mut().zip(texts) {
            field[..64].iter_mut().zip(text.bytes()).for_each(|(to, from)| *to = from);
        }
        self.memory.put(out, &fields).map(|()| 0)
    }

    pub(super) fn sysinfo(&self, out: Ptr<Sysinfo>) -> Result<()> {
        let total = self.kernel.memory_total();
        let info = Sysinfo {
            uptime: Clock::Monotonic.now().as_secs(),
            total,
            free: total - self.kernel.memory_used(),
            threads: self.tasks().len() as u64,
            unit: 1,
            ..zeroed()
        };
        self.memory.put(out, &info)
    }

    pub(super) fn getrandom(&self, out: Ptr<u8>, length: usize, flags: Flags) -> Result {
        flags.allow((libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE).cast_signed())?;
        let bytes = random_bytes(length.min(MAX_TRANSFER));
        self.memory.put_array(out, &bytes).map(|()| bytes.len() as i64)
    }
}

/// Returns bytes from the random stream of the running node.
pub(crate) fn random_bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    libc_hooks::fill_random(&mut bytes);
    bytes
}
