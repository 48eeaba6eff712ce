//! Tests against a real HDFS. The test in this file checks the HDFS test setup itself.

mod closing;
mod commits;
mod conformance;
mod data_node;
mod file_system;
mod impersonation;
mod name_service;
mod sql;
mod table;
mod tpch;
mod drills;
mod waiting;

use thalweg_integration::{binary::binary, hadoop::Hdfs, processes::ClusterConfig};

/// Configures a cluster that can reach the shared HDFS, which is started if needed.
fn cluster_config(workers: usize, slots: u32) -> ClusterConfig {
    let mut config = ClusterConfig::new(binary(), workers, slots);
    let conf_dir = Hdfs::shared().conf_dir().display().to_string();
    config.environment.push(("HADOOP_CONF_DIR".to_owned(), conf_dir));
    config
}

#[tokio::test]
async fn a_file_is_split_into_blocks_and_survives_a_namenode_restart() {
    let hdfs = Hdfs::start().unwrap();
    let client = hdfs.client();
    let bytes: Vec<u8> = (0..8u32 << 20).map(|n| (n % 251) as u8).collect();
    client.put("/blocks/a", bytes.clone()).await.unwrap();
    let hosts = client.block_hosts("/blocks/a").await.unwrap();
    assert_eq!(hosts.len(), 8);
    assert!(hosts.iter().all(|hosts| hosts.len() == 1));
    assert_eq!(client.get("/blocks/a").await.unwrap(), bytes);
    hdfs.kill("namenode").unwrap();
    assert!(client.files("/blocks").await.is_err());
    hdfs.restart().unwrap();
    assert_eq!(client.files("/blocks").await.unwrap().len(), 1);
}
