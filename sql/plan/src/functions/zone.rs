//! Time zones, identified as in Java: by region, by offset (`+08:00`, `GMT-08:00`, `UTC+8`), or by a legacy
//! short id such as `PST`.

use chrono::{DateTime, FixedOffset, LocalResult, NaiveDateTime, Offset, TimeDelta, TimeZone, Utc};
use chrono_tz::Tz;
use datafusion::common::config::ConfigOptions;

/// A time zone, which converts between UTC and local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zone {
    /// A constant offset from UTC.
    Fixed(FixedOffset),
    /// A region of the IANA database, with its daylight saving rules.
    Region(Tz),
}

/// Java's short ids that the IANA database lacks or defines differently.
const SHORT_IDS: [(&str, &str); 27] = [
    ("ACT", "Australia/Darwin"),
    ("AET", "Australia/Sydney"),
    ("AGT", "America/Argentina/Buenos_Aires"),
    ("ART", "Africa/Cairo"),
    ("AST", "America/Anchorage"),
    ("BET", "America/Sao_Paulo"),
    ("BST", "Asia/Dhaka"),
    ("CAT", "Africa/Harare"),
    ("CNT", "America/St_Johns"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("EAT", "Africa/Addis_Ababa"),
    ("ECT", "Europe/Paris"),
    ("EST", "-05:00"),
    ("HST", "-10:00"),
    ("IET", "America/Indiana/Indianapolis"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("MIT", "Pacific/Apia"),
    ("MST", "-07:00"),
    ("NET", "Asia/Yerevan"),
    ("NST", "Pacific/Auckland"),
    ("PLT", "Asia/Karachi"),
    ("PNT", "America/Phoenix"),
    ("PRT", "America/Puerto_Rico"),
    ("PST", "America/Los_Angeles"),
    ("SST", "Pacific/Guadalcanal"),
];

/// The first of January and of July 2025, in milliseconds since the Unix epoch.
const SEASONS_MS: [i64; 2] = [1_735_689_600_000, 1_751_328_000_000];

impl Zone {
    /// The UTC time zone.
    pub const UTC: Zone = Zone::Region(Tz::UTC);

    /// Looks up a zone by region name, offset or short id.
    pub fn named(name: &str) -> Option<Zone> {
        let name = SHORT_IDS.iter().find(|(short, _)| *short == name).map_or(name, |(_, long)| long);
        if name == "Z" {
            return Some(Zone::UTC);
        }
        if let Ok(region) = name.parse::<Tz>() {
            return Some(Zone::Region(region));
        }
        let offset = ["GMT", "UTC", "UT"].iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
        parse_offset(offset).map(Zone::Fixed)
    }

    /// Like [`named`](Self::named), but takes an unknown zone for UTC, as Java's `TimeZone` does.
    pub(crate) fn named_or_utc(name: &str) -> Zone {
        Zone::named(name).unwrap_or(Zone::UTC)
    }

    /// Returns the session time zone (`table.local-time-zone`), or UTC if none is set.
    pub fn of_session(config: &ConfigOptions) -> Zone {
        config.execution.time_zone.as_deref().and_then(Zone::named).unwrap_or(Zone::UTC)
    }

    /// Converts a UTC time to local time.
    pub fn local(self, instant: NaiveDateTime) -> NaiveDateTime {
        match self.offset_at(instant) {
            0 => instant,
            seconds => instant + TimeDelta::seconds(seconds.into()),
        }
    }

    /// Converts a UTC time to local time, both in milliseconds since the Unix epoch.
    pub fn local_ms(self, utc_ms: i64) -> i64 {
        let instant = DateTime::from_timestamp_millis(utc_ms).map(|instant| instant.naive_utc());
        instant.map_or(utc_ms, |instant| utc_ms + i64::from(self.offset_at(instant)) * 1000)
    }

    /// Returns the offsets in January and July, which are the same for all names of one zone.
    pub fn seasonal_offsets_min(self) -> [i64; 2] {
        SEASONS_MS.map(|utc_ms| (self.local_ms(utc_ms) - utc_ms) / 60_000)
    }

    /// Converts a local time to UTC.
    ///
    /// An ambiguous time maps to the earlier instant. A time in a daylight saving gap uses the offset before
    /// the gap.
    pub fn instant(self, local: NaiveDateTime) -> NaiveDateTime {
        if self == Zone::UTC {
            return local;
        }
        let Zone::Region(region) = self else {
            return local - TimeDelta::seconds(self.offset_at(local).into());
        };
        match region.from_local_datetime(&local) {
            LocalResult::Single(instant) | LocalResult::Ambiguous(instant, _) => instant.naive_utc(),
            LocalResult::None => {
                let before = local - TimeDelta::hours(3);
                local - TimeDelta::seconds(self.offset_at(self.instant(before)).into())
            }
        }
    }

    /// Returns the offset at a UTC time, in seconds east of UTC.
    pub fn offset_at(self, instant: NaiveDateTime) -> i32 {
        match self {
            Zone::Fixed(offset) => offset.local_minus_utc(),
            Zone::Region(Tz::UTC) => 0,
            Zone::Region(region) => region.offset_from_utc_datetime(&instant).fix().local_minus_utc(),
        }
    }

    /// Returns the zone's abbreviation at a UTC time, for the pattern letter `z`.
    pub fn abbreviation(self, instant: NaiveDateTime) -> String {
        let instant: DateTime<Utc> = instant.and_utc();
        match self {
            Zone::Fixed(offset) => instant.with_timezone(&offset).format("GMT%:z").to_string(),
            Zone::Region(region) => instant.with_timezone(&region).format("%Z").to_string(),
        }
    }
}

/// Parses an offset such as `+8`, `+08`, `+0800` or `+08:00`.
pub fn parse_offset(text: &str) -> Option<FixedOffset> {
    let (sign, digits) = match text.as_bytes().first()? {
        b'+' => (1, &text[1..]),
        b'-' => (-1, &text[1..]),
        _ => return None,
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() > 2 && digits.is_ascii() => digits.split_at(digits.len() - 2),
        None => (digits, "0"),
    };
    let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let valid = (0..=18).contains(&hours) && (0..60).contains(&minutes);
    valid.then(|| FixedOffset::east_opt(sign * (hours * 3600 + minutes * 60))).flatten()
}

#[cfg(test)]
mod tests {
    use chrono::NaiveDate;

    use super::*;

    fn at(hour: u32) -> NaiveDateTime {
        NaiveDate::from_ymd_opt(2021, 7, 1).and_then(|day| day.and_hms_opt(hour, 0, 0)).expect("a valid time")
    }

    #[test]
    fn java_zone_ids_are_recognized() {
        for (name, hour) in [("PST", 7), ("GMT-08:00", 8), ("-08:00", 8), ("UTC", 0), ("UTC-8", 8)] {
            assert_eq!(Zone::named(name).map(|zone| zone.instant(at(0))), Some(at(hour)), "{name}");
        }
        assert_eq!(Zone::named("Nope/Zone"), None);
    }

    #[test]
    fn a_time_in_a_daylight_saving_gap_uses_the_offset_before_it() {
        let skipped =
            NaiveDate::from_ymd_opt(2021, 3, 14).and_then(|day| day.and_hms_opt(2, 30, 0)).expect("a time");
        let zone = Zone::named("America/Los_Angeles").expect("a zone");
        assert_eq!(zone.local(zone.instant(skipped)).to_string(), "2021-03-14 03:30:00");
    }
}
