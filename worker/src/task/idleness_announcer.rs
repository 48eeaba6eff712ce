//! Announces the end of a source's idleness. Otherwise one task could pass on the next watermark while its
//! sibling still counts as idle, and the rows that this watermark releases in the sibling would be late.

use thalweg_graph::VertexId;

use crate::exchange::event::{Announcement, Signal};

/// Follows the idleness of one subtask of a source, or of one table of a log.
pub struct IdlenessAnnouncer {
    next: Announcement,
    is_idle: bool,
}

impl IdlenessAnnouncer {
    pub fn new(source: VertexId, part: u32) -> Self {
        Self { next: Announcement { source, part: Some(part), sequence: i64::MIN }, is_idle: false }
    }

    /// Returns the signal that must precede an idle marker.
    pub fn before_idle(&mut self) -> Option<Signal> {
        self.is_idle = true;
        (self.next.sequence == i64::MIN).then(|| self.announce())
    }

    /// Returns the signal that must precede a watermark, or the rows of a log.
    pub fn before_progress(&mut self) -> Option<Signal> {
        std::mem::take(&mut self.is_idle).then(|| self.announce())
    }

    fn announce(&mut self) -> Signal {
        let announcement = self.next;
        self.next.sequence += 1;
        Signal::Announcement(announcement)
    }
}
