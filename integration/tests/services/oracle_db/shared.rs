//! Runs the suite of all connectors, and the tests of all databases that do not expect names in lower case.

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use thalweg_integration::{
    conformance::{Capability, JDBC_RANGES, Subject},
    jdbc::Database as _,
    oracle_db::OracleStandIn,
};

struct Tables;

#[async_trait]
impl Subject for Tables {
    async fn create(&self, name: &str) -> Result<String> {
        // The suite expects inferred names in lower case.
        let ddl = format!(
            r#"CREATE TABLE {name} ("id" NUMBER(19) PRIMARY KEY, "n" NUMBER(10), "txt" CLOB,
                 "order by" VARCHAR2(99 CHAR), "ratio" BINARY_DOUBLE, "price" NUMBER(12, 2), "flag" NUMBER(1),
                 "born" DATE, "seen" TIMESTAMP(3), "data" RAW(99))"#
        );
        OracleStandIn::shared().sql(&ddl).await?;
        Ok(format!(
            "'connector' = 'jdbc', 'url' = '{}/shop', 'table-name' = '{name}', 'username' = 'alice',
             'password' = 'alice-secret'",
            OracleStandIn::shared().base_url()
        ))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let rows = OracleStandIn::shared().rows(&format!(r#"SELECT "id", "txt" FROM {name}"#)).await?;
        rows.into_iter().map(|row| Ok((row[0].as_ref().context("no id")?.parse()?, row[1].clone()))).collect()
    }

    fn can(&self, capability: Capability) -> bool {
        capability != Capability::EmptyStrings
    }

    fn split_options(&self) -> Option<&str> {
        Some(JDBC_RANGES)
    }

    fn secrets(&self) -> Vec<String> {
        vec!["alice-secret".to_owned()]
    }
}

thalweg_integration::conformance_tests!(Tables);
thalweg_integration::jdbc_tests!(OracleStandIn::shared(); any_case);
