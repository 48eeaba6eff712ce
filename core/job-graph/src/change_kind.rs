//! Translates row weights into Flink's row kinds (`+I`, `-U`, `+U`, `-D`) for sinks and clients.

/// Name of the weight column. A weight of `n` adds the row `n` times; a negative weight retracts it.
pub const WEIGHT: &str = "__weight";

/// The kind of a changelog row, like Flink's `RowKind`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    Insert,
    UpdateBefore,
    UpdateAfter,
    Delete,
}

impl ChangeKind {
    /// Returns the short form: `+I`, `-U`, `+U` or `-D`.
    pub fn short(self) -> &'static str {
        match self {
            ChangeKind::Insert => "+I",
            ChangeKind::UpdateBefore => "-U",
            ChangeKind::UpdateAfter => "+U",
            ChangeKind::Delete => "-D",
        }
    }

    /// Returns the long form, such as `UPDATE_BEFORE`.
    pub fn name(self) -> &'static str {
        match self {
            ChangeKind::Insert => "INSERT",
            ChangeKind::UpdateBefore => "UPDATE_BEFORE",
            ChangeKind::UpdateAfter => "UPDATE_AFTER",
            ChangeKind::Delete => "DELETE",
        }
    }
}

/// Expands weights into `(row index, kind)` pairs, one per unit of weight.
///
/// A `-1` directly followed by a `+1` is an update: `[1, -1, 1, -1]` becomes `+I -U +U -D`.
pub fn changes(weights: &[i64]) -> impl Iterator<Item = (usize, ChangeKind)> + '_ {
    let is_replaced = |row: usize| weights[row] == -1 && weights.get(row + 1) == Some(&1);
    weights.iter().enumerate().flat_map(move |(row, weight)| {
        let replaces = row > 0 && is_replaced(row - 1);
        let kind = match (*weight > 0, replaces, is_replaced(row)) {
            (true, true, _) => ChangeKind::UpdateAfter,
            (true, false, _) => ChangeKind::Insert,
            (false, _, true) => ChangeKind::UpdateBefore,
            (false, _, false) => ChangeKind::Delete,
        };
        std::iter::repeat_n((row, kind), usize::try_from(weight.unsigned_abs()).unwrap_or(usize::MAX))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retraction_followed_by_an_insert_is_an_update() {
        let kinds = |weights: &[i64]| {
            let shown: Vec<_> =
                changes(weights).map(|(row, kind)| format!("{row}{}", kind.short())).collect();
            shown.join(" ")
        };
        assert_eq!(kinds(&[1, -1, 1, -1, -1, 1, 2, 0]), "0+I 1-U 2+U 3-D 4-U 5+U 6+I 6+I");
        assert_eq!(kinds(&[-1, 2, -2]), "0-D 1+I 1+I 2-D 2-D");
    }
}
