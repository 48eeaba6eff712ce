//! Checksums, Base64, and numbers as text: `crc32`, `base64`, `unbase64`, `conv` and `format_number`.

use std::iter::{repeat_n, successors};

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Decimal128Type, Int64Type},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use datafusion::common::{Result, exec_err};
use thalweg_hiveql::Dialect;
use thalweg_plan::functions::{
    argument::{Call, Kind, binaries, numbers, texts},
    builtin::Builtin,
    numerals::push_decimal,
};

use super::declare::{both, one, or_null};

/// The bytes that make a line of 76 characters, as MIME has them.
const BASE64_LINE_BYTES: usize = 57;
/// The most decimals that Java's `DecimalFormat` writes for a DOUBLE.
const DECIMALS_MAX: usize = 340;

/// Returns the kernels of this file.
pub fn functions() -> Vec<Builtin> {
    [
        one("hive_crc32", crc32, &[Kind::TextOrBytes], DataType::Int64),
        one("spark_base64", base64_lines, &[Kind::TextOrBytes], DataType::Utf8View),
        both!(unbase64, &[Kind::Text], DataType::Binary),
        both!(conv, &[Kind::Text, Kind::Integer, Kind::Integer], DataType::Utf8View),
        one("hive_format_number", format_number, &[Kind::Number, Kind::Integer], DataType::Utf8View),
    ]
    .concat()
}

fn crc32(call: &Call) -> Result<ArrayRef> {
    let bytes = call.bytes(0)?;
    numbers::<Int64Type>(call.rows, |row| Ok(bytes.get(row).map(|bytes| crc32fast::hash(bytes).into())))
}

fn base64_lines(call: &Call) -> Result<ArrayRef> {
    let bytes = call.bytes(0)?;
    texts(call.rows, |row, out| {
        for line in or_null!(bytes.get(row)).chunks(BASE64_LINE_BYTES) {
            if !out.is_empty() {
                out.push_str("\r\n");
            }
            STANDARD.encode_string(line, out);
        }
        Ok(Some(()))
    })
}

/// Both engines skip foreign characters. Hive also reads the alphabet for URLs.
fn unbase64(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let value = |digit: u8| match (digit, dialect) {
        (b'A'..=b'Z', _) => Some(digit - b'A'),
        (b'a'..=b'z', _) => Some(digit - b'a' + 26),
        (b'0'..=b'9', _) => Some(digit - b'0' + 52),
        (b'+', _) | (b'-', Dialect::Hive) => Some(62),
        (b'/', _) | (b'_', Dialect::Hive) => Some(63),
        _ => None,
    };
    binaries(call.rows, |row, out| {
        let digits = or_null!(text.get(row)).bytes().take_while(|digit| *digit != b'=');
        let mut bits = 0_u32;
        for (index, value) in digits.filter_map(value).enumerate() {
            bits = (bits << 6) | u32::from(value);
            if index % 4 > 0 {
                out.push((bits >> (6 - 2 * (index % 4))) as u8);
            }
        }
        Ok(Some(()))
    })
}

/// Reads the leading digits as an unsigned number of 64 bits. A negative target base asks for a signed result.
fn conv(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let sources = call.integers(1)?;
    let targets = call.integers(2)?;
    texts(call.rows, |row, out| {
        let text =
            text.get(row).map(|text| if dialect == Dialect::Spark { text.trim_matches(' ') } else { text });
        let text = or_null!(text.filter(|text| dialect == Dialect::Hive || !text.is_empty()));
        let source = or_null!(sources.get(row).filter(|base| (2..=36).contains(base))) as u32;
        let target = or_null!(targets.get(row).filter(|base| (2..=36).contains(&base.unsigned_abs())));
        if text.is_empty() {
            return exec_err!(
                "`conv` of an empty string is not supported, because Hive's result depends on earlier rows; pass \
                 nullif(text, '')"
            );
        }
        let has_minus = text.starts_with('-');
        let digits = text[usize::from(has_minus)..].chars().map_while(|digit| digit.to_digit(source));
        let mut value = digits
            .fold(0_u64, |value, digit| value.saturating_mul(source.into()).saturating_add(digit.into()));
        let signed = value.cast_signed();
        if target < 0 {
            out.extend((has_minus || signed < 0).then_some('-'));
            value = signed.unsigned_abs();
        } else if has_minus {
            value = if signed < 0 { u64::MAX } else { value.wrapping_neg() };
        }
        let base = target.unsigned_abs();
        let powers =
            successors(Some(base.pow(value.max(1).ilog(base))), |power| (*power > 1).then(|| power / base));
        out.extend(powers.filter_map(|power| char::from_digit((value / power % base) as u32, 36)));
        out.make_ascii_uppercase();
        Ok(Some(()))
    })
}

/// Rounds half to even, and groups the digits by thousands.
fn format_number(call: &Call) -> Result<ArrayRef> {
    let counts = call.integers(1)?;
    let decimals = |row| Some(usize::try_from(counts.get(row)?).ok()?.min(DECIMALS_MAX));
    let DataType::Decimal128(_, scale) = call.arguments[0].data_type() else {
        let values = call.doubles(0)?;
        return texts(call.rows, |row, out| {
            Ok(values.get(row).zip(decimals(row)).map(|(value, decimals)| write_double(value, decimals, out)))
        });
    };
    let values = call.numbers::<Decimal128Type>(0)?;
    texts(call.rows, |row, out| {
        let value = or_null!(values.get(row));
        let decimals = or_null!(decimals(row));
        let kept = decimals.min(scale as usize);
        let unit = 10_i128.pow(scale as u32 - kept as u32);
        let whole = value.abs() / unit;
        let rounds_up = unit > 1 && value.abs() % unit + whole % 2 > unit / 2;
        let mut digits = String::new();
        push_decimal(whole + i128::from(rounds_up), kept, &mut digits);
        out.extend((value < 0).then_some('-'));
        write_grouped(&digits, decimals, out);
        Ok(Some(()))
    })
}

fn write_double(value: f64, decimals: usize, out: &mut String) {
    if value.is_nan() {
        return out.push_str("NaN");
    }
    out.extend(value.is_sign_negative().then_some('-'));
    let shortest = value.abs().to_string();
    match shortest.split_once('.') {
        _ if value.is_infinite() => out.push('∞'),
        Some((_, fraction)) if fraction.len() > decimals => {
            write_grouped(&format!("{:.decimals$}", value.abs()), decimals, out)
        }
        _ => write_grouped(&shortest, decimals, out),
    }
}

fn write_grouped(digits: &str, decimals: usize, out: &mut String) {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    for (index, digit) in whole.char_indices() {
        out.extend((index > 0 && (whole.len() - index).is_multiple_of(3)).then_some(','));
        out.push(digit);
    }
    out.extend((decimals > 0).then_some('.'));
    out.extend(fraction.chars().chain(repeat_n('0', decimals - fraction.len())));
}
