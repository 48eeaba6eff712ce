//! The Gram matrix: for all pairs of dimensions, the sum of their products over the rows.
//!
//! A row has at most one category of a feature, so it costs one addition for each pair of *columns*. The
//! columns are the constant 1, the features and the label, in this order.

use std::ops::Range;

use nalgebra::DMatrix;
use thalweg_library::{Result, Subtask};

use crate::{
    dataset::Dataset,
    features::{Feature, add_by_category, category_index, dimensions, with_offsets},
    vectors::{add_scaled, dot},
};

/// The sums over the rows of all subtasks.
pub struct GramMatrix {
    columns: Vec<InputColumn>,
    /// A table for each of the [`pairs`]. That of a column with itself has only the diagonal.
    sums: Vec<f64>,
}

struct InputColumn {
    index: usize,
    dimensions: Range<usize>,
    is_category: bool,
}

impl GramMatrix {
    /// Returns the number of sums that the features need.
    pub fn size(features: &[Feature]) -> usize {
        pairs(&columns(features)).map(|(_, _, table)| table.len()).sum()
    }

    /// Collective: makes one pass over the data.
    pub fn sum(subtask: &mut Subtask, data: &mut Dataset) -> Result<Self> {
        let columns = columns(&data.features);
        let mut sums = vec![0.0; Self::size(&data.features)];
        data.scan(|_, block, labels, rows| {
            let ones = vec![1.0; rows];
            let values =
                Vec::from_iter([&ones[..]].into_iter().chain(block.chunks_exact(rows)).chain([labels]));
            for (left, right, table) in pairs(&columns) {
                let table = &mut sums[table];
                let lefts = values[left.index];
                let rights = values[right.index];
                match (left.is_category, right.is_category) {
                    (false, false) => table[0] += dot(lefts, rights),
                    (true, false) => add_by_category(table, lefts, rights),
                    (false, true) => add_by_category(table, rights, lefts),
                    (true, true) if left.index == right.index => add_by_category(table, lefts, &ones),
                    (true, true) => count_pairs(table, right.dimensions.len(), lefts, rights),
                }
            }
        })?;
        subtask.sum(&mut sums)?;
        Ok(Self { columns, sums })
    }

    /// Returns the product of the matrix and a vector.
    pub fn multiply(&self, vector: &[f64]) -> Vec<f64> {
        let mut product = vec![0.0; vector.len()];
        self.for_each_row(|row, dimensions, sums| {
            product[row] += dot(sums, &vector[dimensions.clone()]);
            if row != dimensions.start {
                add_scaled(&mut product[dimensions], vector[row], sums);
            }
        });
        product
    }

    pub fn to_dense(&self) -> DMatrix<f64> {
        let size = self.columns.iter().map(|column| column.dimensions.len()).sum();
        let mut matrix = DMatrix::zeros(size, size);
        self.for_each_row(|row, dimensions, sums| {
            for (dimension, sum) in dimensions.zip(sums) {
                matrix[(row, dimension)] = *sum;
                matrix[(dimension, row)] = *sum;
            }
        });
        matrix
    }

    /// Visits each row of each table, with its place in the matrix.
    fn for_each_row(&self, mut visit: impl FnMut(usize, Range<usize>, &[f64])) {
        for (left, right, table) in pairs(&self.columns).filter(|(_, _, table)| !table.is_empty()) {
            let width = table.len() / left.dimensions.len();
            for (row, sums) in left.dimensions.clone().zip(self.sums[table].chunks_exact(width)) {
                visit(
                    row,
                    if left.index == right.index { row..row + 1 } else { right.dimensions.clone() },
                    sums,
                );
            }
        }
    }
}

/// Returns the columns, the widest last, so that the rows of the tables are long.
fn columns(features: &[Feature]) -> Vec<InputColumn> {
    let number =
        |index, first: usize| InputColumn { index, dimensions: first..first + 1, is_category: false };
    let mut columns = vec![number(0, 0), number(1 + features.len(), 1 + dimensions(features))];
    columns.extend(with_offsets(features).zip(1..).map(|((feature, offset), index)| InputColumn {
        index,
        dimensions: 1 + offset..1 + offset + feature.dimensions(),
        is_category: feature.categories().is_some(),
    }));
    columns.sort_by_key(|column| column.dimensions.len());
    columns
}

/// Returns each pair of columns once, with the place of its table among the sums.
fn pairs(columns: &[InputColumn]) -> impl Iterator<Item = (&InputColumn, &InputColumn, Range<usize>)> {
    let pairs =
        columns.iter().enumerate().flat_map(|(i, left)| columns[i..].iter().map(move |right| (left, right)));
    pairs.scan(0, |end, (left, right)| {
        let start = *end;
        *end += left.dimensions.len() * if left.index == right.index { 1 } else { right.dimensions.len() };
        Some((left, right, start..*end))
    })
}

fn count_pairs(table: &mut [f64], width: usize, lefts: &[f64], rights: &[f64]) {
    for (left, right) in lefts.iter().zip(rights).filter(|(left, right)| !left.is_nan() && !right.is_nan()) {
        table[category_index(*left) * width + category_index(*right)] += 1.0;
    }
}
