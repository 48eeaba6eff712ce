//! Tests the `filesystem` connector on local files and on an object store in memory, through the interfaces
//! that the planner and tasks use.

mod bad_input;
mod commit;
mod commit_faults;
mod commit_lock;
mod compression;
mod data_files;
mod file_list;
mod foreign_parquet;
mod faulty;
mod harness;
mod large_text;
mod leftovers;
mod memory_bucket;
mod metadata;
mod mutation;
mod object_store;
mod other_writers;
mod overwrite;
mod pruning;
mod read;
mod rolling;
mod skipping;
mod watched;
mod write;
