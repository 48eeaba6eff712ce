//! Kills workers, the leader and the stand-in for Oracle under the exactly-once `jdbc` sink.

use thalweg_integration::{jdbc::drill, oracle_db::OracleStandIn};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_doubled_or_left_open() {
    drill::run(&OracleStandIn::start().unwrap()).await;
}
