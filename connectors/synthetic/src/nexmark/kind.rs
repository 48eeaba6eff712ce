//! The three Nexmark event kinds and their fields.

use arrow::datatypes::{DataType, TimeUnit};

/// The kind of an event. The discriminant is the value of the `event_type` column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Person = 0,
    Auction = 1,
    Bid = 2,
}

/// All kinds, indexed by discriminant.
pub const KINDS: [Kind; 3] = [Kind::Person, Kind::Auction, Kind::Bid];

/// The type of an event field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldType {
    Number,
    Text,
    /// Either `TIMESTAMP(3)` or `TIMESTAMP_LTZ(3)`.
    Time,
}

/// The name and type of an event field.
pub type Field = (&'static str, FieldType);

use FieldType::{Number, Text, Time};

const PERSON: &[Field] = &[
    ("id", Number),
    ("name", Text),
    ("emailAddress", Text),
    ("creditCard", Text),
    ("city", Text),
    ("state", Text),
    ("dateTime", Time),
    ("extra", Text),
];

const AUCTION: &[Field] = &[
    ("id", Number),
    ("itemName", Text),
    ("description", Text),
    ("initialBid", Number),
    ("reserve", Number),
    ("dateTime", Time),
    ("expires", Time),
    ("seller", Number),
    ("category", Number),
    ("extra", Text),
];

const BID: &[Field] = &[
    ("auction", Number),
    ("bidder", Number),
    ("price", Number),
    ("channel", Text),
    ("url", Text),
    ("dateTime", Time),
    ("extra", Text),
];

impl Kind {
    /// Looks up a kind by name, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        KINDS.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }

    /// Returns the kind's name, which is also the name of its ROW column.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Person => "person",
            Kind::Auction => "auction",
            Kind::Bid => "bid",
        }
    }

    /// Returns all fields that events of this kind have.
    pub fn fields(self) -> &'static [Field] {
        match self {
            Kind::Person => PERSON,
            Kind::Auction => AUCTION,
            Kind::Bid => BID,
        }
    }
}

impl FieldType {
    /// Returns whether the field can be declared with `data_type`.
    pub fn fits(self, data_type: &DataType) -> bool {
        match self {
            Number => *data_type == DataType::Int64,
            Text => *data_type == DataType::Utf8View,
            Time => matches!(data_type, DataType::Timestamp(TimeUnit::Millisecond, _)),
        }
    }

    /// Returns the SQL type name, for error messages.
    pub fn sql(self) -> &'static str {
        match self {
            Number => "BIGINT",
            Text => "STRING",
            Time => "TIMESTAMP(3)",
        }
    }
}
