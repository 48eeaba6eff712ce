//! Runs the suite of all connectors, as far as it applies to a source that does not end.

use anyhow::Result;
use async_trait::async_trait;
use thalweg_integration::conformance::{Capability, LoggedSubject, Subject};

use super::{Kind, LOGIN, Server};

#[async_trait]
impl Subject for Server {
    async fn create(&self, name: &str) -> Result<String> {
        let columns = match self.kind {
            Kind::Postgres => r#"txt text, "order by" text, ratio float8, seen timestamp(3), data bytea"#,
            _ => "txt longtext, `order by` text, ratio double, seen datetime(3), data blob",
        };
        let shared = "id bigint PRIMARY KEY, n int, price decimal(12, 2), flag bool, born date";
        Server::create(self, name, &format!("{shared}, {columns}")).await;
        let url = self.database.base_url();
        Ok(format!("'connector' = 'jdbc', 'url' = '{url}/shop', 'table-name' = '{name}', {LOGIN}"))
    }

    async fn stored(&self, _name: &str) -> Result<Vec<(i64, Option<String>)>> {
        anyhow::bail!("the suites of `jdbc` compare its rows with those of the database's client")
    }

    fn can(&self, _capability: Capability) -> bool {
        true
    }

    fn secrets(&self) -> Vec<String> {
        vec!["alice-secret".to_owned()]
    }
}

impl LoggedSubject for Server {
    fn log_options(&self, name: &str) -> String {
        self.options(name)
    }
}

mod postgres {
    thalweg_integration::conformance_tests!(*super::Server::shared(super::Kind::Postgres); change_logs);
}

mod mysql {
    thalweg_integration::conformance_tests!(*super::Server::shared(super::Kind::MySql); change_logs);
}

mod mariadb {
    thalweg_integration::conformance_tests!(*super::Server::shared(super::Kind::MariaDb); change_logs);
}
