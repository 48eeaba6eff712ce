//! Finds a snapshot's files for a query, and describes them with their deletes and their constant columns.

use std::{
    collections::{BTreeMap, HashMap, hash_map},
    sync::Arc,
};

use datafusion::common::ScalarValue;
use futures::{StreamExt, TryStreamExt, stream};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
};
use thalweg_files::file_list::{DataFile, FileLayout, FileReader, ScanColumns};

use super::{
    columns::ResolvedColumns,
    deletes::{DeleteFile, DeleteLoader, EqualityDeletes, EqualityGroup, FileDeletes, layout},
    predicate::Predicate,
};
use crate::{
    delete_index::{DeleteIndex, DeleteScope},
    manifest::entry::{ContentFile, FileContent, ManifestEntry},
    spec::{metadata::Metadata, schema::Primitive, transform::Transform},
    table::{READ_CONCURRENCY, Table},
};

/// Returns the data files that may have matching rows, and the delete files of their partitions.
pub async fn matching_entries(
    table: &Table,
    snapshot: Option<i64>,
    predicate: &Predicate,
) -> Result<Vec<ManifestEntry>> {
    let (mut by_spec, mut reads) = (HashMap::new(), Vec::new());
    for manifest in table.manifests(snapshot).await? {
        if let hash_map::Entry::Vacant(vacant) = by_spec.entry(manifest.spec_id) {
            let spec = table.metadata().spec(manifest.spec_id)?;
            vacant.insert(Arc::new((predicate.on_partitions(&spec), spec)));
        }
        let shared = Arc::clone(&by_spec[&manifest.spec_id]);
        if shared.0.may_match_manifest(&manifest) {
            reads.push(async move {
                let (on_partitions, spec) = &*shared;
                let mut entries = table
                    .entries_where(&manifest, spec, |values| on_partitions.may_match_partition(values))
                    .await?;
                entries.retain(|ManifestEntry { file, .. }| {
                    file.content != FileContent::Data || predicate.may_match_file(&file.metrics)
                });
                // The metrics take most of the memory, and only those of delete files are still needed.
                let data = entries.iter_mut().filter(|entry| entry.file.content == FileContent::Data);
                data.for_each(|entry| entry.file.metrics = Default::default());
                Ok::<_, Error>(entries)
            });
        }
    }
    stream::iter(reads).buffered(READ_CONCURRENCY).try_concat().await
}

/// Data files with all that is needed to read them.
pub struct FileSet {
    pub columns: ScanColumns,
    pub files: Vec<DataFile>,
    pub equality_deletes: EqualityDeletes,
}

/// How the files of one partition spec and format are read.
struct SpecLayout {
    layout: Arc<FileLayout>,
    /// The position and the type of each partition field that gives a column its value.
    identities: Vec<(usize, Primitive)>,
}

impl FileSet {
    /// Describes the data files in the given order.
    pub fn new<'a>(
        metadata: &Metadata,
        columns: &ResolvedColumns,
        data: &[&'a ManifestEntry],
        index: &DeleteIndex<'a>,
    ) -> Result<Self> {
        let mut columns = columns.clone();
        let (equality_deletes, groups_by_scope) = equality_groups(metadata, &mut columns, data, index)?;
        let (mut layouts, mut files) = (HashMap::new(), Vec::with_capacity(data.len()));
        for entry in data {
            let file = &entry.file;
            let spec_layout = match layouts.entry((file.spec_id, &file.format)) {
                hash_map::Entry::Occupied(known) => known.into_mut(),
                hash_map::Entry::Vacant(vacant) => vacant.insert(SpecLayout::new(metadata, &columns, file)?),
            };
            let scopes = index.equalities(entry).into_iter();
            let deletes = FileDeletes {
                path: file.path.clone(),
                sequence: entry.sequence,
                positions: index.positions(entry).into_iter().map(DeleteFile::of).collect(),
                equalities: scopes.flat_map(|(scope, _)| groups_by_scope[&scope].clone()).collect(),
            };
            let has_deletes = !deletes.positions.is_empty() || !deletes.equalities.is_empty();
            files.push(DataFile {
                rows: u64::try_from(file.rows).ok(),
                constants: spec_layout.constants(&columns, file)?,
                deletes: has_deletes.then(|| serde_json::json!(deletes).to_string()),
                ..DataFile::new(file.path.clone(), file.bytes as u64, &spec_layout.layout)
            });
        }
        Ok(Self { columns: columns.for_files(Some(metadata))?, files, equality_deletes })
    }

    /// Returns a reader for the files in this process, and the files.
    pub fn open(
        self,
        env: &Environment,
        projection: Vec<usize>,
        batch_rows: usize,
    ) -> Result<(FileReader, Vec<DataFile>)> {
        let deletes = DeleteLoader::shared(env, self.equality_deletes);
        Ok((FileReader::new(env, self.columns, Some(projection), batch_rows, Some(deletes))?, self.files))
    }
}

type GroupsByScope<'a> = HashMap<DeleteScope<'a>, std::ops::Range<usize>>;

fn equality_groups<'a>(
    metadata: &Metadata,
    columns: &mut ResolvedColumns,
    data: &[&'a ManifestEntry],
    index: &DeleteIndex<'a>,
) -> Result<(EqualityDeletes, GroupsByScope<'a>)> {
    let mut needed = BTreeMap::<DeleteScope<'a>, &[&ManifestEntry]>::new();
    for (scope, newer) in data.iter().flat_map(|entry| index.equalities(entry)) {
        let longest = needed.entry(scope).or_default();
        if newer.len() > longest.len() {
            *longest = newer;
        }
    }
    let (mut groups, mut by_scope) = (Vec::new(), GroupsByScope::new());
    for (scope, deletes) in needed {
        let mut files_by_key = BTreeMap::<_, Vec<_>>::new();
        for delete in deletes {
            if delete.file.equality_ids.is_empty() {
                return Err(Error::Invalid(format!(
                    "the equality delete file `{}` names no columns",
                    delete.file.path
                )));
            }
            files_by_key.entry(&delete.file.equality_ids).or_default().push(DeleteFile::of(delete));
        }
        by_scope.insert(scope, groups.len()..groups.len() + files_by_key.len());
        for (ids, files) in files_by_key {
            let (columns, fields) =
                ids.iter().map(|id| columns.key_column(metadata, *id)).collect::<Result<_>>()?;
            groups.push(EqualityGroup { columns, fields, files });
        }
    }
    Ok((EqualityDeletes(groups), by_scope))
}

impl SpecLayout {
    /// The files of a table that was migrated from Hive lack their partition columns.
    fn new(metadata: &Metadata, columns: &ResolvedColumns, file: &ContentFile) -> Result<Self> {
        let (spec, mut names, mut identities) = (metadata.spec(file.spec_id)?, Vec::new(), Vec::new());
        for (position, (field, primitive)) in spec.fields().enumerate() {
            if field.transform == Transform::Identity
                && let Some((name, primitive)) = columns.name_of(field.source_id).zip(primitive)
                && !names.iter().any(|known| known == name)
            {
                names.push(name.to_owned());
                identities.push((position, primitive.clone()));
            }
        }
        names.extend(columns.file.clone());
        Ok(Self { layout: layout(&file.path, &file.format, names)?, identities })
    }

    fn constants(&self, columns: &ResolvedColumns, file: &ContentFile) -> Result<Vec<ScalarValue>> {
        let value = |(position, primitive): &(usize, Primitive)| match &file.partition[*position] {
            None => Ok(ScalarValue::Null),
            Some(value) => value.to_scalar(primitive).ok_or_else(|| {
                Error::Invalid(format!("a partition value of `{}` is not of type `{primitive}`", file.path))
            }),
        };
        let path = columns.file.as_ref().map(|_| Ok(ScalarValue::Utf8View(Some(file.path.clone()))));
        self.identities.iter().map(value).chain(path).collect()
    }
}
