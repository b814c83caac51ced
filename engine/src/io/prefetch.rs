//! Asks the processor for memory that will be used soon. The thread goes on while the memory comes.

const CACHE_LINE_BYTES: usize = 64;

/// Asks for `length` bytes from `start` on. The address may be any: a prefetch never faults.
#[inline]
pub(crate) fn prefetch(start: *const u8, length: usize) {
    for at in (0..length).step_by(CACHE_LINE_BYTES) {
        line(start.wrapping_add(at));
    }
}

#[cfg(target_arch = "x86_64")]
#[inline]
fn line(address: *const u8) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: every x86-64 has this instruction, and it neither reads nor writes for the program.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
}

#[cfg(target_arch = "aarch64")]
#[inline]
fn line(address: *const u8) {
    // SAFETY: the instruction is a hint, and neither reads nor writes for the program.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
    }
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn line(_address: *const u8) {}
