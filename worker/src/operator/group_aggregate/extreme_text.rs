//! `MIN` and `MAX` of strings over insert-only input.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, StringViewArray},
    datatypes::DataType,
};
use datafusion::error::Result;

use super::accumulators::{Accumulators, Rows};
use crate::state::heap::heap_bytes;

/// The minimum or maximum of each group.
pub struct TextMinMax {
    is_max: bool,
    best: Vec<Option<Box<str>>>,
    text_bytes: usize,
}

impl TextMinMax {
    /// Creates empty state for `MAX` if `is_max`, otherwise for `MIN`.
    pub fn new(is_max: bool) -> Self {
        Self { is_max, best: Vec::new(), text_bytes: 0 }
    }

    fn replace(&mut self, group: usize, text: Option<&str>) {
        let before = std::mem::replace(&mut self.best[group], text.map(Box::from));
        self.text_bytes = self.text_bytes + bytes_of(text) - bytes_of(before.as_deref());
    }
}

fn bytes_of(text: Option<&str>) -> usize {
    text.map_or(0, |text| heap_bytes(text.len()))
}

impl Accumulators for TextMinMax {
    fn resize(&mut self, groups: usize) {
        self.best.resize(groups, None);
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let texts = rows.columns[0].as_string_view();
        rows.each(|row, group, _| {
            let text = texts.value(row);
            let is_better = |best: &str| if self.is_max { text > best } else { text < best };
            if self.best[group].as_deref().is_none_or(is_better) {
                self.replace(group, Some(text));
            }
        });
        Ok(())
    }

    fn merge(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        self.update(&Rows { groups, columns: states, filter: None, weights: None })
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        let texts = groups.iter().map(|group| self.best[*group as usize].as_deref());
        Ok(Arc::new(texts.collect::<StringViewArray>()))
    }

    fn state_types(&self) -> Vec<DataType> {
        vec![DataType::Utf8View]
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.results(groups)?])
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        groups.iter().zip(states[0].as_string_view()).for_each(|(group, text)| self.replace(*group, text));
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.replace(*group as usize, None));
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.best = groups.iter().map(|group| self.best[*group as usize].take()).collect();
        self.text_bytes = self.best.iter().map(|text| bytes_of(text.as_deref())).sum();
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.best.capacity() * size_of::<Option<Box<str>>>() + self.text_bytes
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{Field, Schema};
    use datafusion::{
        functions_aggregate::min_max::{max_udaf, min_udaf},
        physical_expr::{aggregate::AggregateExprBuilder, expressions::col},
    };
    use proptest::prelude::*;

    use super::{super::by_group::ByGroup, *};

    proptest! {
        /// Checkpoints of earlier releases hold the states of DataFusion's accumulators.
        #[test]
        fn states_are_those_of_datafusion(
            rows in prop::collection::vec((0usize..4, prop::option::of("[aZé]{0,14}")), 0..20), is_max: bool
        ) {
            let schema = Arc::new(Schema::new(vec![Field::new("t", DataType::Utf8View, true)]));
            let function = if is_max { max_udaf() } else { min_udaf() };
            let call = AggregateExprBuilder::new(function, vec![col("t", &schema)?]).schema(schema).alias("m");
            let (mut own, mut theirs) = (TextMinMax::new(is_max), ByGroup::new(Arc::new(call.build()?))?);
            let (groups, texts): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
            let columns: [ArrayRef; 1] = [Arc::new(StringViewArray::from(texts))];
            for accumulators in [&mut own as &mut dyn Accumulators, &mut theirs] {
                accumulators.resize(4);
                accumulators.update(&Rows { groups: &groups, columns: &columns, filter: None, weights: None })?;
                accumulators.keep(&[3, 0, 1])?;
                accumulators.clear_groups(&[1])?;
            }
            let states = theirs.states(&[0, 1, 2])?;
            prop_assert_eq!((own.state_types(), &own.states(&[0, 1, 2])?), (theirs.state_types(), &states));
            own.set(&[2, 1, 0], &states)?;
            prop_assert_eq!(&own.results(&[2, 1, 0])?, &states[0]);
        }
    }
}
