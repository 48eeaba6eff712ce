//! Tests that need root, to mount a file system or to create network namespaces.

mod full_disk;
mod namespaces;
mod partitions;
