//! The limits of a SQL type that its Arrow type does not record: the length of a string, and the digits of a
//! fractional second.

use super::{Element, RowField, SqlType};

impl SqlType {
    /// Returns the digits of a fractional second, if this is a time or a timestamp.
    pub fn second_digits(&self) -> Option<u8> {
        match self {
            SqlType::Time(digits) | SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => {
                Some(*digits)
            }
            _ => None,
        }
    }

    /// Returns the element of an array, the key and value of a map, or the fields of a row.
    pub fn children(&self) -> Vec<&Element> {
        match self {
            SqlType::Array(element) => vec![element],
            SqlType::Map(key, value) => vec![key, value],
            SqlType::Row(fields) => fields.iter().map(|field| &field.element).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the type at `position` among the [children](Self::children).
    pub fn child(&self, position: usize) -> Option<&SqlType> {
        self.children().get(position).map(|child| &child.sql_type)
    }

    /// Replaces the type of each child. `replace` also gets the child's position.
    pub fn map_children(&self, replace: impl Fn(usize, &SqlType) -> SqlType) -> SqlType {
        let child = |position, old: &Element| Element { sql_type: replace(position, &old.sql_type), ..*old };
        let field = |(position, old): (usize, &RowField)| RowField {
            name: old.name.clone(),
            element: child(position, &old.element),
        };
        match self {
            SqlType::Array(element) => SqlType::Array(Box::new(child(0, element))),
            SqlType::Map(key, value) => SqlType::Map(Box::new(child(0, key)), Box::new(child(1, value))),
            SqlType::Row(fields) => SqlType::Row(fields.iter().enumerate().map(field).collect()),
            _ => self.clone(),
        }
    }

    /// Returns whether the Arrow type has values that this type lacks.
    pub fn has_limits(&self) -> bool {
        self.limits_digits() || *self != self.without_lengths()
    }

    /// Returns whether a time or timestamp at any depth has fewer digits than its Arrow type.
    pub fn limits_digits(&self) -> bool {
        *self != self.with_stored_digits()
    }

    /// Makes all strings unbounded.
    pub fn without_lengths(&self) -> SqlType {
        match self {
            SqlType::Char(_) | SqlType::Varchar(_) => SqlType::String,
            SqlType::Binary(_) | SqlType::Varbinary(_) => SqlType::Bytes,
            _ => self.map_children(|_, child| child.without_lengths()),
        }
    }

    /// Gives all times and timestamps the 3, 6 or 9 digits with which they are stored.
    pub fn with_stored_digits(&self) -> SqlType {
        let stored = |digits: &u8| digits.next_multiple_of(3).max(3);
        match self {
            SqlType::Time(digits) => SqlType::Time(stored(digits)),
            SqlType::Timestamp(digits) => SqlType::Timestamp(stored(digits)),
            SqlType::TimestampLtz(digits) => SqlType::TimestampLtz(stored(digits)),
            _ => self.map_children(|_, child| child.with_stored_digits()),
        }
    }

    /// Returns this type with the tightest limits that admit every type in `sources`. It stays as it is where
    /// a source is of another kind.
    pub fn limited_to(&self, sources: &[&SqlType]) -> SqlType {
        let sources: Vec<&SqlType> =
            sources.iter().copied().filter(|source| **source != SqlType::Null).collect();
        let largest = |limit: fn(&SqlType) -> Option<u32>| {
            sources.iter().copied().map(limit).collect::<Option<Vec<_>>>()?.into_iter().max()
        };
        let digits = largest(|source| source.second_digits().map(u32::from)).map(|digits| digits as u8);
        let limited = match (self, &sources[..]) {
            (SqlType::String | SqlType::Bytes, [first, rest @ ..])
                if rest.iter().all(|other| other == first) =>
            {
                Some((*first).clone())
            }
            (SqlType::String, _) => largest(SqlType::length).map(SqlType::Varchar),
            (SqlType::Bytes, _) => largest(SqlType::length).map(SqlType::Varbinary),
            (SqlType::Time(_), _) => digits.map(SqlType::Time),
            (SqlType::Timestamp(_), _) => digits.map(SqlType::Timestamp),
            (SqlType::TimestampLtz(_), _) => digits.map(SqlType::TimestampLtz),
            _ => {
                return self.map_children(|position, child| {
                    let sources = sources.iter().map(|source| source.child(position).unwrap_or(child));
                    child.limited_to(&sources.collect::<Vec<_>>())
                });
            }
        };
        limited.filter(|limited| limited.to_arrow() == self.to_arrow()).unwrap_or_else(|| self.clone())
    }

    /// Returns whether the limits of `source` already imply those of this type. Flink then trusts the
    /// declaration, and a cast neither cuts nor pads.
    pub fn admits(&self, source: &SqlType) -> bool {
        match (self, source) {
            _ if self == source || !self.has_limits() => true,
            (SqlType::Varchar(limit), SqlType::Char(length) | SqlType::Varchar(length))
            | (SqlType::Varbinary(limit), SqlType::Binary(length) | SqlType::Varbinary(length)) => {
                length <= limit
            }
            (SqlType::Array(_) | SqlType::Map(..) | SqlType::Row(_), _) => {
                let mut children = self.children().into_iter().enumerate();
                children
                    .all(|(at, child)| source.child(at).is_some_and(|source| child.sql_type.admits(source)))
            }
            _ => self
                .second_digits()
                .zip(source.second_digits())
                .is_some_and(|(limit, digits)| digits <= limit),
        }
    }

    fn length(&self) -> Option<u32> {
        use SqlType::{Binary, Char, Varbinary, Varchar};
        match self {
            Char(length) | Varchar(length) | Binary(length) | Varbinary(length) => Some(*length),
            _ => None,
        }
    }
}
