//! Chooses the data files that `rewrite_data_files` replaces.
//!
//! The choice depends only on a snapshot and the settings, so the job's scan and its commit each make it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    delete_index::{DeleteIndex, scope},
    manifest::entry::{FileContent, ManifestEntry},
    pin::{HiddenOption, PinnedSnapshot},
    spec::metadata::Metadata,
};

/// The settings of one compaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Compaction {
    pub pin: PinnedSnapshot,
    /// The files of other partition specs are rewritten.
    pub spec_id: i32,
    pub target_file_bytes: u64,
    /// A partition with fewer small files is left alone, unless it has deletes.
    pub input_files_min: usize,
    pub rewrites_all: bool,
}

impl HiddenOption for Compaction {
    const NAME: &'static str = "$compaction";
}

impl Compaction {
    /// Returns the files to rewrite, in groups of one partition and about the target size, oldest first.
    pub fn groups<'a>(
        &self,
        metadata: &Metadata,
        entries: &'a [ManifestEntry],
    ) -> Vec<Vec<&'a ManifestEntry>> {
        let deletes = DeleteIndex::new(metadata, entries);
        let must_be_rewritten = |entry: &'a ManifestEntry| {
            self.rewrites_all || entry.file.spec_id != self.spec_id || deletes.applies_to(entry)
        };
        let is_small = |entry: &ManifestEntry| (entry.file.bytes as u64) < self.target_file_bytes / 4 * 3;
        let mut by_partition = BTreeMap::<_, Vec<_>>::new();
        for entry in entries.iter().filter(|entry| entry.file.content == FileContent::Data) {
            if is_small(entry) || must_be_rewritten(entry) {
                by_partition.entry(scope(entry)).or_default().push(entry);
            }
        }
        let mut groups = Vec::new();
        for mut files in by_partition.into_values() {
            if files.len() >= self.input_files_min.max(2)
                || files.iter().any(|entry| must_be_rewritten(entry))
            {
                files.sort_by_key(|entry| (entry.sequence, &entry.file.path));
                groups.extend(self.packed(files));
            }
        }
        groups
    }

    fn packed<'a>(&self, files: Vec<&'a ManifestEntry>) -> Vec<Vec<&'a ManifestEntry>> {
        let (mut groups, mut group, mut bytes) = (Vec::new(), Vec::new(), 0_u64);
        for entry in files {
            group.push(entry);
            bytes = bytes.saturating_add(entry.file.bytes as u64);
            if bytes >= self.target_file_bytes {
                groups.push(std::mem::take(&mut group));
                bytes = 0;
            }
        }
        groups.extend((!group.is_empty()).then_some(group));
        groups
    }
}
