//! The options of `nexmark` tables: those of the public generator, plus `table`, `base-time` and `seed`.

use std::num::NonZeroU64;

use chrono::NaiveDateTime;
use thalweg_connector_core::{
    error::{Error, Result},
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_graph::{options::MemorySize, table::TableDescriptor};

use super::kind::Kind;
use crate::numbered::Numbering;

const CONNECTOR: &str = "nexmark";

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("events.num", ValueType::Number, "Number of events; 0 means unbounded. Default: 0"),
    option("stop-at", ValueType::Text, "A second limit; -1 means none. Default: -1"),
    option("keep-alive", ValueType::Bool, "Keeps a stream running after the last event. Default: `false`"),
    option(
        "first-event.rate",
        ValueType::Number,
        "Events per second of event time. If set, `next-event.rate` must equal it. Default: 10000",
    ),
    option("next-event.rate", ValueType::Number, "Must equal `first-event.rate`"),
    option(
        "max-emit-speed",
        ValueType::Bool,
        "`false` emits a stream at that rate in real time. Default: `true`",
    ),
    option("rate.limited", ValueType::Bool, "`true` emits a stream in real time too. Default: `false`"),
    option("rate.shape", ValueType::OneOf(&["square", "sine"]), NO_EFFECT),
    option("rate.period", ValueType::Duration, NO_EFFECT),
    option("person.proportion", ValueType::Number, "Events per round. Default: 1"),
    option("auction.proportion", ValueType::Number, "Events per round. Default: 3"),
    option("bid.proportion", ValueType::Number, "Events per round. Default: 46"),
    option("person.avg-size", ValueType::Size, "Bytes per event. Default: 200"),
    option("auction.avg-size", ValueType::Size, "Bytes per event. Default: 500"),
    option("bid.avg-size", ValueType::Size, "Bytes per event. Default: 100"),
    option(
        "bid.hot-ratio.auctions",
        ValueType::Number,
        "All but one in N events have the hot auction, bidder or seller. Default: 2",
    ),
    option(
        "bid.hot-ratio.bidders",
        ValueType::Number,
        "All but one in N events have the hot auction, bidder or seller. Default: 4",
    ),
    option(
        "auction.hot-ratio.sellers",
        ValueType::Number,
        "All but one in N events have the hot auction, bidder or seller. Default: 4",
    ),
    option(
        "table",
        ValueType::OneOf(&["events", "person", "auction", "bid"]),
        "`person`, `auction` or `bid`: one kind, with its fields as columns. Default: `events`",
    ),
    option("base-time", ValueType::Text, "Timestamp of the first event. Default: `2015-07-15 00:00:00`"),
    option("seed", ValueType::Number, "The random seed. Default: 0"),
    option("scan.parallelism", ValueType::Number, NO_EFFECT),
];

/// The number of events of each kind per round. Events repeat in rounds of persons, then auctions, then bids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Proportions {
    /// The length of a round.
    pub total: u64,
    /// The count for each kind, indexed by its discriminant.
    pub of: [u64; 3],
}

/// The parsed options of a `nexmark` table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NexmarkOptions {
    /// The event count, and the rate limit for streaming jobs.
    pub numbering: Numbering,
    /// Events per second of event time.
    pub rate: NonZeroU64,
    pub proportions: Proportions,
    /// The average size of a person, an auction and a bid.
    pub bytes: [u32; 3],
    /// All but one in this many bids go to the hot auction.
    pub hot_auctions: u32,
    /// All but one in this many bids come from the hot bidder.
    pub hot_bidders: u32,
    /// All but one in this many auctions come from the hot seller.
    pub hot_sellers: u32,
    /// The single kind selected by the `table` option. `None` gives all kinds, each in its own ROW column.
    pub only: Option<Kind>,
    /// The first event's timestamp, in epoch milliseconds.
    pub base_ms: i64,
    pub seed: u64,
}

impl NexmarkOptions {
    /// Validates and parses the table's options.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        options::check(CONNECTOR, &table.options, OPTIONS)?;
        let options = TableOptions(&table.options);
        let rate = positive(options, "first-event.rate", 10_000)?;
        let next = positive(options, "next-event.rate", rate.get())?;
        if next != rate {
            return Err(Error::Unsupported(format!(
                "a rate that changes is not supported: set `next-event.rate` to `first-event.rate`, {rate}"
            )));
        }
        let paced = options.is_set("rate.limited") || options.value::<bool>("max-emit-speed") == Some(false);
        let numbering = Numbering {
            end: end(options)?,
            rate: paced.then_some(rate.get()),
            stays: options.is_set("keep-alive"),
        };
        Ok(Self {
            numbering,
            rate,
            proportions: proportions(options)?,
            bytes: [("person", 200), ("auction", 500), ("bid", 100)].map(|(kind, default)| {
                let size = options.value::<MemorySize>(&format!("{kind}.avg-size"));
                size.map_or(default, |MemorySize(bytes)| u32::try_from(bytes).unwrap_or(u32::MAX))
            }),
            hot_auctions: ratio(options, "bid.hot-ratio.auctions", 2)?,
            hot_bidders: ratio(options, "bid.hot-ratio.bidders", 4)?,
            hot_sellers: ratio(options, "auction.hot-ratio.sellers", 4)?,
            only: options.text("table").and_then(Kind::named),
            base_ms: base_time(options)?,
            seed: options.value("seed").unwrap_or_default(),
        })
    }

    /// Returns whether the source finishes: it has a last event, and `keep-alive` is off.
    pub fn is_bounded(&self) -> bool {
        self.numbering.end.is_some() && !self.numbering.stays
    }
}

fn positive(options: TableOptions<'_>, name: &str, default: u64) -> Result<NonZeroU64> {
    NonZeroU64::new(options.value(name).unwrap_or(default))
        .ok_or_else(|| Error::InvalidOption(format!("option `{name}` cannot be 0")))
}

fn ratio(options: TableOptions<'_>, name: &str, default: u32) -> Result<u32> {
    let given = positive(options, name, default.into())?.get();
    u32::try_from(given)
        .map_err(|_| Error::InvalidOption(format!("option `{name}` cannot be more than {}", u32::MAX)))
}

/// Returns the event count. As in the public generator, `events.num` = 0 and `stop-at` = -1 mean no limit.
fn end(options: TableOptions<'_>) -> Result<Option<u64>> {
    let stop = options.text("stop-at").unwrap_or("-1");
    let stop: i64 = stop.trim().parse().map_err(|_| {
        Error::InvalidOption(format!("option `stop-at` cannot be `{stop}`: expected an integer"))
    })?;
    let events = options.value::<u64>("events.num").filter(|events| *events > 0);
    Ok(events.into_iter().chain(u64::try_from(stop).ok()).min())
}

/// Keeps a round short enough to generate at once.
const PROPORTION_MAX: u64 = 1 << 20;

fn proportions(options: TableOptions<'_>) -> Result<Proportions> {
    let mut of = [1, 3, 46];
    for (proportion, kind) in of.iter_mut().zip(["person", "auction", "bid"]) {
        let name = format!("{kind}.proportion");
        *proportion = options.value(&name).unwrap_or(*proportion);
        // Bids need auctions and auctions need persons, so only bids can be switched off.
        let least = if kind == "bid" { 0 } else { 1 };
        if !(least..=PROPORTION_MAX).contains(proportion) {
            return Err(Error::InvalidOption(format!(
                "option `{name}` cannot be {proportion}: expected a number from {least} to {PROPORTION_MAX}"
            )));
        }
    }
    Ok(Proportions { total: of.iter().sum(), of })
}

/// The same fixed time as in Apache Beam's Nexmark, so that every run has the same events.
const BASE_TIME: &str = "2015-07-15 00:00:00";

fn base_time(options: TableOptions<'_>) -> Result<i64> {
    let text = options.text("base-time").unwrap_or(BASE_TIME).trim();
    let time = NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f").map_err(|_| {
        Error::InvalidOption(format!(
            "option `base-time` cannot be `{text}`: expected a time such as `{BASE_TIME}`"
        ))
    })?;
    Ok(time.and_utc().timestamp_millis())
}
