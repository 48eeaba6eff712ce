//! The memory that small allocations and hash maps really take, which is often twice their contents.

use std::collections::HashMap;

/// Returns what the allocator uses for `bytes` in an allocation of their own.
pub fn heap_bytes(bytes: usize) -> usize {
    // glibc adds a word, and has a smallest size and a granularity.
    if bytes == 0 { 0 } else { (bytes + 8).next_multiple_of(16).max(32) }
}

/// Returns the size of a map's table, without what its entries point to.
pub fn table_bytes<K, V>(map: &HashMap<K, V>) -> usize {
    // An eighth of the buckets stays empty, and each has a control byte.
    map.capacity() * (size_of::<(K, V)>() + 1) * 8 / 7
}
