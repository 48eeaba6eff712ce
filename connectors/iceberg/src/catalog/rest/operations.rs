//! The catalog's operations, as requests of Iceberg's REST protocol.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use http::{Method, StatusCode};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
};

use super::client::{Client, SEPARATOR, escaped};
use crate::{
    catalog::api::{Catalog, CommitStatus, TableVersion},
    options::TableName,
    spec::{
        metadata::{LAST_COLUMN_ID, MAIN, Metadata, NewTable, WRITTEN_VERSION},
        update::MetadataUpdate,
    },
    storage::checked,
};

/// The tables of one warehouse of a REST server.
pub struct RestCatalog(Arc<Client>);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct ListResponse {
    namespaces: Vec<Vec<String>>,
    identifiers: Vec<Identifier>,
    next_page_token: Option<String>,
}

#[derive(Deserialize)]
struct Identifier {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct LoadTableResponse {
    metadata_location: Option<String>,
    metadata: Metadata,
}

impl RestCatalog {
    pub fn new(env: &Environment, given: TableOptions<'_>) -> Result<Self> {
        Client::shared(env, given).map(Self)
    }

    async fn find<T: DeserializeOwned>(&self, resource: &str) -> Result<Option<T>> {
        match self.0.get(self.0.url(resource).await?).await {
            Err(error) if error.has_status(StatusCode::NOT_FOUND) => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// Returns the names on all pages of a list.
    async fn list(&self, resource: &str) -> Result<Vec<String>> {
        let (mut url, mut names, mut tokens) = (self.0.url(resource).await?, Vec::new(), BTreeSet::new());
        loop {
            let page: ListResponse = self.0.get(url.clone()).await?;
            names.extend(page.namespaces.iter().map(|levels| levels.join(".")));
            names.extend(page.identifiers.into_iter().map(|identifier| identifier.name));
            let Some(token) = page.next_page_token.filter(|token| !token.is_empty()) else {
                return Ok(names);
            };
            url.set_query(Some(&format!("pageToken={}", escaped(&token))));
            if !tokens.insert(token) {
                return Err(Error::Invalid(format!("the Iceberg catalog repeats a page of `{resource}`")));
            }
        }
    }

    async fn post(&self, resource: &str, body: Value) -> Result<bool> {
        match self.0.send(Method::POST, &self.0.url(resource).await?, Some(&body)).await {
            Ok(_) => Ok(true),
            Err(error) if error.has_status(StatusCode::CONFLICT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn delete(&self, resource: &str) -> Result<bool> {
        match self.0.send(Method::DELETE, &self.0.url(resource).await?, None).await {
            Ok(_) => Ok(true),
            Err(error) if error.has_status(StatusCode::NOT_FOUND) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

fn namespace(database: &str) -> String {
    format!("namespaces/{}", escaped(database).replace('.', SEPARATOR))
}

fn table(name: &TableName) -> String {
    format!("{}/tables/{}", namespace(&name.database), escaped(&name.table))
}

/// Makes the server refuse a commit if the table was replaced, if a branch or tag has moved, or if the schema that
/// it changes is no longer the current one.
fn requirements(base: &Metadata, updates: &[MetadataUpdate]) -> Vec<Value> {
    let mut heads = BTreeMap::from([(MAIN, None)]);
    heads.extend(base.refs.iter().map(|(name, reference)| (name.as_str(), Some(reference.snapshot_id))));
    let unmoved = heads
        .iter()
        .map(|(name, id)| json!({"type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": id}));
    let mut all =
        Vec::from_iter(unmoved.chain([json!({"type": "assert-table-uuid", "uuid": base.table_uuid})]));
    if updates.iter().any(|update| matches!(update, MetadataUpdate::AddSchema { .. })) {
        let last_id = base.other.get(LAST_COLUMN_ID);
        all.push(json!({"type": "assert-current-schema-id", "current-schema-id": base.current_schema_id}));
        all.push(json!({"type": "assert-last-assigned-field-id", "last-assigned-field-id": last_id}));
    }
    all
}

#[async_trait]
impl Catalog for RestCatalog {
    async fn databases(&self) -> Result<Vec<String>> {
        self.list("namespaces").await
    }

    async fn has_database(&self, database: &str) -> Result<bool> {
        Ok(self.find::<Value>(&namespace(database)).await?.is_some())
    }

    async fn create_database(&self, database: &str, properties: BTreeMap<String, String>) -> Result<bool> {
        let levels: Vec<_> = database.split('.').collect();
        self.post("namespaces", json!({"namespace": levels, "properties": properties})).await
    }

    async fn drop_database(&self, database: &str) -> Result<bool> {
        self.delete(&namespace(database)).await
    }

    async fn tables(&self, database: &str) -> Result<Vec<String>> {
        self.list(&format!("{}/tables", namespace(database))).await
    }

    async fn load(&self, name: &TableName) -> Result<Option<TableVersion>> {
        let Some(LoadTableResponse { metadata_location, metadata }) = self.find(&table(name)).await? else {
            return Ok(None);
        };
        let file = metadata_location.unwrap_or_default();
        Ok(Some(TableVersion { metadata: checked(name, &file, metadata)?, file }))
    }

    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool> {
        let mut body = json!({
            "name": name.table, "schema": table.schema, "partition-spec": table.spec, "properties": table.properties,
        });
        body["properties"]["format-version"] = WRITTEN_VERSION.to_string().into();
        if let Some(location) = &table.location {
            body["location"] = location.as_str().into();
        }
        self.post(&format!("{}/tables", namespace(&name.database)), body).await
    }

    async fn drop_table(&self, name: &TableName) -> Result<bool> {
        self.delete(&table(name)).await
    }

    async fn commit(
        &self,
        name: &TableName,
        base: &TableVersion,
        updates: &[MetadataUpdate],
    ) -> Result<CommitStatus> {
        let body = json!({"requirements": requirements(&base.metadata, updates), "updates": updates});
        match self.0.send(Method::POST, &self.0.url(&table(name)).await?, Some(&body)).await {
            Ok(_) => Ok(CommitStatus::Committed),
            Err(error) if error.has_status(StatusCode::CONFLICT) => Ok(CommitStatus::Conflict),
            Err(error) if error.is_transient() => Ok(CommitStatus::Unknown(error.into())),
            Err(error) => Err(error.into()),
        }
    }
}
