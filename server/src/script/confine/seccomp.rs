//! The system calls that the process for scripts may make, on Linux for x86-64 with glibc. All others fail with `EPERM`.

use std::collections::BTreeMap;
use std::os::fd::RawFd;

use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, TargetArch,
};

pub(super) const NO_FILTER: Option<&str> = None;

/// These are allowed with any arguments.
const HARMLESS: &[i64] = &[
    // Memory, and the allocator's lock.
    libc::SYS_brk,
    libc::SYS_futex,
    libc::SYS_mremap,
    libc::SYS_munmap,
    // The timer. A sleep goes on by `restart_syscall` after the process was stopped.
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_restart_syscall,
    // Rust's handler for an overflow of the stack. Without these, a crash would repeat until the limit on time.
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    // The end of a thread, and of the process.
    libc::SYS_exit,
    libc::SYS_exit_group,
];

/// These are allowed only for the node's socket. The process may have inherited other open files.
const FOR_THE_SOCKET: &[i64] =
    &[libc::SYS_read, libc::SYS_recvfrom, libc::SYS_sendto, libc::SYS_write];

/// Sets the filter for all threads of this process.
pub(super) fn apply(socket: RawFd) -> Result<(), seccompiler::Error> {
    seccompiler::apply_filter_all_threads(&program(socket)?)
}

fn program(socket: RawFd) -> Result<BpfProgram, BackendError> {
    let mut allowed = BTreeMap::new();
    for call in HARMLESS {
        allowed.insert(*call, Vec::new());
    }

    let is_socket = has_bits(0, -1, socket)?;
    for call in FOR_THE_SOCKET {
        allowed.insert(*call, vec![SeccompRule::new(vec![is_socket.clone()])?]);
    }

    // New memory is neither a file nor a program.
    let is_no_program = has_bits(2, libc::PROT_EXEC, 0)?;
    let is_no_file = has_bits(3, libc::MAP_ANONYMOUS, libc::MAP_ANONYMOUS)?;
    allowed.insert(libc::SYS_mmap, vec![SeccompRule::new(vec![is_no_program, is_no_file])?]);

    let refusal = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    SeccompFilter::new(allowed, refusal, SeccompAction::Allow, TargetArch::x86_64)?.try_into()
}

/// The condition that `argument & mask == bits`. Arguments count from 0.
fn has_bits(argument: u8, mask: i32, bits: i32) -> Result<SeccompCondition, BackendError> {
    let comparison = SeccompCmpOp::MaskedEq(mask.cast_unsigned().into());
    SeccompCondition::new(
        argument,
        SeccompCmpArgLen::Dword,
        comparison,
        bits.cast_unsigned().into(),
    )
}

#[cfg(test)]
mod tests;
