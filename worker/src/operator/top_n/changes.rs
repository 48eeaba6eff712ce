//! Turns the top rows before and after a batch into a changelog. Rows are given by ids, which grow in order
//! of arrival.

use std::cmp::Ordering;

/// The insertion or retraction of one output row.
pub struct Change {
    pub row: u32,
    pub rank: i64,
    pub weight: i64,
}

/// Diffs two lists rank by rank. From `[a, b]` to `[c, a]`, both ranks are updated.
pub fn changes_by_rank(old: &[u32], new: &[u32], skip: usize, changes: &mut Vec<Change>) {
    for at in 0..old.len().max(new.len()) {
        let (before, after) = (old.get(at), new.get(at));
        if before == after {
            continue;
        }
        let rank = (skip + at + 1) as i64;
        changes.extend(before.map(|row| Change { row: *row, rank, weight: -1 }));
        changes.extend(after.map(|row| Change { row: *row, rank, weight: 1 }));
    }
}

/// Diffs two lists as multisets. From `[a, b]` to `[c, a]`, only `b` is retracted and `c` inserted.
pub fn changes_of_set(old: &[u32], new: &[u32], changes: &mut Vec<Change>) {
    let change = |weight| move |row: &u32| Change { row: *row, rank: 0, weight };
    if old == new {
        return;
    }
    if old.len().max(new.len()) == 1 {
        return changes.extend(old.iter().map(change(-1)).chain(new.iter().map(change(1))));
    }
    let sorted = |rows: &[u32]| {
        let mut rows = rows.to_vec();
        rows.sort_unstable();
        rows
    };
    let (old, new) = (sorted(old), sorted(new));
    let (mut old, mut new) = (old.iter().peekable(), new.iter().peekable());
    loop {
        let order = match (old.peek(), new.peek()) {
            (Some(before), Some(after)) => before.cmp(after),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return,
        };
        if order != Ordering::Greater {
            let row = old.next();
            changes.extend(row.filter(|_| order == Ordering::Less).map(change(-1)));
        }
        if order != Ordering::Less {
            let row = new.next();
            changes.extend(row.filter(|_| order == Ordering::Greater).map(change(1)));
        }
    }
}
