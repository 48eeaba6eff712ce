//! A subtask's share of the training data, with what all subtasks agree on about the whole.

use arrow::{array::ArrayRef, buffer::Buffer};
use serde::{Deserialize, Serialize};
use thalweg_library::{Blocks, Error, Result, Subtask};

use crate::{
    columns::{self, Encoding},
    features::{self, Feature, category},
    random::{hash_text, mix},
    sample::{Sample, Sampler, Sampling},
    statistics::{self, Input, Statistics},
};

/// The training data. All public fields but `block_rows` are the same in all subtasks.
pub struct Dataset {
    /// The input, with the lengths of its arrays.
    pub input: Input,
    pub features: Vec<Feature>,
    pub label: Option<Feature>,
    /// The number of rows of each class.
    pub class_rows: Vec<f64>,
    /// For each feature, the number of rows of each category, in descending order.
    pub category_rows: Vec<Vec<f64>>,
    pub totals: Totals,
    /// Has the values as they were read.
    pub sample: Sample,
    pub block_rows: Vec<usize>,
    blocks: Blocks,
    /// For each feature and the label, the final index of each category by this subtask's code for it.
    final_codes: Vec<Vec<f64>>,
}

/// Sums over rows.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Totals {
    pub rows: u64,
    pub rows_without_label: u64,
    /// The sum of the hashes of the rows.
    pub digest: u64,
}

impl Dataset {
    /// Collective: reads the whole input.
    pub fn read(subtask: &mut Subtask, mut input: Input, sampling: Sampling) -> Result<Self> {
        let (mut reader, mut waiting, mut totals) = (None, Vec::new(), Totals::default());
        while let Some(batch) = subtask.read()? {
            let arrays = input.labelled_rows(&batch)?;
            totals.rows += arrays[0].len() as u64;
            totals.rows_without_label += (batch.num_rows() - arrays[0].len()) as u64;
            if reader.is_none() && input.learn_lengths(&arrays) {
                reader = Some(Reader::new(subtask, &input, sampling)?);
            }
            match &mut reader {
                Some(reader) => reader.add(subtask, &input, &arrays)?,
                None => {
                    subtask.reserve(batch.get_array_memory_size(), "the buffer of rows without arrays")?;
                    waiting.push((arrays, batch.get_array_memory_size()));
                }
            }
        }
        let totals = agree_on_input(subtask, &mut input, totals)?;
        let mut reader = reader.map_or_else(|| Reader::new(subtask, &input, sampling), Ok)?;
        for (arrays, bytes) in waiting {
            reader.add(subtask, &input, &arrays)?;
            subtask.release(bytes);
        }
        reader.finish(subtask, input, totals)
    }

    /// Gives categories their final indexes, and scales numbers. A missing number becomes `missing`.
    pub fn standardize(&mut self, missing: f64) -> Result<()> {
        let all = Vec::from_iter(self.features.iter().chain(&self.label).cloned());
        for (index, rows) in self.block_rows.iter().enumerate() {
            self.blocks.update(index, |block| {
                recode(&self.final_codes, block, *rows);
                features::standardize(&all, block, *rows, missing);
            })?;
        }
        Ok(())
    }

    /// Calls `visit` with the features, and each standardized block, its labels and its number of rows.
    pub fn scan(&mut self, mut visit: impl FnMut(&[Feature], &[f64], &[f64], usize)) -> Result<()> {
        for (index, rows) in self.block_rows.iter().enumerate() {
            let block = self.blocks.get(index)?;
            let (block, labels) = block.typed_data().split_at(self.features.len() * rows);
            visit(&self.features, block, labels, *rows);
        }
        Ok(())
    }

    /// Removes a block that was not standardized, and returns it with the final indexes of categories.
    pub fn take(&mut self, subtask: &mut Subtask, index: usize) -> Result<Vec<f64>> {
        let block = self.blocks.take(subtask, index)?;
        let mut block = block.into_vec().unwrap_or_else(|shared| shared.typed_data().to_vec());
        recode(&self.final_codes, &mut block, self.block_rows[index]);
        Ok(block)
    }
}

/// Collective: completes the lengths of arrays, and returns the totals of all subtasks.
fn agree_on_input(subtask: &mut Subtask, input: &mut Input, own: Totals) -> Result<Totals> {
    let lengths = Vec::from_iter(input.columns.iter().map(|column| column.width()));
    let mut totals = Totals::default();
    for (other, lengths) in gather(subtask, &(own, lengths))? {
        totals.rows += other.rows;
        totals.rows_without_label += other.rows_without_label;
        for (column, length) in input.columns.iter_mut().zip(lengths) {
            match column.width() {
                0 => column.encoding = Encoding::Array { length },
                known if length > 0 && length != known => column.refuse_length(length)?,
                _ => {}
            }
        }
    }
    if let (0, 1.., Some(label)) = (totals.rows, totals.rows_without_label, input.split().1) {
        refuse!("the label `{}` is NULL or NaN in all rows, so there is nothing to train on", label.name);
    } else if totals.rows == 0 {
        refuse!("the query returned no rows, so there is nothing to train on");
    } else if let Some(column) = input.columns.iter().find(|column| column.width() == 0) {
        refuse!("all arrays of the column `{}` are NULL or empty: leave it out of the query", column.name);
    }
    Ok(totals)
}

/// Collective: returns the value of each subtask.
fn gather<T: Serialize + for<'de> Deserialize<'de>>(subtask: &mut Subtask, own: &T) -> Result<Vec<T>> {
    let messages = subtask.gather(Buffer::from_vec(serde_json::to_vec(own).map_err(internal)?))?;
    messages.iter().map(|message| serde_json::from_slice(message).map_err(internal)).collect()
}

/// Wraps an error with JSON that this crate has written.
pub fn internal(error: serde_json::Error) -> Error {
    Error::Engine(error.into())
}

fn recode(final_codes: &[Vec<f64>], block: &mut [f64], rows: usize) {
    for (codes, values) in final_codes.iter().zip(block.chunks_exact_mut(rows)) {
        if !codes.is_empty() {
            values
                .iter_mut()
                .for_each(|value| *value = category(*value).map_or(f64::NAN, |code| codes[code]));
        }
    }
}

/// Stores a subtask's rows, before the subtasks have agreed on the features.
struct Reader {
    statistics: Vec<Statistics>,
    /// For each feature, the hash of each category.
    category_hashes: Vec<Vec<u64>>,
    sampler: Sampler,
    seed: u64,
    digest: u64,
    blocks: Blocks,
    block_rows: Vec<usize>,
}

impl Reader {
    fn new(subtask: &mut Subtask, input: &Input, sampling: Sampling) -> Result<Self> {
        let statistics = statistics::empty(input)?;
        Ok(Self {
            category_hashes: vec![Vec::new(); statistics.len()],
            sampler: Sampler::new(subtask, sampling, statistics.len())?,
            statistics,
            seed: sampling.seed,
            digest: 0,
            blocks: Blocks::default(),
            block_rows: Vec::new(),
        })
    }

    fn add(&mut self, subtask: &mut Subtask, input: &Input, arrays: &[ArrayRef]) -> Result<()> {
        let code = |feature: usize, name: &str| self.statistics[feature].code(name, input);
        for block in columns::encode(&input.columns, arrays, code)? {
            let rows = block.len() / self.statistics.len();
            self.statistics
                .iter_mut()
                .zip(block.chunks_exact(rows))
                .for_each(|(sums, values)| sums.add(values));
            let hashes = self.hash_rows(&block, rows);
            self.digest = hashes.iter().fold(self.digest, |sum, hash| sum.wrapping_add(*hash));
            self.sampler.add(&block, &hashes);
            self.block_rows.push(rows);
            self.blocks.push(subtask, Buffer::from_vec(block))?;
        }
        Ok(())
    }

    fn hash_rows(&mut self, block: &[f64], rows: usize) -> Vec<u64> {
        let mut hashes = vec![self.seed; rows];
        let features = self.statistics.iter().zip(&mut self.category_hashes);
        for ((statistics, known), values) in features.zip(block.chunks_exact(rows)) {
            known.extend(statistics.categories()[known.len()..].iter().map(|(name, _)| hash_text(name)));
            let rows = hashes.iter_mut().zip(values);
            match known.is_empty() {
                true => rows.for_each(|(hash, value)| *hash = mix(*hash, value.to_bits())),
                false => rows.for_each(|(hash, value)| {
                    *hash = mix(*hash, category(*value).map_or(value.to_bits(), |code| known[code]));
                }),
            }
        }
        hashes.iter().map(|hash| mix(*hash, 0)).collect()
    }

    /// Collective: merges the statistics and the samples.
    fn finish(self, subtask: &mut Subtask, input: Input, mut totals: Totals) -> Result<Dataset> {
        let mut merged = statistics::empty(&input)?;
        for (digest, other) in gather(subtask, &(self.digest, self.statistics.clone()))? {
            totals.digest = totals.digest.wrapping_add(digest);
            merged.iter_mut().zip(&other).try_for_each(|(merged, other)| merged.merge(other, &input))?;
        }
        let mut features = Vec::new();
        let mut final_codes = Vec::new();
        let mut category_rows = Vec::new();
        for (merged, own) in merged.iter_mut().zip(&self.statistics) {
            let (feature, codes) = merged.to_feature(&input)?;
            let mut indexes = vec![0.0; codes.len()];
            codes.iter().enumerate().for_each(|(index, code)| indexes[*code] = index as f64);
            let final_code = |(name, _): &(String, u64)| Ok(indexes[merged.code(name, &input)? as usize]);
            final_codes.push(own.categories().iter().map(final_code).collect::<Result<_>>()?);
            category_rows.push(Vec::from_iter(codes.iter().map(|code| merged.categories()[*code].1 as f64)));
            features.push(feature);
        }
        let label = input.label_index.and_then(|_| features.pop());
        let class_rows = input.label_index.and_then(|_| category_rows.pop()).unwrap_or_default();
        if let Some(label) = &label
            && let Some([class]) = label.categories()
        {
            refuse!(
                "the label `{}` is `{class}` in all rows, but a classifier needs two classes",
                label.name()
            );
        }
        let sample = self.sampler.gather(subtask, |row| recode(&final_codes, row, 1))?;
        let Self { blocks, block_rows, .. } = self;
        Ok(Dataset {
            input,
            features,
            label,
            class_rows,
            category_rows,
            totals,
            sample,
            block_rows,
            blocks,
            final_codes,
        })
    }
}
