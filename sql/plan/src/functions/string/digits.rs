//! Rounds and lays out numbers for `PRINTF`. Like Java, it rounds the shortest decimal form of a number half up,
//! so `1.005` has the two decimals `1.01`.

/// A number without its sign, as decimal digits.
#[derive(Debug, Clone)]
pub struct Digits {
    /// The digits from the first that is not zero. Empty for zero.
    digits: Vec<u8>,
    /// The power of ten of the first digit.
    exponent: i64,
}

impl Digits {
    /// Reads a number such as `-12.5` or `1.0E-7`. Returns `None` for NaN and the infinities.
    pub fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once('E').unwrap_or((text, "0"));
        let mantissa = mantissa.trim_start_matches('-');
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = whole.chars().chain(fraction.chars()).skip_while(|digit| *digit == '0');
        let digits: Vec<u8> = digits.map(|digit| Some(digit.to_digit(10)? as u8)).collect::<Option<_>>()?;
        let exponent = exponent.parse::<i64>().ok()? + digits.len() as i64 - fraction.len() as i64 - 1;
        Some(Self { exponent: if digits.is_empty() { 0 } else { exponent }, digits })
    }

    /// Formats as `%f` does.
    pub fn fixed(mut self, decimals: i64) -> String {
        self.round(self.exponent + 1 + decimals);
        self.layout(self.exponent.max(0), 0, decimals)
    }

    /// Formats as `%e` does.
    pub fn scientific(mut self, decimals: i64) -> String {
        self.round(1 + decimals);
        format!("{}e{:+03}", self.layout(self.exponent, self.exponent, decimals), self.exponent)
    }

    /// Formats as `%g` does.
    pub fn general(mut self, significant: i64) -> String {
        self.round(significant);
        match self.exponent {
            exponent if (-4..significant).contains(&exponent) => self.fixed(significant - 1 - exponent),
            _ => self.scientific(significant - 1),
        }
    }

    fn round(&mut self, significant: i64) {
        let Ok(kept) = usize::try_from(significant) else { return self.digits.clear() };
        let rounds_up = self.digits.get(kept).is_some_and(|digit| *digit >= 5);
        self.digits.truncate(kept);
        if !rounds_up {
            return;
        }
        while self.digits.pop_if(|digit| *digit == 9).is_some() {}
        match self.digits.last_mut() {
            Some(digit) => *digit += 1,
            None => *self = Self { digits: vec![1], exponent: self.exponent + 1 },
        }
    }

    /// Writes the digits for the powers of ten from `first` down to `unit`, then a point and the decimals.
    fn layout(&self, first: i64, unit: i64, decimals: i64) -> String {
        let digit = |power: i64| {
            let digit = usize::try_from(self.exponent - power).ok().and_then(|at| self.digits.get(at));
            char::from(b'0' + digit.unwrap_or(&0))
        };
        let (whole, fraction) = ((unit..=first).rev().map(digit), (unit - decimals..unit).rev().map(digit));
        whole.chain((decimals > 0).then_some('.')).chain(fraction).collect()
    }
}
