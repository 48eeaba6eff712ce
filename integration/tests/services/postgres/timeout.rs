//! Tests `socketTimeout`.

use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    postgres::Postgres,
};

use super::table;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_server_fails_the_scan() {
    Postgres::shared().sql("CREATE VIEW silent AS SELECT 1 AS a FROM pg_sleep(20)").await.unwrap();
    let script = table("silent", "a INT", "").replace("/shop'", "/shop?socketTimeout=1'")
        + "SET 'restart-strategy.type' = 'none'; SELECT a FROM silent";
    assert_contains(
        &failure(&mut Deployment::Embedded(1).client().await, &script).await,
        &["`socketTimeout`"],
    );
}
