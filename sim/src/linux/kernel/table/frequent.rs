//! A shorter way to the handlers of the calls that an async runtime makes for every message.
//!
//! The future of [`Caller::call`] contains those of all handlers, and each poll descends through it. A thread that can
//! block polls only the handler's.

use std::pin::{Pin, pin};

use crate::linux::kernel::abi::{Argument, Ptr};
use crate::linux::kernel::io::Transfer;
use crate::linux::kernel::memory::Buffer;
use crate::linux::kernel::poll::milliseconds;
use crate::linux::kernel::socket::messages;
use crate::linux::kernel::{Call, Caller, Result};

/// A way to block the calling thread until a future is ready.
pub(crate) trait Blocking {
    fn wait(future: Pin<&mut impl Future<Output = Result>>) -> Result;
}

#[inline(always)]
fn to<T: Argument>(register: u64) -> T {
    T::from_register(register)
}

impl Caller<'_> {
    /// Answers a system call as [`call`](Caller::call) does, and blocks until it has a result.
    #[inline(always)]
    pub(crate) fn call_blocking<B: Blocking>(&self, call: &Call) -> Result {
        // Mapped files are written back after every call.
        if self.kernel.files.time_if_mapped().is_some() {
            return self.call_any::<B>(call);
        }
        let [a, b, c, d, e, f] = call.arguments;
        let write = |buffers: &[Buffer]| B::wait(pin!(self.write(to(a), buffers, Transfer::default())));
        match call.number {
            libc::SYS_futex => B::wait(pin!(self.futex(to(a), to(b), to(c), to(d), to(e), to(f)))),
            libc::SYS_epoll_pwait => {
                B::wait(pin!(self.epoll_wait(to(a), to(b), to(c), milliseconds(to(d)), to(e))))
            }
            libc::SYS_epoll_ctl => self.epoll_ctl(to(a), to(b), to(c), to(d)),
            libc::SYS_fcntl => B::wait(pin!(self.fcntl(to(a), to(b), to(c)))),
            libc::SYS_recvfrom => {
                B::wait(pin!(messages::recvfrom(self, to(a), Buffer::new(to(b), to(c)), to(d), to(e), to(f))))
            }
            libc::SYS_sendto => {
                B::wait(pin!(messages::sendto(self, to(a), Buffer::new(to(b), to(c)), to(d), to(e), to(f))))
            }
            libc::SYS_write => write(&[Buffer::new(to(b), to(c))]),
            libc::SYS_writev => write(&self.memory.buffers(to::<Ptr<_>>(b), to(c))?),
            _ => self.call_any::<B>(call),
        }
    }

    /// Not inlined, since its future needs a large frame.
    #[inline(never)]
    fn call_any<B: Blocking>(&self, call: &Call) -> Result {
        B::wait(pin!(self.call(call)))
    }
}
