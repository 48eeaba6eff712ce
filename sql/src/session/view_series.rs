//! What one `CREATE VIEW` leaves to the next, so that a script does not bind its earlier views again for each
//! later one. The plans only give new views their columns: a job binds its views anew.

use std::sync::{Mutex, PoisonError};

use datafusion::execution::SessionState;
use thalweg_graph::Options;

use super::Session;
use crate::{bind::ViewCache, catalog::Catalogs, deep_stack};

/// The views that consecutive statements have bound.
#[derive(Debug)]
pub(super) struct ViewSeries {
    pub state: SessionState,
    pub cache: ViewCache,
    options: Options,
    /// The catalogs after the last statement. Other sessions may change the lasting and external ones.
    catalogs: Catalogs,
}

/// Holds a series between statements. A session shares it with the drafts in which lasting catalogs change.
#[derive(Debug, Default)]
pub(super) struct LastViewSeries(Mutex<Option<Box<ViewSeries>>>);

impl LastViewSeries {
    pub fn take(&self) -> Option<Box<ViewSeries>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Drop for LastViewSeries {
    /// Plans are dropped recursively.
    fn drop(&mut self) {
        if let Some(series) = self.take() {
            deep_stack::call(move || drop(series));
        }
    }
}

impl Session {
    /// Returns the last series if nothing has changed since, and otherwise a new one.
    pub(super) fn take_view_series(&self) -> Box<ViewSeries> {
        match self.view_series.take() {
            Some(last)
                if last.options == self.options && have_equal_objects(&last.catalogs, &self.catalogs) =>
            {
                last
            }
            _ => Box::new(ViewSeries {
                state: self.state(),
                cache: ViewCache::default(),
                options: self.options.clone(),
                catalogs: Catalogs::default(),
            }),
        }
    }

    /// Keeps a series whose newest view is now in the catalogs.
    pub(super) fn keep_view_series(&self, mut series: Box<ViewSeries>) {
        series.catalogs = self.catalogs.clone();
        *self.view_series.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(series);
    }
}

fn have_equal_objects(left: &Catalogs, right: &Catalogs) -> bool {
    left.temporary == right.temporary
        && left.temporary_functions == right.temporary_functions
        && left.temporary_models == right.temporary_models
        && left.catalogs.keys().eq(right.catalogs.keys())
        && left
            .catalogs
            .values()
            .zip(right.catalogs.values())
            .all(|(left, right)| left.databases == right.databases)
}
