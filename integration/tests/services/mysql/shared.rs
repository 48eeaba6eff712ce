//! Runs the tests of all connectors, and those of all databases of `jdbc`.

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use thalweg_integration::{
    conformance::{Capability, JDBC_RANGES, Subject},
    jdbc::Database as _,
    mysql::{MySql, Product},
};

struct Tables(Product);

#[async_trait]
impl Subject for Tables {
    async fn create(&self, name: &str) -> Result<String> {
        let server = MySql::shared(self.0);
        let ddl = format!(
            "CREATE TABLE {name} (id BIGINT PRIMARY KEY, n INT, txt MEDIUMTEXT, `order by` VARCHAR(100),
               ratio DOUBLE, price DECIMAL(12, 2), flag BOOLEAN, born DATE, seen DATETIME(3), data BLOB,
               KEY (txt(20)), KEY (`order by`), KEY (seen))"
        );
        server.sql(&ddl).await?;
        Ok(super::options(server, name, ""))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let rows = MySql::shared(self.0).sql(&format!("SELECT id, HEX(txt) FROM {name}")).await?;
        let parse = |line: &str| {
            let (id, hex) = line.split_once(',').context("no comma")?;
            let byte = |start: usize| u8::from_str_radix(&hex[start..start + 2], 16);
            let text = match hex {
                "NULL" => None,
                _ => Some(String::from_utf8((0..hex.len()).step_by(2).map(byte).collect::<Result<_, _>>()?)?),
            };
            Ok((id.parse()?, text))
        };
        rows.lines().map(parse).collect()
    }

    fn can(&self, _: Capability) -> bool {
        true
    }

    fn split_options(&self) -> Option<&str> {
        Some(JDBC_RANGES)
    }

    fn secrets(&self) -> Vec<String> {
        vec!["alice-secret".to_owned()]
    }
}

mod on_mysql {
    use super::{MySql, Product, Tables};

    thalweg_integration::conformance_tests!(Tables(Product::MySql));
    thalweg_integration::jdbc_tests!(MySql::shared(Product::MySql));
}

mod on_mariadb {
    use super::{MySql, Product, Tables};

    thalweg_integration::conformance_tests!(Tables(Product::MariaDb));
    thalweg_integration::jdbc_tests!(MySql::shared(Product::MariaDb));
}
