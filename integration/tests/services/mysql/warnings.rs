//! Tests the warnings of values and rows that may be lost.

use thalweg_integration::{
    jdbc::{Database as _, warnings},
    mysql::{MySql, Product},
};

use super::{PRODUCTS, options};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_zero_date_warns_unless_the_url_asks_for_null() {
    let server = MySql::shared(Product::MariaDb);
    server.sql("CREATE TABLE undated (z DATE, n DATE); INSERT INTO undated VALUES (0, NULL)").await.unwrap();
    for (column, parameters, warns) in
        [("z", "", true), ("n", "", false), ("z", "zeroDateTimeBehavior=CONVERT_TO_NULL", false)]
    {
        let with = options(server, "undated", parameters);
        let messages = warnings(&format!("CREATE TABLE t WITH ({with}); SELECT {column} FROM t")).await;
        assert_eq!(messages.contains("zero date"), warns, "{messages}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overwriting_a_nested_view_warns() {
    let setup = "CREATE TABLE layer0 (k INT); CREATE VIEW layer1 AS SELECT k FROM layer0;
        CREATE VIEW layer2 AS SELECT k FROM layer1";
    for product in PRODUCTS {
        let server = MySql::shared(product);
        server.sql(setup).await.unwrap();
        for (view, warns) in [("layer1", false), ("layer2", true)] {
            let with = options(server, view, "");
            let messages =
                warnings(&format!("CREATE TABLE t WITH ({with}); INSERT OVERWRITE t VALUES (1)")).await;
            assert_eq!(messages.contains("cannot be checked"), warns, "{messages}");
        }
    }
}
