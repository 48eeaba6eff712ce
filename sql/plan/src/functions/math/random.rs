//! `RAND` and `RAND_INTEGER`. They use Java's generator, so a seed produces the same sequence as in Flink.
//!
//! A constant seed starts one sequence for each call in each task. A seed from a column starts anew in every row.

use std::{
    hash::{Hash, Hasher},
    sync::{Arc, Mutex, PoisonError},
};

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Float64Type, Int32Type, Int64Type},
};
use datafusion::{
    common::{Result, exec_err},
    logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature},
};

use crate::functions::{
    argument::{Call, Numbers, numbers},
    builtin::Builtin,
};

/// Implements `RAND([seed])` and `RAND_INTEGER([seed,] bound)` for a single batch.
pub fn draw_batch(call: &Call) -> Result<ArrayRef> {
    draw(call, &mut None)
}

/// A call of `RAND` or `RAND_INTEGER` that continues its sequence from batch to batch.
#[derive(Debug)]
pub struct RandomSequence {
    function: Builtin,
    generator: Mutex<Option<Random>>,
}

impl RandomSequence {
    /// The functions of which each call in a decoded plan needs its own instance.
    pub const FUNCTIONS: [&str; 2] = ["rand", "rand_integer"];

    /// Creates an instance of one of the [`FUNCTIONS`](Self::FUNCTIONS).
    pub fn start(name: &str) -> Result<Arc<ScalarUDF>> {
        let function = super::functions().into_iter().find(|function| function.name == name);
        match function.filter(|_| Self::FUNCTIONS.contains(&name)) {
            Some(function) => {
                Ok(Arc::new(ScalarUDF::new_from_impl(Self { function, generator: Mutex::default() })))
            }
            None => exec_err!("the plan calls the unknown function `{name}`"),
        }
    }
}

impl PartialEq for RandomSequence {
    fn eq(&self, other: &Self) -> bool {
        self.function == other.function
    }
}

impl Eq for RandomSequence {}

impl Hash for RandomSequence {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.function.hash(state);
    }
}

impl ScalarUDFImpl for RandomSequence {
    fn name(&self) -> &str {
        self.function.name
    }

    fn signature(&self) -> &Signature {
        self.function.signature()
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.function.return_type(arguments)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let call = Call {
            arguments: &args.args,
            rows: args.number_rows,
            return_type: args.return_field.data_type(),
            config: &args.config_options,
        };
        draw(&call, &mut self.generator.lock().unwrap_or_else(PoisonError::into_inner))
            .map(ColumnarValue::Array)
    }
}

fn draw(call: &Call, sequence: &mut Option<Random>) -> Result<ArrayRef> {
    let has_bound = call.return_type.is_integer();
    let seeds = match call.has(usize::from(has_bound)) {
        true => call.integers(0)?,
        false => Numbers::Constant(Some(rand::random())),
    };
    if !has_bound {
        return numbers::<Float64Type>(call.rows, |row| {
            Ok(generator(sequence, &seeds, row).map(Random::double))
        });
    }
    let bounds = call.integers(call.count() - 1)?;
    numbers::<Int32Type>(call.rows, |row| match bounds.get(row) {
        None => Ok(None),
        Some(bound @ 1..=0x7FFF_FFFF) => {
            Ok(generator(sequence, &seeds, row).map(|random| random.below(bound as i32)))
        }
        Some(bound) => exec_err!("RAND_INTEGER needs a bound from 1 to 2147483647, not {bound}"),
    })
}

/// Returns the generator for `row`, or `None` if its seed is NULL.
fn generator<'a>(
    sequence: &'a mut Option<Random>,
    seeds: &Numbers<Int64Type>,
    row: usize,
) -> Option<&'a mut Random> {
    let seeded = Random::new(seeds.get(row)?);
    Some(match seeds {
        Numbers::Constant(_) => sequence.get_or_insert(seeded),
        Numbers::Column(_) => sequence.insert(seeded),
    })
}

/// The linear congruential generator specified in the documentation of `java.util.Random`.
#[derive(Debug)]
struct Random(i64);

impl Random {
    fn new(seed: i64) -> Self {
        Self((seed ^ 0x5_DEEC_E66D) & ((1 << 48) - 1))
    }

    fn next(&mut self, bits: u32) -> i32 {
        self.0 = self.0.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & ((1 << 48) - 1);
        (self.0 >> (48 - bits)) as i32
    }

    fn double(&mut self) -> f64 {
        let high = i64::from(self.next(26)) << 27;
        (high + i64::from(self.next(27))) as f64 / (1_i64 << 53) as f64
    }

    fn below(&mut self, bound: i32) -> i32 {
        if bound & (bound - 1) == 0 {
            return ((i64::from(bound) * i64::from(self.next(31))) >> 31) as i32;
        }
        loop {
            let bits = self.next(31);
            let value = bits % bound;
            if bits.wrapping_sub(value).wrapping_add(bound - 1) >= 0 {
                return value;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_flinks_numbers() {
        assert_eq!(Random::new(5).double(), 0.730519863614471);
        assert_eq!(Random::new(10).below(100), 13);
        assert_eq!(Random::new(5).below(3), 2);
    }
}
