//! Formats the fields of a text log, which may quote users' data, so that each event is one line.

use std::fmt;

use thalweg_graph::{escape, secret::masked_urls};
use tracing_subscriber::{
    field::RecordFields,
    fmt::{
        FormatFields,
        format::{DefaultFields, Writer},
    },
};

/// Like the default format, with control characters escaped and the passwords of URLs masked.
pub struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::line(&masked_urls(&text)))
    }
}
