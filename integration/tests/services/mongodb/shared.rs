//! Runs the suite of all connectors.

use anyhow::Result;
use async_trait::async_trait;
use mongodb::bson::{Document, doc};
use thalweg_integration::{
    conformance::{Capability, Subject},
    mongodb::MongoDb,
};

struct Collections;

#[async_trait]
impl Subject for Collections {
    async fn create(&self, name: &str) -> Result<String> {
        // The collation ignores case and accents.
        let create = doc! { "create": name, "collation": { "locale": "en", "strength": 1 } };
        MongoDb::shared().command("shop", create).await?;
        Ok(MongoDb::shared().options(name) + ", 'scan.partition.size' = '1mb'")
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let row = |document: &Document| {
            Ok((document.get_i64("_id")?, document.get_str("txt").ok().map(str::to_owned)))
        };
        MongoDb::shared().documents(name).await?.iter().map(row).collect()
    }

    fn can(&self, capability: Capability) -> bool {
        capability != Capability::Overwrite
    }

    fn split_options(&self) -> Option<&str> {
        Some("'scan.partition.record-size' = '5000'")
    }

    fn secrets(&self) -> Vec<String> {
        vec!["alice-secret".to_owned()]
    }
}

thalweg_integration::conformance_tests!(Collections);
