//! One column of a row group, with the codes of the window that was last asked for.

use std::{any::Any, ops::Range, sync::Arc};

use arrow::{
    array::{Array, ArrayRef},
    buffer::{BooleanBuffer, NullBuffer},
    compute::concat,
};
use datafusion::error::DataFusionError;
use parquet::errors::{ParquetError, Result};

use super::{
    check::CheckedColumn,
    pages::{OpenPage, Pages},
    selection::Selection,
    validity::Validity,
    values::{Positions, Values},
};

/// Reads windows in ascending order. It need not be asked for each.
pub struct Column {
    pages: Pages,
    page: Option<OpenPage>,
    /// The rows of the row group that `codes` belong to. The page continues after them.
    window: Range<usize>,
    codes: Vec<u32>,
    validity: Validity,
    parts: Vec<Part>,
}

/// Rows of the window whose codes refer to the same values.
struct Part {
    rows: Range<usize>,
    values: Arc<Values>,
    is_plain: bool,
}

impl Column {
    /// Creates a column that has read no page yet.
    pub fn new(pages: Pages) -> Self {
        let (codes, validity, parts) = Default::default();
        Self { pages, page: None, window: 0..0, codes, validity, parts }
    }

    fn skip(&mut self, mut rows: usize) -> Result<()> {
        if self.page.as_ref().is_none_or(|page| page.rows_left <= rows) {
            rows -= self.page.take().map_or(0, |page| page.rows_left);
            rows -= self.pages.skip(rows)?;
        }
        while rows > 0 {
            let page = current(&mut self.page, &mut self.pages)?;
            let count = rows.min(page.rows_left).min(self.codes.len());
            self.validity.reset(count);
            page.read(0, &mut self.codes[..count], &mut self.validity)?;
            rows -= count;
        }
        Ok(())
    }

    /// Returns the dictionary, if it has values and all of the window's codes refer to it.
    fn only_dictionary(&self) -> Option<&Arc<Values>> {
        match self.parts.as_slice() {
            [only] if self.pages.is_dictionary(&only.values) && only.values.len() > 0 => Some(&only.values),
            _ => None,
        }
    }

    fn take_part(&self, part: &Part, rows: Option<&[u32]>) -> Result<ArrayRef> {
        let layout = &self.pages.layout;
        let start = part.rows.start;
        let Some(rows) = rows else {
            let codes = &self.codes[part.rows.clone()];
            let first = self.codes[start] as usize;
            let is_range = part.is_plain && !self.has_nulls();
            let picks =
                if is_range { Positions::Range(first..first + codes.len()) } else { Positions::Codes(codes) };
            return part.values.pick(layout, &picks, self.nulls(|| self.validity.slice(part.rows.clone())));
        };
        let codes: Vec<u32> = rows.iter().map(|row| self.codes[*row as usize]).collect();
        let is_valid = |index: usize| self.validity.is_valid(rows[index] as usize);
        let nulls = self.nulls(|| BooleanBuffer::collect_bool(rows.len(), is_valid));
        part.values.pick(layout, &Positions::Codes(&codes), nulls)
    }

    fn has_nulls(&self) -> bool {
        self.validity.null_count > 0
    }

    fn nulls(&self, valid: impl FnOnce() -> BooleanBuffer) -> Option<NullBuffer> {
        self.has_nulls().then(|| NullBuffer::new(valid())).filter(|nulls| nulls.null_count() > 0)
    }
}

impl CheckedColumn for Column {
    type Error = DataFusionError;

    fn load(&mut self, window: &Range<usize>) -> Result<(), Self::Error> {
        if self.window == *window {
            return Ok(());
        }
        self.codes.resize(window.len(), 0);
        self.skip(window.start - self.window.end)?;
        self.window = window.clone();
        self.validity.reset(window.len());
        self.parts.clear();
        let mut start = 0;
        while start < window.len() {
            let page = current(&mut self.page, &mut self.pages)?;
            let rows = start..window.len().min(start + page.rows_left);
            page.read(start, &mut self.codes[rows.clone()], &mut self.validity)?;
            start = rows.end;
            match self.parts.last_mut().filter(|last| Arc::ptr_eq(&last.values, &page.values)) {
                Some(last) => last.rows.end = rows.end,
                None => self.parts.push(Part {
                    rows,
                    values: Arc::clone(&page.values),
                    is_plain: page.is_plain(),
                }),
            }
        }
        Ok(())
    }

    fn retain(&self, selection: &mut Selection, passes: &[bool], null_passes: bool) {
        // NULLs have code 0, so they need no test of their own if that code has their outcome.
        let differs = self.has_nulls() && passes[0] != null_passes;
        if differs && null_passes {
            return selection
                .retain(&self.codes, |row, code| passes[code as usize] | !self.validity.is_valid(row));
        }
        selection.retain(&self.codes, |_, code| passes[code as usize]);
        if differs {
            selection.retain(&self.codes, |row, _| self.validity.is_valid(row));
        }
    }

    fn take(&self, selection: &Selection) -> Result<ArrayRef, Self::Error> {
        if let [only] = self.parts.as_slice() {
            return Ok(self.take_part(only, selection.rows())?);
        }
        let part = |part: &Part| {
            let position = |rows: &[u32], bound| rows.partition_point(|row| (*row as usize) < bound);
            let rows = selection
                .rows()
                .map(|rows| &rows[position(rows, part.rows.start)..position(rows, part.rows.end)]);
            self.take_part(part, rows)
        };
        let arrays = self.parts.iter().map(part).collect::<Result<Vec<_>>>()?;
        Ok(concat(&arrays.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())
            .map_err(ParquetError::from)?)
    }

    fn dictionary(&self) -> Option<(Arc<dyn Any + Send + Sync>, usize)> {
        self.only_dictionary().map(|values| (Arc::clone(values) as _, values.len()))
    }

    fn entries(&self) -> Option<ArrayRef> {
        let values = self.only_dictionary()?;
        values.pick(&self.pages.layout, &Positions::Range(0..values.len()), None).ok()
    }
}

/// Returns the page that has the next row.
fn current<'a>(page: &'a mut Option<OpenPage>, pages: &mut Pages) -> Result<&'a mut OpenPage> {
    let open = page.take().filter(|page| page.rows_left > 0).map_or_else(|| pages.open(), Ok)?;
    Ok(page.insert(open))
}
