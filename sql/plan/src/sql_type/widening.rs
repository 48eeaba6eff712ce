//! Decides whether a change of a column's type keeps all of its values.

use super::SqlType;

impl SqlType {
    /// Returns whether this type has every value of `other`, with the same meaning.
    pub fn holds(&self, other: &SqlType) -> bool {
        use SqlType::*;
        if let Some((own, given)) = self.digits().zip(other.digits()) {
            let is_same_kind = matches!(self, Decimal(..)) || !matches!(other, Decimal(..));
            return is_same_kind && own.0 >= given.0 && own.1 >= given.1;
        }
        match (self, other) {
            (String, Char(_) | Varchar(_)) | (Bytes, Binary(_) | Varbinary(_)) | (Double, Float) => true,
            (Time(own), Time(given))
            | (Timestamp(own), Timestamp(given))
            | (TimestampLtz(own), TimestampLtz(given)) => own >= given,
            (Array(own), Array(given)) => own.sql_type.holds(&given.sql_type),
            _ => self == other,
        }
    }

    /// Returns the most digits before and after the point of an exact number.
    fn digits(&self) -> Option<(u8, u8)> {
        Some(match *self {
            SqlType::TinyInt => (3, 0),
            SqlType::SmallInt => (5, 0),
            SqlType::Int => (10, 0),
            SqlType::BigInt => (19, 0),
            SqlType::Decimal(precision, scale) => (precision.saturating_sub(scale), scale),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wider_type_holds_the_other() {
        let holds = |one: &str, other: &str| one.parse::<SqlType>().unwrap().holds(&other.parse().unwrap());
        for (wide, narrow) in [
            ("BIGINT", "INT"),
            ("DECIMAL(20, 0)", "BIGINT"),
            ("DECIMAL(12, 4)", "DECIMAL(10, 2)"),
            ("TIMESTAMP(6)", "TIMESTAMP(3)"),
            ("ARRAY<DOUBLE>", "ARRAY<FLOAT>"),
        ] {
            assert!(holds(wide, narrow) && !holds(narrow, wide), "{wide}, {narrow}");
        }
        for (one, other) in [
            ("DECIMAL(10, 4)", "DECIMAL(10, 2)"),
            ("INT", "DECIMAL(9, 0)"),
            ("DOUBLE", "BIGINT"),
            ("STRING", "INT"),
            ("TIMESTAMP_LTZ(6)", "TIMESTAMP(3)"),
        ] {
            assert!(!holds(one, other) && !holds(other, one), "{one}, {other}");
        }
    }
}
