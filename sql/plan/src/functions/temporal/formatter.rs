//! Formats many timestamps with one pattern. Neighbouring rows often share a day or a minute, and then the text.

use chrono::{NaiveDate, NaiveDateTime, Timelike};
use datafusion::common::Result;

use super::java_pattern::{Dialect, Pattern, Resolution};
use crate::functions::zone::Zone;

/// A pattern, and the last text that it gave.
#[derive(Debug)]
pub struct Formatter {
    pattern: Pattern,
    resolution: Resolution,
    zone: Option<Zone>,
    /// The day, and the minute or second in it, for which `text` holds.
    period: Option<(NaiveDate, u32)>,
    text: String,
}

impl Formatter {
    /// Parses a pattern. Its zone fields show `zone`, and fail without one.
    pub fn new(source: &str, dialect: Dialect, zone: Option<Zone>) -> Result<Self> {
        let pattern = Pattern::parse(source, dialect)?;
        Ok(Self { resolution: pattern.resolution(), pattern, zone, period: None, text: String::new() })
    }

    /// Returns the length of the periods within which the text stays the same, if they last a second or more.
    pub fn period_seconds(&self) -> Option<i64> {
        match self.resolution {
            Resolution::Day => Some(86_400),
            Resolution::Minute => Some(60),
            Resolution::Second => Some(1),
            Resolution::Fraction => None,
        }
    }

    /// Appends `date_time` in this format.
    #[inline]
    pub fn format(&mut self, date_time: NaiveDateTime, out: &mut String) -> Result<()> {
        let time = match self.resolution {
            Resolution::Day => 0,
            Resolution::Minute => date_time.num_seconds_from_midnight() / 60,
            Resolution::Second => date_time.num_seconds_from_midnight(),
            Resolution::Fraction => return self.pattern.format(date_time, self.zone, out),
        };
        if self.period != Some((date_time.date(), time)) {
            self.text.clear();
            self.pattern.format(date_time, self.zone, &mut self.text)?;
            self.period = Some((date_time.date(), time));
        }
        out.push_str(&self.text);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::*;

    #[test]
    fn no_letter_shows_a_stale_value() -> Result<()> {
        let zone = Zone::named("Europe/Paris");
        for letter in "yuYMLdDEecaHkKhmsSAnNzZXxOVQqwWFG".chars().map(String::from) {
            let mut formatter = Formatter::new(&letter, Dialect::DateTimeFormatter, zone)?;
            let pattern = Pattern::parse(&letter, Dialect::DateTimeFormatter)?;
            let mut date_time: NaiveDateTime = "2021-03-28T00:00:00".parse().expect("a timestamp");
            for millis in [0, 100, 1_000, 60_000, 3_600_000, 43_200_000, 86_400_000] {
                date_time += TimeDelta::milliseconds(millis);
                let (mut found, mut expected) = (String::new(), String::new());
                formatter.format(date_time, &mut found)?;
                pattern.format(date_time, zone, &mut expected)?;
                assert_eq!(found, expected, "{letter} at {date_time}");
            }
        }
        Ok(())
    }
}
