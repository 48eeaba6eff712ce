//! Where the frame of each row starts or ends. An end is the row after the frame's last one.

use std::borrow::Cow;

use arrow::{array::RecordBatch, buffer::BooleanBuffer, datatypes::Schema};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::{WindowFrameBound, WindowFrameUnits},
    physical_expr::window::WindowExpr,
};

use super::{
    backlog::SharedReservation,
    boundaries::CurrentBatch,
    range::{Offset, RangeOffset, RangeSearch},
};

/// One bound of a frame. `R` first describes a `RANGE` or `GROUPS` offset, and then searches for it.
#[derive(Clone, PartialEq)]
pub enum Bound<R = Offset> {
    PartitionStart,
    PartitionEnd,
    PeersStart,
    PeersEnd,
    /// The distance from the current row.
    Rows(isize),
    Range(R),
}

impl Bound {
    /// Returns the start and the end of a call's frame, or `None` if one is not computed here.
    pub fn of_frame(call: &dyn WindowExpr, input: &Schema) -> Option<[Self; 2]> {
        let frame = call.get_window_frame();
        Some([
            Self::of(call, &frame.start_bound, false, input)?,
            Self::of(call, &frame.end_bound, true, input)?,
        ])
    }

    fn of(call: &dyn WindowExpr, bound: &WindowFrameBound, is_end: bool, input: &Schema) -> Option<Self> {
        use WindowFrameBound::{CurrentRow, Following, Preceding};
        let units = call.get_window_frame().units;
        let (offset, is_following) = match bound {
            CurrentRow if units == WindowFrameUnits::Rows => return Some(Self::Rows(is_end.into())),
            CurrentRow => return Some(if is_end { Self::PeersEnd } else { Self::PeersStart }),
            Preceding(offset) if offset.is_null() => return (!is_end).then_some(Self::PartitionStart),
            Following(offset) if offset.is_null() => return is_end.then_some(Self::PartitionEnd),
            Preceding(offset) => (offset, false),
            Following(offset) => (offset, true),
        };
        match (units, offset, call.order_by()) {
            (WindowFrameUnits::Rows, ScalarValue::UInt64(Some(rows)), _) => {
                let rows = isize::try_from(*rows).unwrap_or(isize::MAX);
                Some(Self::Rows(if is_following { rows } else { -rows }.saturating_add(is_end.into())))
            }
            (WindowFrameUnits::Range, _, [key]) => {
                RangeOffset::of(key, offset, is_following, is_end, input).map(Offset::Range).map(Self::Range)
            }
            (WindowFrameUnits::Groups, ScalarValue::UInt64(Some(groups)), _) => {
                let distance = if is_following { i128::from(*groups) } else { -i128::from(*groups) };
                Some(Self::Range(Offset::Groups(distance + i128::from(is_end))))
            }
            _ => None,
        }
    }

    /// Prepares the bound for one run.
    pub fn start(&self, memory: &SharedReservation) -> Bound<RangeSearch> {
        match self {
            Self::PartitionStart => Bound::PartitionStart,
            Self::PartitionEnd => Bound::PartitionEnd,
            Self::PeersStart => Bound::PeersStart,
            Self::PeersEnd => Bound::PeersEnd,
            Self::Rows(distance) => Bound::Rows(*distance),
            Self::Range(offset) => Bound::Range(RangeSearch::new(offset, memory)),
        }
    }
}

impl Bound<RangeSearch> {
    /// Adds a batch with some rows, given those that start a partition and those that start a group of peers.
    pub fn push(&mut self, batch: &RecordBatch, starts: &[BooleanBuffer; 2]) -> Result<()> {
        if let Self::Range(search) = self { search.push(batch, starts) } else { Ok(()) }
    }

    /// Returns whether a row's bound can lie before that of an earlier row.
    pub fn moves_back(&self) -> bool {
        matches!(self, Self::Range(search) if search.moves_back())
    }

    /// Returns whether the bounds of the oldest waiting batch have arrived, if its last partition goes on for
    /// at least `later_rows`.
    pub fn is_known(&self, later_rows: usize, peers_have_ended: bool) -> bool {
        match self {
            Self::PartitionStart | Self::PeersStart => true,
            Self::PartitionEnd => false,
            Self::PeersEnd => peers_have_ended,
            Self::Rows(distance) => *distance <= later_rows as isize + 1,
            Self::Range(search) => search.is_known(),
        }
    }

    /// Returns the bound of each row, which is within the row's partition or at its end.
    pub fn pop<'a>(&mut self, current: &'a CurrentBatch) -> Result<Cow<'a, [usize]>> {
        let CurrentBatch { rows, partitions, peers, .. } = current;
        Ok(match self {
            Self::PartitionStart => Cow::from(&partitions.starts),
            Self::PartitionEnd => Cow::from(&partitions.ends),
            Self::PeersStart => Cow::from(&peers.starts),
            Self::PeersEnd => Cow::from(&peers.ends),
            Self::Rows(distance) => {
                let rows = rows.clone().zip(&partitions.starts).zip(&partitions.ends);
                rows.map(|((row, start), end)| row.saturating_add_signed(*distance).max(*start).min(*end))
                    .collect()
            }
            Self::Range(search) => search.pop(current)?.into(),
        })
    }
}
