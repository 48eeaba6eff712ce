//! Protobuf messages, generated from `hadoop/proto`.

pub mod common;
pub mod hdfs;
