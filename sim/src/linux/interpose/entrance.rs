//! The one way of a system call, whether it comes from a function of libc or from the trap.

use std::ffi::{c_int, c_long};

use super::process::{any_process, process};
use super::{blocked, confined, effects, fail, interpose, ordinary, world};
use crate::guard::running_watcher;
use crate::linux::syscall::Call;

/// How a system call was made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Function,
    /// An instruction, or a call within libc.
    Trap,
}

/// Returns the result of a call, or a negated error number. `None` if it is passed to Linux.
///
/// # Safety
/// The arguments must be valid for the call.
#[inline]
pub(crate) unsafe fn answer(call: Call, origin: Origin) -> Option<c_long> {
    if call.number == libc::SYS_exit_group && confined().is_some() {
        // SAFETY: this crate's definition, which ends the node or the run.
        unsafe { libc::_exit(call.arguments[0] as c_int) }
    }
    if blocked::may_block(call) && running_watcher().is_some() {
        // SAFETY: the pointers in the call are valid for it, as this function requires.
        return Some(unsafe { blocked::wait(call) });
    }
    let simulated = match process() {
        // SAFETY: the pointers in the call are valid for it, as this function requires.
        Some(calls) => unsafe { (calls.system_call)(&call) },
        // SAFETY: the pointers in the call are valid for it, as this function requires.
        None => any_process().and_then(|calls| unsafe { (calls.from_outside)(call) }),
    };
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    simulated.or_else(|| confined().and_then(|()| unsafe { answer_confined(call, origin) }))
}

/// # Safety
/// As for [`answer`].
unsafe fn answer_confined(call: Call, origin: Origin) -> Option<c_long> {
    let hooks = world().filter(|_| process().is_none());
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    unsafe {
        let answered = hooks.and_then(|hooks| ordinary::answer(hooks, call.modern(), origin));
        answered.or_else(|| effects::error(call, origin).map(|errno| -c_long::from(errno)))
    }
}

/// Does the same as [`answer`] for a function of libc: an error is -1, with `errno` set.
///
/// # Safety
/// As for [`answer`].
#[inline]
pub(crate) unsafe fn enter<const N: usize>(number: c_long, arguments: [u64; N]) -> Option<c_long> {
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    let result = unsafe { answer(Call::new(number, arguments), Origin::Function) }?;
    Some(if (-4095..0).contains(&result) { fail(-result as c_int).into() } else { result })
}

/// Defines functions of libc that only make a system call.
macro_rules! entrances {
    ($($(#[$attribute:meta])* fn $($name:ident)|+ ($($parameters:tt)*) -> $output:ty = $number:ident $arguments:tt;)+) => {
        $($crate::linux::interpose::entrance::entrances!(@each [$(#[$attribute])*] [$($name)+] ($($parameters)*) $output, $number $arguments);)+
    };
    (@each $attributes:tt [$($name:ident)+] $parameters:tt $output:ty, $number:ident $arguments:tt) => {
        $($crate::linux::interpose::entrance::entrances!(@one $attributes $name $parameters $output, $number $arguments);)+
    };
    (@one [$($attribute:tt)*] $name:ident ($($parameter:ident: $type:ty),*) $output:ty, $number:ident ($($argument:expr),*)) => {
        $crate::linux::interpose::interpose! {
            $($attribute)*
            fn $name($($parameter: $type),*) -> $output, absent $crate::linux::interpose::fail(libc::ENOSYS) as isize as $output;
            if let Some(result) = {
                let arguments = [$($argument as u64),*];
                // SAFETY: they come from libc's function, whose pointers are those of its system call.
                unsafe { $crate::linux::interpose::entrance::enter($number, arguments) }
            } => result as $output;
        }
    };
}
pub(crate) use entrances;

interpose! {
    // Variadic in C. The kernel takes at most six arguments. Both calling conventions pass them like named
    // ones. If one is absent, some value from a register or the caller's frame is passed on, and the kernel
    // ignores it.
    fn syscall(
        number: c_long, a: c_long, b: c_long, c: c_long, d: c_long, e: c_long, f: c_long
    ) -> c_long, absent fail(libc::ENOSYS).into();
    // SAFETY: who calls `syscall` vouches for the pointers that its number needs.
    if let Some(result) = unsafe { enter(number, [a, b, c, d, e, f].map(|word| word as u64)) } => result;
}
