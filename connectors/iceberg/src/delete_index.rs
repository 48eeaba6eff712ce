//! Finds the delete files that apply to a data file, by the scope rules of the specification.

use std::collections::HashMap;

use crate::{
    manifest::entry::{DELETE_PATH_ID, FileContent, ManifestEntry, metric},
    spec::{metadata::Metadata, partition::Partition},
};

/// A spec id and a partition of that spec. `None` stands for the whole table.
pub type DeleteScope<'a> = Option<(i32, &'a Partition)>;

/// Delete files, by what they can apply to.
#[derive(Default)]
pub struct DeleteIndex<'a> {
    positions_by_file: HashMap<&'a str, Vec<&'a ManifestEntry>>,
    positions_by_scope: HashMap<DeleteScope<'a>, Vec<&'a ManifestEntry>>,
    /// Newest first.
    equalities: HashMap<DeleteScope<'a>, Vec<&'a ManifestEntry>>,
}

impl<'a> DeleteIndex<'a> {
    /// Indexes the delete files among the entries.
    pub fn new(metadata: &Metadata, entries: impl IntoIterator<Item = &'a ManifestEntry>) -> Self {
        let mut index = Self::default();
        for entry in entries {
            let same = match (entry.file.content, entry.file.target()) {
                (FileContent::Data, _) => continue,
                (FileContent::PositionDeletes, Some(target)) => {
                    index.positions_by_file.entry(target).or_default()
                }
                (FileContent::PositionDeletes, None) => {
                    index.positions_by_scope.entry(scope(entry)).or_default()
                }
                (FileContent::EqualityDeletes, _) => index
                    .equalities
                    .entry(scope(entry).filter(|(spec, _)| !metadata.is_unpartitioned(*spec)))
                    .or_default(),
            };
            same.push(entry);
        }
        index.equalities.values_mut().for_each(|entries| entries.sort_by_key(|entry| -entry.sequence));
        index
    }

    /// Returns the position delete files of a data file, or its deletion vector, which replaces them.
    pub fn positions(&self, data: &'a ManifestEntry) -> Vec<&'a ManifestEntry> {
        let path = data.file.path.as_bytes();
        let may_name_file = |delete: &&&ManifestEntry| {
            let metrics = &delete.file.metrics;
            metric(&metrics.lower_bounds, DELETE_PATH_ID).is_none_or(|lower| lower.as_slice() <= path)
                && metric(&metrics.upper_bounds, DELETE_PATH_ID).is_none_or(|upper| path <= upper.as_slice())
        };
        let of_file = self.positions_by_file.get(data.file.path.as_str()).into_iter().flatten();
        let of_partition =
            self.positions_by_scope.get(&scope(data)).into_iter().flatten().filter(may_name_file);
        let found: Vec<_> =
            of_file.chain(of_partition).filter(|delete| delete.sequence >= data.sequence).copied().collect();
        match found.iter().find(|delete| delete.file.deletion_vector.is_some()) {
            Some(vector) => vec![*vector],
            None => found,
        }
    }

    /// Returns the equality delete files of a data file, for each scope that has some.
    pub fn equalities(&self, data: &'a ManifestEntry) -> Vec<(DeleteScope<'a>, &[&'a ManifestEntry])> {
        let newer = |scope: DeleteScope<'a>| {
            let all = self.equalities.get(&scope)?;
            let newer = &all[..all.partition_point(|delete| delete.sequence > data.sequence)];
            (!newer.is_empty()).then_some((scope, newer))
        };
        [None, scope(data)].into_iter().filter_map(newer).collect()
    }

    /// Returns whether any delete file applies to a data file.
    pub fn applies_to(&self, data: &'a ManifestEntry) -> bool {
        !self.positions(data).is_empty() || !self.equalities(data).is_empty()
    }
}

/// Returns the partition of a file.
pub fn scope(entry: &ManifestEntry) -> DeleteScope<'_> {
    Some((entry.file.spec_id, &entry.file.partition))
}
