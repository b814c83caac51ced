//! Limits the free memory that glibc's allocator keeps for the broker.
//!
//! By default it raises its limits to the largest block that was freed, and then keeps up to 64 MiB for each thread (mallopt(3)). A few large
//! requests would leave a broker of 30 MiB with hundreds. It also gives each thread an arena, each of which keeps free memory, though only as many
//! threads run at once as there are cores.

#![allow(unsafe_code, reason = "only the C library has this call")]

/// Larger blocks get a mapping of their own, and more free memory at the end of a heap goes back to the system. Appends of the usual size are
/// well below this, and use the same pages again.
const KEPT_BYTES: libc::c_int = 4 << 20;

/// Sets the limits. `main` calls this before it starts a thread.
pub(crate) fn keep_little() {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let arenas = libc::c_int::try_from(cores + 2).unwrap_or(libc::c_int::MAX);
    for (limit, value) in [
        (libc::M_MMAP_THRESHOLD, KEPT_BYTES),
        (libc::M_TRIM_THRESHOLD, KEPT_BYTES),
        (libc::M_ARENA_MAX, arenas),
    ] {
        // SAFETY: it takes only numbers, and `main` sees to it that no other thread allocates meanwhile.
        unsafe { libc::mallopt(limit, value) };
    }
}
