//! `COVAR_POP`, `COVAR_SAMP` and `CORR`.
//!
//! The state holds distances from the means, because sums of products lose all digits for values such as Unix
//! times. A sliding frame never subtracts, for the reasons given in `float_frame`.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::{DataType, Field, FieldRef, Float64Type},
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
        utils::format_state_name,
    },
};

/// The columns of the partial state, which savepoints store.
const STATE: [&str; 6] = ["count", "mean_x", "mean_y", "squares_x", "squares_y", "products"];

/// A statistic of pairs of numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Statistic {
    PopulationCovariance,
    SampleCovariance,
    Correlation,
}

impl Statistic {
    /// Returns the aggregate, which takes two DOUBLE arguments.
    pub fn into_udaf(self) -> Arc<AggregateUDF> {
        let signature = Signature::any(2, Volatility::Immutable);
        Arc::new(AggregateUDF::new_from_impl(Covariance { statistic: self, signature }))
    }

    fn of(self, CoMoments { count, squares_x, squares_y, products, .. }: CoMoments) -> Option<f64> {
        match self {
            Self::PopulationCovariance => (count > 0.0).then(|| products / count),
            Self::SampleCovariance => (count > 1.0).then(|| products / (count - 1.0)),
            Self::Correlation if squares_x == 0.0 || squares_y == 0.0 => None,
            Self::Correlation => {
                // One root is more exact than two, but its argument can overflow.
                let squares = squares_x * squares_y;
                let scale =
                    if squares.is_normal() { squares.sqrt() } else { squares_x.sqrt() * squares_y.sqrt() };
                Some((products / scale).clamp(-1.0, 1.0))
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Covariance {
    statistic: Statistic,
    signature: Signature,
}

impl AggregateUDFImpl for Covariance {
    fn name(&self) -> &str {
        "covariance"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let field = |name| Arc::new(Field::new(format_state_name(args.name, name), DataType::Float64, true));
        Ok(STATE.map(field).into())
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Pairs::new(self.statistic, false)))
    }

    fn create_sliding_accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Pairs::new(self.statistic, true)))
    }
}

/// The sums of the squares and products of the distances from the means.
#[derive(Debug, Clone, Copy, Default)]
struct CoMoments {
    count: f64,
    mean_x: f64,
    mean_y: f64,
    squares_x: f64,
    squares_y: f64,
    products: f64,
}

impl CoMoments {
    fn of((x, y): (f64, f64)) -> Self {
        let spread = if x.is_finite() && y.is_finite() { 0.0 } else { f64::NAN };
        Self { count: 1.0, mean_x: x, mean_y: y, squares_x: spread, squares_y: spread, products: spread }
    }

    fn merge(self, other: Self) -> Self {
        if self.count == 0.0 || other.count == 0.0 {
            return if self.count == 0.0 { other } else { self };
        }
        let count = self.count + other.count;
        let distance_x = other.mean_x - self.mean_x;
        let distance_y = other.mean_y - self.mean_y;
        let step_x = distance_x * other.count / count;
        let step_y = distance_y * other.count / count;
        Self {
            count,
            mean_x: self.mean_x + step_x,
            mean_y: self.mean_y + step_y,
            squares_x: self.squares_x + other.squares_x + distance_x * step_x * self.count,
            squares_y: self.squares_y + other.squares_y + distance_y * step_y * self.count,
            products: self.products + other.products + distance_x * step_y * self.count,
        }
    }
}

/// The accumulator. For a sliding frame it is a queue of two stacks.
#[derive(Debug)]
struct Pairs {
    statistic: Statistic,
    slides: bool,
    /// Covers the oldest pairs. The top has the moments of all of these, and each entry below lacks one more.
    older: Vec<CoMoments>,
    /// The moments of the other pairs.
    newer: CoMoments,
    /// Those pairs, if the frame slides.
    newer_pairs: Vec<(f64, f64)>,
}

impl Pairs {
    fn new(statistic: Statistic, slides: bool) -> Self {
        Self { statistic, slides, older: Vec::new(), newer: CoMoments::default(), newer_pairs: Vec::new() }
    }

    fn moments(&self) -> CoMoments {
        self.older.last().copied().unwrap_or_default().merge(self.newer)
    }
}

impl Accumulator for Pairs {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.newer = pairs(values).map(CoMoments::of).fold(self.newer, CoMoments::merge);
        if self.slides {
            self.newer_pairs.extend(pairs(values));
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for _ in pairs(values) {
            if self.older.is_empty() {
                self.newer = CoMoments::default();
                while let Some(pair) = self.newer_pairs.pop() {
                    self.older.push(CoMoments::of(pair).merge(self.moments()));
                }
            }
            self.older.pop();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.slides
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.statistic.of(self.moments())))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let CoMoments { count, mean_x, mean_y, squares_x, squares_y, products } = self.moments();
        Ok([count, mean_x, mean_y, squares_x, squares_y, products].map(ScalarValue::from).into())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for row in (0..states[0].len()).filter(|row| states[0].is_valid(*row)) {
            let [count, mean_x, mean_y, squares_x, squares_y, products] =
                std::array::from_fn(|at| states[at].as_primitive::<Float64Type>().value(row));
            self.newer =
                self.newer.merge(CoMoments { count, mean_x, mean_y, squares_x, squares_y, products });
        }
        Ok(())
    }

    fn size(&self) -> usize {
        size_of::<Self>()
            + self.older.capacity() * size_of::<CoMoments>()
            + self.newer_pairs.capacity() * size_of::<(f64, f64)>()
    }
}

/// Iterates over the rows in which neither argument is NULL.
fn pairs(values: &[ArrayRef]) -> impl Iterator<Item = (f64, f64)> {
    let numbers = |at: usize| values[at].as_primitive::<Float64Type>().iter();
    numbers(0).zip(numbers(1)).filter_map(|(x, y)| x.zip(y))
}
