//! Feeds the first records of text files to a format's schema inference.

use arrow::datatypes::Fields;
use thalweg_connector_core::error::{Error, Result};

use crate::{
    blocks::{Blocks, DamagePolicy, TextRange},
    records::{Framing, line_ends},
    signature,
};

/// Finds the columns that hold all records that it is shown.
pub trait Sample: Send {
    /// Begins a file, given its first bytes.
    fn start_file(&mut self, head: &[u8]) -> Framing;
    /// Widens the columns to hold a record, or fails with the reason why it is malformed.
    fn add(&mut self, record: &[u8]) -> Result<(), String>;
    fn columns(&self) -> Fields;
}

/// Adds the records that start in the first `bytes` of a file to `sample`.
pub async fn add_file(
    sample: &mut dyn Sample,
    file: &TextRange,
    bytes: u64,
    skips_malformed: bool,
) -> Result<()> {
    match add_records(sample, file, bytes, skips_malformed).await {
        // The scan reports the file.
        Err(error) if skips_malformed => error.into_fault().map(drop),
        outcome => outcome,
    }
}

async fn add_records(
    sample: &mut dyn Sample,
    file: &TextRange,
    bytes: u64,
    skips_malformed: bool,
) -> Result<()> {
    let policy = DamagePolicy { verifies: false, tolerates: skips_malformed };
    let mut blocks = Blocks::at_file_start(file, bytes, policy).await?;
    signature::check(&file.url, blocks.head())?;
    let framing = sample.start_file(blocks.head());
    let mut line = 1;
    while blocks.offset < bytes
        && let Some(record) = blocks.next_record(framing).await?
    {
        if let Err(reason) = sample.add(&record)
            && !skips_malformed
        {
            return Err(Error::Invalid(format!(
                "cannot take the columns from `{}`, line {line}: {reason}; correct the file, set the format's \
                 `ignore-parse-errors`, or declare the columns",
                file.url
            )));
        }
        line += line_ends(&record);
    }
    Ok(())
}
