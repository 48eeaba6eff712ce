//! Runs the suite of all connectors, and that of all databases of `jdbc`, against PostgreSQL.

use anyhow::Result;
use async_trait::async_trait;
use thalweg_integration::{
    conformance::{Capability, JDBC_RANGES, Subject},
    jdbc::Database as _,
    postgres::Postgres,
};

struct Tables;

#[async_trait]
impl Subject for Tables {
    async fn create(&self, name: &str) -> Result<String> {
        let postgres = Postgres::shared();
        let ddl = format!(
            r#"CREATE TABLE {name} (id int8 PRIMARY KEY, n int4, txt text COLLATE "und-x-icu", "order by" varchar(99),
                 ratio float8, price numeric(12, 2), flag bool, born date, seen timestamp(3), data bytea)"#
        );
        postgres.sql(&ddl).await?;
        Ok(format!(
            "'connector' = 'jdbc', 'url' = '{}/shop', 'table-name' = '{name}', 'username' = 'alice',
             'password' = 'alice-secret'",
            postgres.base_url()
        ))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let rows = super::connect().await.query(&format!("SELECT id, txt FROM {name}"), &[]).await?;
        Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
    }

    fn can(&self, _capability: Capability) -> bool {
        true
    }

    fn split_options(&self) -> Option<&str> {
        Some(JDBC_RANGES)
    }

    fn secrets(&self) -> Vec<String> {
        vec!["alice-secret".to_owned()]
    }
}

thalweg_integration::conformance_tests!(Tables);
thalweg_integration::jdbc_tests!(Postgres::shared());
