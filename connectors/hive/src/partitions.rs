//! Finds a table's partitions in the metastore, and converts between their names and their values.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::{catalog::Session, common::ScalarValue, logical_expr::Expr};
use thalweg_connector_core::error::{Error, Result};
use thalweg_files::{file_list::passing, partition};
use thalweg_metastore::{Metastore, Partition};
use thalweg_plan::sql_type::{self, SqlType};

use crate::{definition::TableDefinition, error::of_metastore, filter};

/// The value of a partition key that stands for NULL.
pub const DEFAULT_NAME: &str = "__HIVE_DEFAULT_PARTITION__";

/// The names and types of a table's partition keys.
#[derive(Debug, Clone)]
pub struct PartitionKeys {
    /// In lower case, as in the names of partitions.
    pub names: Vec<String>,
    schema: SchemaRef,
    /// The lengths to which Hive and Spark pad the values of `char` columns.
    char_lengths: BTreeMap<String, usize>,
}

impl PartitionKeys {
    pub fn of(definition: &TableDefinition) -> Result<Self> {
        let all = sql_type::schema(&definition.columns).map_err(|error| Error::Invalid(error.message))?;
        let fields = definition.partition_keys.iter().map(|key| all.field_with_name(key).cloned());
        let fields = fields.collect::<Result<Vec<_>, _>>().map_err(|error| Error::Rows(error.into()))?;
        let names = definition.partition_keys.iter().map(|key| key.to_lowercase()).collect();
        let lengths = definition.columns.iter().filter_map(|column| match column.data_type.parse() {
            Ok(SqlType::Char(length)) => Some((column.name.clone(), length as usize)),
            _ => None,
        });
        Ok(Self { names, schema: Arc::new(Schema::new(fields)), char_lengths: lengths.collect() })
    }

    /// Returns the texts of the values in a partition's name or directory.
    pub fn texts_in(&self, name: &str) -> Result<Vec<String>> {
        let values = partition::values_in_path(&format!("{name}/"), &self.names, DEFAULT_NAME)?;
        Ok(values.into_iter().map(|value| value.unwrap_or_else(|| DEFAULT_NAME.to_owned())).collect())
    }

    /// Returns the name that the metastore gives the partition with these values.
    pub fn name(&self, texts: &[String]) -> String {
        partition::folder(&self.names, &Vec::from_iter(texts.iter().cloned().map(Some)), DEFAULT_NAME)
    }

    /// Casts the values of the first keys. As in Hive, a value that does not fit its type is NULL.
    pub fn values(&self, texts: &[String]) -> Result<Vec<ScalarValue>> {
        let values = self.schema.fields().iter().zip(texts).map(|(key, text)| {
            let text = if self.char_lengths.contains_key(key.name()) {
                text.trim_end_matches(' ')
            } else {
                text.as_str()
            };
            let typed = |text| partition::typed("", key.name(), text, key.data_type());
            typed(Some(text).filter(|text| *text != DEFAULT_NAME)).or_else(|_| typed(None))
        });
        values.collect()
    }

    /// Returns the values in a partition's name or directory.
    pub fn values_in(&self, name: &str) -> Result<Vec<ScalarValue>> {
        self.values(&self.texts_in(name)?)
    }

    /// Returns a value that Hive and Spark spell in another way than our sink, and so take for another partition.
    pub fn misspelled<'a>(&self, texts: &'a [String]) -> Option<&'a String> {
        let is_misspelled = |key: &Field, text: &str| match key.data_type() {
            DataType::Timestamp(..) => text.contains('.') && text.ends_with('0'),
            _ => self.char_lengths.get(key.name()).is_some_and(|length| text.chars().count() < *length),
        };
        self.schema
            .fields()
            .iter()
            .zip(texts)
            .find(|(key, text)| *text != DEFAULT_NAME && is_misspelled(key, text))
            .map(|(_, text)| text)
    }

    /// Returns whether all keys are strings, so that each value has only one spelling.
    pub fn are_strings(&self) -> bool {
        self.schema.fields().iter().all(|key| key.data_type().is_string())
    }

    pub fn is_integer(&self, index: usize) -> bool {
        self.schema.field(index).data_type().is_integer()
    }

    /// Keeps the items whose values pass the filters that use only the keys.
    fn retain<T>(
        &self,
        session: &dyn Session,
        items: Vec<T>,
        values: impl Fn(&T) -> Result<Vec<ScalarValue>>,
        filters: &[Expr],
    ) -> Result<Vec<T>> {
        let values = items.iter().map(values).collect::<Result<Vec<_>>>()?;
        let passed =
            passing(session, &self.schema, &Vec::from_iter(values.iter().map(Vec::as_slice)), filters)?;
        Ok(items.into_iter().zip(passed).filter_map(|(item, passed)| passed.then_some(item)).collect())
    }
}

/// Fetches the partitions that pass the filters.
pub async fn matching(
    metastore: &Metastore,
    definition: &TableDefinition,
    session: &dyn Session,
    filters: &[Expr],
) -> Result<Vec<Partition>> {
    let (keys, table) = (PartitionKeys::of(definition)?, &definition.table);
    // The metastore compares no `char` or `varchar` keys.
    let string_keys = definition.partition_keys.iter().zip(&table.partition_keys);
    let string_keys = string_keys.filter(|(_, key)| key.type_name == "string").map(|(name, _)| name.as_str());
    if let Some(filter) = filter::for_metastore(filters, &Vec::from_iter(string_keys)) {
        match metastore.partitions_by_filter(table, &filter).await {
            Ok(Some(found)) => {
                return keys.retain(session, found, |found| keys.values(&found.values), filters);
            }
            Ok(None) => {}
            // Its parser fails on a key such as `date`, for one.
            Err(thalweg_metastore::Error::Failed(reason)) => {
                tracing::debug!(filter, reason, "a filter was refused")
            }
            Err(error) => return Err(of_metastore(error)),
        }
    }
    let names = metastore.partition_names(table).await.map_err(of_metastore)?;
    let names = keys.retain(session, names, |name| keys.values_in(name), filters)?;
    metastore.partitions_by_name(table, &names).await.map_err(of_metastore)
}
