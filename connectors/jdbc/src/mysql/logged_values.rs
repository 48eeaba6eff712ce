//! Converts a value in a binlog to the one that `types::selected` would have the server send, so that one decoder
//! rounds and refuses both alike.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr},
    panic::{AssertUnwindSafe, catch_unwind},
};

use arrow::datatypes::DataType;
use mysql_async::{Value, binlog::value::BinlogValue, consts::ColumnType};
use mysql_common::io::ParseBuf;

use super::{
    client::Client,
    error::permanent,
    json_text::{self, without_leading_zeros},
    literal::quoted,
    types::Type,
};
use crate::{
    driver::{DriverResult, change_log::ColumnDefinition},
    schema::Column,
};

/// How one column is converted.
pub struct ValueConverter {
    stored: Type,
    type_name: String,
    pub is_unsigned: bool,
    is_string: bool,
    is_binary: bool,
    /// The members of an `ENUM` or a `SET`.
    members: Vec<String>,
    /// The character of each byte, unless the text is UTF-8.
    characters: Vec<char>,
}

/// Returns whether the server's text of the column can be made from a log.
pub fn has_text(column: &Column) -> bool {
    let is_padded = column.type_name.ends_with("zerofill");
    !is_padded && !matches!(Type::of(column), Type::Float | Type::Double | Type::Geometry | Type::Unknown)
}

impl ValueConverter {
    pub async fn new(
        client: &mut Client,
        definition: &ColumnDefinition,
        declared: &DataType,
    ) -> DriverResult<Self> {
        let ColumnDefinition { name, type_name, collation, .. } = definition.clone();
        let column = Column { name, type_name, collation, ..Column::default() };
        let stored = Type::of(&column);
        let is_string = declared.is_string();
        let refuse =
            |why: &str| Err(permanent(format!("column `{}` is {}{why}", column.name, column.type_name)));
        if is_string && !has_text(&column) {
            return refuse(", whose text the log lacks: declare it as a number, or BYTES");
        }
        // A key of this type is read as its number.
        if !stored.can_read(declared) && stored != Type::Enum {
            return refuse(
                " now, which its declared type cannot read: declare the new type, and restore the job",
            );
        }
        let set = column.collation.as_deref().and_then(|name| name.split('_').next()).unwrap_or("binary");
        // The server shows an emoji among the members as `?`.
        if stored == Type::Enum && set == "utf8mb4" && column.type_name.contains('?') {
            return refuse(", whose members the server may not show exactly: leave it out");
        }
        let mut characters = Vec::new();
        if stored == Type::Text && !set.starts_with("utf8") && set != "ascii" {
            let bytes = String::from_iter((0..=255).map(|byte: u8| format!("{byte:02X}")));
            let sql = format!("SELECT CONVERT(x'{bytes}' USING {})", quoted(set));
            characters
                .extend(client.query(&sql).await?.concat().iter().flatten().flat_map(|text| text.chars()));
            if characters.len() != 256 {
                return refuse(&format!(
                    " in the character set `{set}`, which cannot be read from the log: leave it out, or ask its \
                     owner to convert it to `utf8mb4`"
                ));
            }
        }
        Ok(Self {
            stored,
            is_unsigned: matches!(stored, Type::Integer(bits) if bits % 8 == 1),
            is_string,
            is_binary: *declared == DataType::Binary,
            members: if stored == Type::Enum { members(&column.type_name) } else { Vec::new() },
            characters,
            type_name: column.type_name,
        })
    }

    /// Converts a value of `stored_bytes` in the log. Returns `None` if it is damaged or of another type.
    pub fn convert(&self, value: BinlogValue<'_>, stored_bytes: usize) -> Option<Value> {
        let value = match value {
            BinlogValue::Value(value) => value,
            BinlogValue::Jsonb(json) => {
                return without_panic(|| json_text::of(&json, stored_bytes)).ok().map(Value::from);
            }
            BinlogValue::JsonDiff(_) => return None,
        };
        let number = |bytes: &[u8]| bytes.iter().fold(0u64, |high, byte| (high << 8) | u64::from(*byte));
        Some(match (self.stored, value) {
            (Type::Integer(_), Value::Int(number)) if self.is_string => number.to_string().into(),
            (Type::Integer(_), Value::UInt(number)) if self.is_string => number.to_string().into(),
            (Type::Year, Value::Bytes(text)) => {
                let year =
                    std::str::from_utf8(&text).ok()?.parse().ok().filter(|year| *year != 1900).unwrap_or(0);
                if self.is_string { format!("{year:04}").into() } else { Value::Int(year) }
            }
            (Type::Bit(_), Value::Bytes(bytes)) if !self.is_binary => Value::UInt(number(&bytes)),
            (Type::Decimal(..), Value::Bytes(text)) if self.is_string => {
                without_leading_zeros(std::str::from_utf8(&text).ok()?)?.into()
            }
            (Type::Text, Value::Bytes(bytes)) if !self.characters.is_empty() => {
                String::from_iter(bytes.iter().map(|byte| self.characters[usize::from(*byte)])).into()
            }
            (Type::Enum, Value::Int(0)) if self.is_string => "".into(),
            (Type::Enum, Value::Int(member)) if self.is_string => {
                self.members.get(member as usize - 1)?.into()
            }
            (Type::Enum, Value::Bytes(mut bits)) => {
                bits.reverse();
                let bits = number(&bits);
                let set = self.members.iter().enumerate().filter(|(bit, _)| (bits >> bit) & 1 == 1);
                let set = Vec::from_iter(set.map(|(_, member)| member.as_str()));
                if self.is_string { set.join(",").into() } else { Value::UInt(bits) }
            }
            (Type::Binary | Type::Formatted, Value::Bytes(bytes)) => self.padded(bytes)?,
            (Type::Timestamp(_), Value::Int(seconds)) => Value::Int(seconds * 1_000_000),
            (Type::Timestamp(_), Value::Bytes(text)) => {
                let text = std::str::from_utf8(&text).ok()?;
                let (seconds, micros) = text.split_once('.').unwrap_or((text, "0"));
                // `mysql_common` takes the seconds for signed, and MariaDB's go up to 2106.
                Value::Int(
                    i64::from(seconds.parse::<i64>().ok()? as u32) * 1_000_000
                        + micros.parse::<i64>().ok()?,
                )
            }
            (Type::Date, Value::Date(year, month, day, ..)) if self.is_string => {
                format!("{year:04}-{month:02}-{day:02}").into()
            }
            (Type::DateTime(digits), Value::Date(year, month, day, hour, minute, second, micros))
                if self.is_string =>
            {
                format!(
                    "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{}",
                    fraction(micros, digits)
                )
                .into()
            }
            (Type::Time(digits), Value::Time(is_negative, days, hour, minute, second, micros))
                if self.is_string =>
            {
                let sign = if is_negative { "-" } else { "" };
                let hours = days * 24 + u32::from(hour);
                format!("{sign}{hours:02}:{minute:02}:{second:02}{}", fraction(micros, digits)).into()
            }
            (_, value) => value,
        })
    }

    /// The log leaves out the zeros at the end of a value with a fixed length.
    fn padded(&self, mut bytes: Vec<u8>) -> Option<Value> {
        let length = match self.type_name.as_str() {
            "uuid" | "inet6" => 16,
            "inet4" => 4,
            name => name
                .strip_prefix("binary(")
                .and_then(|rest| rest.trim_end_matches(')').parse().ok())
                .unwrap_or(0),
        };
        bytes.resize(bytes.len().max(length), 0);
        Some(match self.type_name.as_str() {
            "uuid" => uuid::Uuid::from_slice(&bytes).ok()?.to_string().into(),
            "inet6" => inet6(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?)).into(),
            "inet4" => Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?).to_string().into(),
            _ => Value::Bytes(bytes),
        })
    }
}

/// Unlike RFC 5952, MariaDB also shortens a single zero, and ends `::a.b.c.d` as an IPv4 address.
fn inet6(address: Ipv6Addr) -> String {
    let text = address.to_string();
    match address.to_ipv4() {
        Some(short) if address.segments()[5] == 0 && address.segments()[6] != 0 => format!("::{short}"),
        _ if text.contains("::") => text,
        _ => match format!(":{text}:").split_once(":0:") {
            Some((before, after)) => format!("{}::{}", before.trim_matches(':'), after.trim_matches(':')),
            None => text,
        },
    }
}

/// Reads the next value of a row that is not NULL.
pub fn read<'a>(
    row: &mut ParseBuf<'a>,
    kind: ColumnType,
    metadata: &'a [u8],
    is_unsigned: bool,
) -> io::Result<BinlogValue<'a>> {
    match (kind, metadata) {
        // `mysql_common` overflows on a negative time with one or two decimals.
        (ColumnType::MYSQL_TYPE_TIME2, [digits @ 0..=6]) => {
            let fraction_bytes = usize::from(digits.div_ceil(2));
            let bytes = row.checked_eat(3 + fraction_bytes).ok_or(io::ErrorKind::UnexpectedEof)?;
            let stored = bytes.iter().fold(0i64, |high, byte| (high << 8) | i64::from(*byte));
            let signed = stored - (0x80_0000 << (8 * fraction_bytes));
            let clock = (signed.abs() >> (8 * fraction_bytes)) as u32;
            let micros =
                (signed.abs() % (1 << (8 * fraction_bytes))) as u32 * 100u32.pow(3 - fraction_bytes as u32);
            let hours = clock >> 12;
            let [hour, minute, second] = [hours % 24, (clock >> 6) % 64, clock % 64].map(|part| part as u8);
            Ok(BinlogValue::Value(Value::Time(signed < 0, hours / 24, hour, minute, second, micros)))
        }
        (ColumnType::MYSQL_TYPE_INT24, _) if !is_unsigned => {
            let number = row.checked_eat_u24_le().ok_or(io::ErrorKind::UnexpectedEof)?;
            Ok(BinlogValue::Value(Value::Int((i64::from(number) << 40) >> 40)))
        }
        _ => without_panic(|| row.parse((kind, metadata, is_unsigned, false))),
    }
}

/// `mysql_common` panics on some damaged values, such as a decimal whose scale is above its precision.
fn without_panic<T>(parse: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(parse)).unwrap_or_else(|_| Err(io::ErrorKind::InvalidData.into()))
}

/// Returns a point and the first digits of the microseconds, or nothing for no digits.
pub fn fraction(micros: u32, digits: u8) -> String {
    let text = format!(".{micros:06}");
    text[..if digits == 0 { 0 } else { 1 + usize::from(digits.min(6)) }].to_owned()
}

/// Parses `enum('a','it''s')`.
pub fn members(type_name: &str) -> Vec<String> {
    let mut members = Vec::new();
    let mut characters = type_name.chars().peekable();
    while characters.any(|character| character == '\'') {
        let mut member = String::new();
        while let Some(character) = characters.next() {
            member.push(match character {
                '\'' if characters.next_if_eq(&'\'').is_none() => break,
                '\\' => match characters.next() {
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('0') => '\0',
                    other => other.unwrap_or('\\'),
                },
                other => other,
            });
        }
        members.push(member);
    }
    members
}
