//! Amends what `orc-rust` would misread in a stripe: zones that are named as only Java does, and the negative
//! nanoseconds that pyarrow writes before 1970.

use std::collections::HashMap;

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use orc_rust::{
    compression::Compression,
    proto::{column_encoding, stream::Kind},
    reader::AsyncChunkReader,
    schema::RootDataType,
    stripe::{Stripe, StripeMetadata},
};
use thalweg_connector_core::error::Cause;
use thalweg_plan::functions::zone::Zone;

use super::{
    footer::{Footer, decompressed, framed},
    integers::Encoding,
    message::{self, Field},
};
use crate::epoch_time::NANOS_PER_SECOND;

// Field numbers from the specification.
const STRIPE_STREAMS: u64 = 1;
const STRIPE_ENCODINGS: u64 = 2;
const STRIPE_WRITER_ZONE: u64 = 3;
const STREAM_KIND: u64 = 1;
const STREAM_COLUMN: u64 = 2;
const STREAM_LENGTH: u64 = 3;
const ENCODING_KIND: u64 = 1;

const MALFORMED: &str = "a stream of timestamps is malformed";

/// An offset and a length in the file.
type Extent = (u64, u64);

/// Fetches the streams of the `selected` columns.
pub async fn fetch(
    file: impl AsyncChunkReader,
    footer: &Footer,
    selected: &RootDataType,
    stripe: &StripeMetadata,
) -> Result<Stripe, Cause> {
    let mut file = AmendedFile { file, codec: footer.metadata.compression(), replaced: HashMap::new() };
    let place = (stripe.footer_offset(), stripe.footer_length());
    let mut encoded = file.read(place).await?;
    let fields = message::fields(&encoded)?;
    for &column in &footer.may_have_negative_nanos {
        if selected.contains_column_index(column) {
            file.amend_timestamps(&fields, stripe.offset(), column).await?;
        }
    }
    let zone = writer_zone(&fields)?;
    message::put_bytes(&mut encoded, STRIPE_WRITER_ZONE, zone.as_bytes());
    file.replace(place, &encoded);
    Ok(Stripe::new_async(&mut file, &footer.metadata, selected, stripe).await?)
}

/// Returns the writer's zone by its name in the tz database.
fn writer_zone(footer: &[Field<'_>]) -> Result<&'static str, Cause> {
    let field = footer.iter().find(|field| field.number == STRIPE_WRITER_ZONE);
    let name = String::from_utf8_lossy(field.map(|field| field.bytes).unwrap_or_default());
    match Zone::named(&name) {
        // The library skips its conversion of each value only for `UTC`.
        _ if matches!(name.as_ref(), "" | "GMT" | "Etc/UTC") => Ok("UTC"),
        Some(Zone::Region(region)) => Ok(region.name()),
        // Times count from the start of 2015 in the writer's zone, so a fixed offset cancels out.
        Some(Zone::Fixed(_)) => Ok("UTC"),
        None => Err(format!("its writer's time zone `{name}` is unknown").into()),
    }
}

/// Finds a stream of the stripe that starts at `offset`. A missing one is empty.
fn find_stream(footer: &[Field<'_>], mut offset: u64, column: usize, kind: Kind) -> Extent {
    for stream in message::nested(footer, STRIPE_STREAMS) {
        let integer = |number| message::integer(&stream, number);
        if (integer(STREAM_COLUMN), integer(STREAM_KIND)) == (column as u64, kind as u64) {
            return (offset, integer(STREAM_LENGTH));
        }
        offset = offset.saturating_add(integer(STREAM_LENGTH));
    }
    (offset, 0)
}

/// A file in which some footers and streams are replaced.
struct AmendedFile<F> {
    file: F,
    codec: Option<Compression>,
    replaced: HashMap<Extent, Bytes>,
}

impl<F: AsyncChunkReader> AmendedFile<F> {
    async fn amend_timestamps(
        &mut self,
        footer: &[Field<'_>],
        offset: u64,
        column: usize,
    ) -> Result<(), Cause> {
        let is_version_2 = message::nested(footer, STRIPE_ENCODINGS).nth(column).is_some_and(|encoding| {
            message::integer(&encoding, ENCODING_KIND) == column_encoding::Kind::DirectV2 as u64
        });
        let [signed, unsigned] = [true, false].map(|is_signed| Encoding { is_version_2, is_signed });
        let [data, secondary] =
            [Kind::Data, Kind::Secondary].map(|kind| find_stream(footer, offset, column, kind));
        let mut nanos = unsigned.decode(&self.read(secondary).await?).ok_or(MALFORMED)?;
        if nanos.iter().all(|nanos| *nanos >= 0) {
            return Ok(());
        }
        let mut seconds = signed.decode(&self.read(data).await?).ok_or(MALFORMED)?;
        for (seconds, nanos) in seconds.iter_mut().zip(&mut nanos).filter(|(_, nanos)| **nanos < 0) {
            // The low three bits tell how many decimal zeros were cut off.
            let zeros = (*nanos & 7) as u32;
            let negative = (*nanos >> 3) * 10_i64.pow(zeros + zeros.min(1));
            // Two seconds are borrowed: one here, and one that readers take off fractional times before 1970.
            (*seconds, *nanos) = (*seconds - 1, (negative + 2 * NANOS_PER_SECOND) << 3);
        }
        self.replace(data, &signed.encode(&seconds));
        self.replace(secondary, &unsigned.encode(&nanos));
        Ok(())
    }

    async fn read(&mut self, (offset, length): Extent) -> Result<Vec<u8>, Cause> {
        decompressed(self.file.get_bytes(offset, length).await?, self.codec)
    }

    fn replace(&mut self, place: Extent, plain: &[u8]) {
        self.replaced.insert(place, framed(plain, self.codec.is_some()).into());
    }
}

impl<F: AsyncChunkReader> AsyncChunkReader for AmendedFile<F> {
    fn len(&mut self) -> BoxFuture<'_, std::io::Result<u64>> {
        self.file.len()
    }

    fn get_bytes(&mut self, offset: u64, length: u64) -> BoxFuture<'_, std::io::Result<Bytes>> {
        match self.replaced.get(&(offset, length)) {
            Some(bytes) => std::future::ready(Ok(bytes.clone())).boxed(),
            None => self.file.get_bytes(offset, length),
        }
    }
}
