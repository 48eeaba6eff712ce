//! Corrects the offsets of pages in a footer, where the library would read from the wrong place.

use std::sync::Arc;

use parquet::{
    errors::Result,
    file::{
        metadata::{ColumnChunkMetaData, ParquetMetaData},
        page_index::offset_index::OffsetIndexMetaData,
    },
};

/// Returns the footer with usable offsets. It is copied only if that changes it.
pub fn vetted(footer: Arc<ParquetMetaData>) -> Result<Arc<ParquetMetaData>> {
    // Some Java writers state that a chunk has no dictionary by the offset 0.
    let lacks_dictionary = |chunk: &ColumnChunkMetaData| chunk.dictionary_page_offset() == Some(0);
    let mut indexes = footer.offset_index().into_iter().flatten().zip(footer.row_groups());
    let drops_index =
        indexes.any(|(columns, group)| columns.iter().any(|pages| has_empty_page(pages, group.num_rows())));
    if !drops_index && !footer.row_groups().iter().flat_map(|group| group.columns()).any(lacks_dictionary) {
        return Ok(footer);
    }
    let mut builder = Arc::unwrap_or_clone(footer).into_builder();
    let mut groups = builder.take_row_groups();
    for chunk in groups.iter_mut().flat_map(|group| group.columns_mut()) {
        let dictionary = chunk.dictionary_page_offset().filter(|_| !lacks_dictionary(chunk));
        let mut changed = chunk.clone().into_builder().set_dictionary_page_offset(dictionary);
        if drops_index {
            changed = changed.set_column_index_offset(None).set_offset_index_offset(None);
        }
        *chunk = changed.build()?;
    }
    if drops_index {
        builder = builder.set_column_index(None).set_offset_index(None);
    }
    Ok(Arc::new(builder.set_row_groups(groups).build()))
}

/// The library cannot skip a page that the offset index lists.
fn has_empty_page(pages: &OffsetIndexMetaData, rows: i64) -> bool {
    let first_rows = pages.page_locations().iter().map(|page| page.first_row_index);
    !first_rows.chain([rows]).is_sorted_by(|page, next| page < next)
}
