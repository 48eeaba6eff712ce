//! Compares the matcher with one that backtracks, on random patterns, conditions and rows.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch},
    datatypes::{DataType, Int64Type},
};
use proptest::prelude::*;

use super::{attempt::STEPS, *};
use crate::{Pattern, Variable, parse};

/// A value and a time. The input columns are the value and the row's number.
type Row = (Option<i64>, i64);
/// The variable of each row of a match, and whether the row is excluded.
type Labels = Vec<(Variable, bool)>;
/// The number of an input row, its classifier and its measure.
type OutputRow = (i64, Option<String>, Option<i64>);

const LESS: [bool; 3] = [true, false, false];
const NAMES: [&str; 3] = ["A", "B", "C"];

/// A comparison of the rows' values.
#[derive(Debug, Clone)]
struct Condition(Term, Term);

#[derive(Debug, Clone)]
enum Term {
    Constant(i64),
    Of(Reference),
}

#[derive(Debug, Clone)]
struct Case {
    pattern: Pattern,
    follows_flink: bool,
    conditions: Vec<Option<Condition>>,
    /// For each condition, its results if the left side is less, equal or greater.
    comparisons: [[bool; 3]; 3],
    skip: Skip,
    rows_per_match: RowsPerMatch,
    within: Option<i64>,
    measure: Reference,
    rows: Vec<Row>,
}

impl Case {
    /// Evaluates a reference for a match from `start`, of which `seen` rows are running.
    fn read(
        &self,
        reference: Reference,
        start: usize,
        labels: &[(Variable, bool)],
        seen: usize,
        number: i64,
    ) -> Option<i64> {
        let rows_of = |variables: Variables, is_final: bool| -> Vec<usize> {
            let count = if is_final { labels.len() } else { seen };
            (0..count).filter(|at| variables.contains(labels[*at].0)).map(|at| start + at).collect()
        };
        let value = |row: usize, shift: i32| self.rows.get(row.checked_add_signed(shift as isize)?)?.0;
        match reference {
            Reference::Current { shift, .. } => value(start + seen - 1, shift),
            Reference::Column { row, .. } => {
                let mut rows = rows_of(row.variables, row.is_final);
                (!row.is_first).then(|| rows.reverse());
                value(*rows.get(row.offset as usize)?, row.shift)
            }
            Reference::Aggregate { function, variables, is_final, .. } => {
                let values: Vec<i64> =
                    rows_of(variables, is_final).iter().filter_map(|row| value(*row, 0)).collect();
                let (sum, count) =
                    (values.iter().copied().reduce(|sum, value| sum + value), values.len() as i64);
                match function {
                    Aggregate::Count => Some(count),
                    Aggregate::Sum => sum,
                    Aggregate::Average => sum.map(|sum| sum / count),
                    Aggregate::Min => values.into_iter().min(),
                    _ => values.into_iter().max(),
                }
            }
            _ => Some(number),
        }
    }

    /// Calls `then` with each way in which the pattern goes on from `labels`, until it returns true.
    fn backtrack(
        &self,
        pattern: &Pattern,
        at: At,
        labels: &mut Labels,
        then: &mut dyn FnMut(&mut Labels) -> bool,
    ) -> bool {
        let row = at.start + labels.len();
        match pattern {
            Pattern::Variable(variable) => {
                let is_in_time =
                    |(_, time): &Row| self.within.is_none_or(|within| time - self.rows[at.start].1 < within);
                labels.push((*variable, at.is_excluded));
                let term = |term: &Term| match term {
                    Term::Constant(value) => Some(*value),
                    Term::Of(reference) => self.read(*reference, at.start, labels, labels.len(), at.number),
                };
                let holds = |Condition(left, right): &Condition| {
                    term(left).zip(term(right)).is_some_and(|(l, r)| {
                        self.comparisons[*variable as usize][(l.cmp(&r) as isize + 1) as usize]
                    })
                };
                let fits = self.rows.get(row).is_some_and(is_in_time)
                    && self.conditions[*variable as usize].as_ref().is_none_or(holds);
                fits && then(labels) || labels.pop().is_none()
            }
            Pattern::Sequence(parts) => match parts.split_first() {
                None => then(labels),
                Some((first, rest)) => {
                    let rest = Pattern::Sequence(rest.to_vec());
                    self.backtrack(first, at, labels, &mut |labels| self.backtrack(&rest, at, labels, then))
                }
            },
            Pattern::Alternation(parts) => parts.iter().any(|part| self.backtrack(part, at, labels, then)),
            Pattern::Permutation(parts) => {
                let orders: &[&[usize]] = match parts.len() {
                    2 => &[&[0, 1], &[1, 0]],
                    _ => &[&[0, 1, 2], &[0, 2, 1], &[1, 0, 2], &[1, 2, 0], &[2, 0, 1], &[2, 1, 0]],
                };
                let sequence =
                    |order: &[usize]| Pattern::Sequence(order.iter().map(|at| parts[*at].clone()).collect());
                orders.iter().any(|order| self.backtrack(&sequence(order), at, labels, then))
            }
            Pattern::Repetition { max: Some(0), .. } => then(labels),
            Pattern::Repetition { pattern, min, max, is_greedy } => {
                let (min_after, max) = (min.saturating_sub(1), max.map(|max| max - 1));
                let rest = Pattern::Repetition {
                    pattern: pattern.clone(),
                    min: min_after,
                    max,
                    is_greedy: *is_greedy,
                };
                let again = |labels: &mut Labels, then: &mut dyn FnMut(&mut Labels) -> bool| {
                    self.backtrack(pattern, at, labels, &mut |labels| match *min == 0
                        && at.start + labels.len() == row
                    {
                        true => then(labels),
                        false => self.backtrack(&rest, at, labels, then),
                    })
                };
                *min == 0 && !is_greedy && then(labels)
                    || again(labels, then)
                    || *min == 0 && *is_greedy && then(labels)
            }
            Pattern::Exclusion(pattern) => {
                self.backtrack(pattern, At { is_excluded: true, ..at }, labels, then)
            }
            Pattern::Start => row == 0 && then(labels),
            Pattern::End => row == self.rows.len() && then(labels),
        }
    }

    /// Returns `None` if skipping fails.
    fn expected(&self) -> Option<Vec<OutputRow>> {
        let (mut output, mut start, mut number, mut matched_end) = (Vec::new(), 0, 1, 0);
        while start < self.rows.len() {
            let mut labels = Labels::new();
            if !self.backtrack(
                &self.pattern,
                At { start, number, is_excluded: false },
                &mut labels,
                &mut |_| true,
            ) {
                if self.rows_per_match == RowsPerMatch::AllWithUnmatched && start >= matched_end {
                    output.push((start as i64, Some("unmatched".to_owned()), None));
                }
                start += 1;
                continue;
            }
            let row = |row: usize, seen: usize| {
                let name = seen.checked_sub(1).map(|last| NAMES[labels[last].0 as usize].to_owned());
                (row as i64, name, self.read(self.measure, start, &labels, seen, number))
            };
            match self.rows_per_match {
                RowsPerMatch::AllOmitEmpty if labels.is_empty() => {}
                mode if mode == RowsPerMatch::One || labels.is_empty() => {
                    output.push(row(start, labels.len()))
                }
                _ => output
                    .extend((0..labels.len()).filter(|at| !labels[*at].1).map(|at| row(start + at, at + 1))),
            }
            (number, matched_end) = (number + 1, matched_end.max(start + labels.len()));
            start += match &self.skip {
                Skip::To { is_first, variables, .. } if !labels.is_empty() => {
                    let mut rows = (0..labels.len()).filter(|at| variables.contains(labels[*at].0));
                    if *is_first { rows.next() } else { rows.next_back() }.filter(|at| *at > 0)?
                }
                Skip::PastLastRow => labels.len().max(1),
                _ => 1,
            };
        }
        Some(output)
    }

    fn matcher(&self) -> thalweg_library::Result<Matcher> {
        let mut operands = Vec::new();
        let mut term = |term: &Term| match term {
            Term::Constant(value) => Expression::constant(&Int64Array::from(vec![*value])).unwrap(),
            Term::Of(reference) => {
                operands.push(*reference);
                Expression::Operand(operands.len() - 1)
            }
        };
        let mut compare = |Condition(left, right): &Condition, results| {
            Expression::Compare(results, Box::new([term(left), term(right)]))
        };
        let conditions = self
            .conditions
            .iter()
            .zip(self.comparisons)
            .map(|(condition, results)| Some(compare(condition.as_ref()?, results)))
            .collect();
        let last =
            Navigation { variables: Variables::ALL, is_first: false, offset: 0, is_final: false, shift: 0 };
        let number = Reference::Current { column: 1, shift: 0 };
        let definition = Definition {
            pattern: self.pattern.clone(),
            variables: NAMES.map(String::from).to_vec(),
            rows_per_match: self.rows_per_match,
            skip: self.skip.clone(),
            follows_flink: self.follows_flink,
            operands,
            outputs: vec![
                number,
                Reference::Classifier(last),
                self.measure,
                Reference::IsMatched,
                Reference::MatchTime,
            ],
        };
        let (columns, time, within) = (&[DataType::Int64, DataType::Int64], &DataType::Int64, self.within);
        Matcher::new(Query {
            definition: &definition,
            conditions,
            keys: &[],
            columns,
            time,
            within,
            checks_sums: false,
            guard: Box::new(|_| Ok(())),
        })
    }

    /// Runs the matcher. A stream has watermarks, ends only if it must, and is stored after every third row.
    fn run(&self, is_stream: bool) -> thalweg_library::Result<Vec<RecordBatch>> {
        let values = Int64Array::from_iter(self.rows.iter().map(|(value, _)| *value));
        let columns = [values, Int64Array::from_iter_values(0..self.rows.len() as i64)];
        let input = Input::new(
            columns.map(|it| InputColumn { values: Arc::new(it) as ArrayRef, errors: [].into() }).into(),
        )?;
        let (mut matcher, mut partition, mut pending): (_, _, Option<i64>) =
            (self.matcher()?, Partition::default(), None);
        let mut earlier = Vec::new();
        for (row, time) in self.rows.iter().map(|(_, time)| *time).chain([i64::MAX]).enumerate() {
            while let Some(deadline) = pending.filter(|deadline| is_stream && *deadline < time) {
                pending = matcher.advance(&mut partition, &[], deadline)?;
            }
            if row < self.rows.len() {
                pending = matcher.push(&mut partition, &[], &input, row, time)?;
            }
            if is_stream && row % 3 == 0 {
                let mut stored = Vec::new();
                partition.delta().as_ref().unwrap_or(&partition).encode(&mut stored);
                let mut restored = Partition::decode(&stored).unwrap();
                assert!(Partition::is_readable(&stored));
                assert!(restored.complete(Partition::decode(&earlier).unwrap_or_default()));
                partition = if partition.is_empty() { Partition::default() } else { restored };
                partition.mark_stored();
                earlier.clear();
                partition.encode(&mut earlier);
            }
        }
        if !is_stream || partition.needs_end() {
            matcher.finish(&mut partition, &[], i64::MIN)?;
        }
        matcher.take_output()
    }

    fn actual(&self) -> thalweg_library::Result<Vec<OutputRow>> {
        let batches = self.run(false)?;
        assert_eq!(batches, self.run(true)?);
        let row = |batch: &RecordBatch, at: usize| {
            let [number, name, measure, is_matched, _] = batch.columns() else { panic!("five columns") };
            let number = number.as_primitive::<Int64Type>().value(at);
            if !is_matched.as_boolean().value(at) {
                return (number, Some("unmatched".to_owned()), None);
            }
            let name = name.is_valid(at).then(|| name.as_string::<i32>().value(at).to_owned());
            (number, name, measure.is_valid(at).then(|| measure.as_primitive::<Int64Type>().value(at)))
        };
        Ok(batches.iter().flat_map(|batch| (0..batch.num_rows()).map(move |at| row(batch, at))).collect())
    }
}

#[derive(Clone, Copy)]
struct At {
    start: usize,
    number: i64,
    is_excluded: bool,
}

fn pattern() -> impl Strategy<Value = Pattern> {
    let leaf = prop_oneof![30 => (0..3_u16).prop_map(Pattern::Variable), 1 => Just(Pattern::Start), 1 => Just(Pattern::End)];
    leaf.prop_recursive(3, 8, 3, |inner| {
        let bounds = (0..3_u32, prop::option::weighted(0.4, 0..3_u32), any::<bool>());
        prop_oneof![
            5 => prop::collection::vec(inner.clone(), 0..4).prop_map(Pattern::Sequence),
            2 => prop::collection::vec(inner.clone(), 2..4).prop_map(Pattern::Alternation),
            1 => prop::collection::vec(inner.clone(), 2..4).prop_map(Pattern::Permutation),
            1 => inner.clone().prop_map(|pattern| Pattern::Exclusion(Box::new(pattern))),
            6 => (inner, bounds).prop_map(|(pattern, (min, more, is_greedy))| {
                Pattern::Repetition { pattern: Box::new(pattern), min, max: more.map(|more| min + more), is_greedy }
            }),
        ]
    })
}

fn reference(may_be_final: bool) -> impl Strategy<Value = Reference> {
    use Aggregate::{Average, Count, Max, Min, Sum};
    let rows =
        || ((1..8_u64).prop_map(Variables), any::<bool>().prop_map(move |is_final| is_final && may_be_final));
    let shift = prop_oneof![4 => Just(0), 1 => -2..3];
    prop_oneof![
        4 => (rows(), any::<bool>(), 0..3_u32, shift).prop_map(|((variables, is_final), is_first, offset, shift)| {
            Reference::Column { column: 0, row: Navigation { variables, is_first, offset, is_final, shift } }
        }),
        4 => (rows(), prop::sample::select(&[Count, Sum, Average, Min, Max][..])).prop_map(|((variables, is_final), function)| {
            Reference::Aggregate { function, column: 0, variables, is_final }
        }),
        1 => Just(Reference::MatchNumber),
    ]
}

fn case() -> impl Strategy<Value = Case> {
    use RowsPerMatch::{AllOmitEmpty, AllShowEmpty, AllWithUnmatched, One};
    let current = prop_oneof![5 => Just(0), 1 => -2..3]
        .prop_map(|shift| Term::Of(Reference::Current { column: 0, shift }));
    let other =
        prop_oneof![3 => (0..6_i64).prop_map(Term::Constant), 1 => reference(false).prop_map(Term::Of)];
    let condition = (current, other, any::<bool>())
        .prop_map(|(one, two, flips)| if flips { Condition(two, one) } else { Condition(one, two) });
    let to = (any::<bool>(), 1..8_u64).prop_map(|(is_first, set)| Skip::To {
        is_first,
        name: String::new(),
        variables: Variables(set),
    });
    let rows =
        prop::collection::vec((prop::option::weighted(0.95, 0..6_i64), 0..3_i64), 0..12).prop_map(|rows| {
            rows.into_iter()
                .scan(0, |time, (value, gap)| Some((value, std::mem::replace(time, *time + gap))))
                .collect()
        });
    let skip = prop_oneof![2 => Just(Skip::PastLastRow), 2 => Just(Skip::ToNextRow), 1 => to];
    let modes = prop::sample::select(&[One, AllShowEmpty, AllOmitEmpty, AllWithUnmatched][..]);
    let conditions = prop::collection::vec(prop::option::weighted(0.85, condition), 3);
    (pattern(), conditions, skip, modes, prop::option::weighted(0.3, 1..8_i64), reference(true), rows)
        .prop_map(|(pattern, conditions, skip, rows_per_match, within, measure, rows)| Case {
            pattern,
            follows_flink: false,
            conditions,
            comparisons: [LESS; 3],
            skip,
            rows_per_match,
            within,
            measure,
            rows,
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: proptest::test_runner::RngSeed::Fixed(43), ..ProptestConfig::default() })]

    #[test]
    fn the_matches_are_those_that_backtracking_finds(case in case()) {
        match case.actual().map_err(|error| error.to_string()) {
            Err(error) if error.contains("cannot match") => {
                prop_assert!(case.expected().unwrap().iter().all(|row| row.1.as_deref() == Some("unmatched")));
            }
            Err(error) if error.contains("too large") || error.contains("partial matches") => {}
            actual => prop_assert_eq!(actual.ok(), case.expected()),
        }
    }

    #[test]
    fn skipping_blocks_changes_no_match(
        case in case(),
        text in prop::sample::select(&["A B+ C", "A B*? C", "A+? B", "A+ B C?"][..]),
        terms in prop::collection::vec((reference(false), prop::option::of(-3..25_i64), any::<bool>()), 3),
        comparisons: [[bool; 3]; 3],
        within in 5..25_i64,
        values in prop::collection::vec(prop::option::weighted(0.95, -3..9_i64), 60),
    ) {
        let conditions = terms.into_iter().zip(0..).map(|((reference, limit, is_used), variable)| {
            let condition = Condition(Term::Of(reference), limit.map_or(CURRENT, Term::Constant));
            (is_used || variable == 2).then_some(condition)
        });
        let case = Case {
            pattern: parse(text).unwrap().0,
            conditions: conditions.collect(),
            comparisons,
            within: Some(within),
            rows: values.into_iter().zip(0..).collect(),
            ..case
        };
        prop_assert_eq!(case.actual().ok(), case.expected());
    }

    /// `WITH UNMATCHED ROWS` has no prefilter.
    #[test]
    fn the_prefilter_loses_no_match_under_either_meaning_of_quantifiers(
        case in case(),
        text in prop::sample::select(&["A B+ C", "A B*? C", "A+ B+ C", "A B{2,4} C", "A+? B C?"][..]),
        follows_flink in any::<bool>(),
        within in 3..12_i64,
        values in prop::collection::vec(prop::option::weighted(0.98, 0..6_i64), 60),
    ) {
        let mut case = Case {
            pattern: parse(text).unwrap().0,
            follows_flink,
            within: Some(within),
            rows: values.into_iter().zip(0..).collect(),
            rows_per_match: RowsPerMatch::AllWithUnmatched,
            ..case
        };
        let mut expected = case.actual().ok();
        if let Some(rows) = &mut expected {
            rows.retain(|row| row.1.as_deref() != Some("unmatched"));
        }
        case.rows_per_match = RowsPerMatch::AllShowEmpty;
        prop_assert_eq!(case.actual().ok(), expected);
    }
}

fn fixed_case(pattern: &str, conditions: [Option<Condition>; 3], values: impl Iterator<Item = i64>) -> Case {
    Case {
        pattern: parse(pattern).unwrap().0,
        follows_flink: false,
        conditions: conditions.to_vec(),
        comparisons: [LESS; 3],
        skip: Skip::PastLastRow,
        rows_per_match: RowsPerMatch::One,
        within: None,
        measure: Reference::MatchNumber,
        rows: values.map(|value| (Some(value), 0)).collect(),
    }
}

const CURRENT: Term = Term::Of(Reference::Current { column: 0, shift: 0 });

/// Trying each of these starts to its end would take 20,000,000,000 steps.
#[test]
fn a_long_run_that_fails_is_not_searched_again_from_each_row() {
    let conditions =
        [Some(Condition(CURRENT, Term::Constant(1))), Some(Condition(Term::Constant(1), CURRENT)), None];
    let case = fixed_case("A+ B{1,70}", conditions, std::iter::repeat_n(0, 200_000).chain([1, 0, 2]));
    let batches = case.run(false).unwrap();
    assert_eq!(batches[0].column(0).as_primitive::<Int64Type>().values(), &[200_001]);
}

#[test]
fn a_pattern_that_explodes_is_stopped() {
    let sum = Reference::Aggregate {
        function: Aggregate::Sum,
        column: 0,
        variables: Variables(1),
        is_final: false,
    };
    let never = Some(Condition(Term::Of(sum), Term::Constant(0)));
    let error = fixed_case("(A | B)* C", [None, None, never], (0..40).map(|power| 1 << power))
        .run(false)
        .unwrap_err();
    assert!(error.to_string().starts_with("a partition has more than 10000 partial matches"), "{error}");
}

#[test]
fn partial_matches_that_no_condition_can_tell_apart_count_once() {
    let never = Some(Condition(CURRENT, Term::Constant(0)));
    assert_eq!(fixed_case("((A | B)+)+ C", [None, None, never], 0..1000).actual().unwrap(), []);
}

/// An attempt from each start would take billions of steps.
#[test]
fn a_busy_partition_is_not_searched_again_at_each_deadline() {
    let row = Navigation { variables: Variables(1), is_first: false, offset: 0, is_final: false, shift: 0 };
    for bound in [Term::Constant(1), Term::Of(Reference::Column { column: 0, row })] {
        let conditions = [Some(Condition(CURRENT, Term::Constant(1))), Some(Condition(bound, CURRENT)), None];
        let mut case = fixed_case("A+ B", conditions, std::iter::repeat_n(0, 150_000).chain([2]));
        case.rows.iter_mut().zip(0..).for_each(|(row, time)| row.1 = time);
        case.within = Some(50_000);
        let batches = case.run(false).unwrap();
        assert_eq!(batches[0].column(0).as_primitive::<Int64Type>().values(), &[100_001]);
    }
}

/// Each start has its own `A`, and an attempt from each would take billions of steps.
#[test]
fn comparisons_with_the_first_row_are_not_repeated_for_each_start() {
    let row = Navigation { variables: Variables(1), is_first: false, offset: 0, is_final: false, shift: 0 };
    let rises = Some(Condition(Term::Of(Reference::Column { column: 0, row }), CURRENT));
    let mut case = fixed_case("A B*? C", [None, None, rises], (0..150_000).rev().chain([150_000]));
    case.rows.iter_mut().zip(0..).for_each(|(row, time)| row.1 = time);
    case.within = Some(50_000);
    for follows_flink in [false, true] {
        case.follows_flink = follows_flink;
        let batches = case.run(false).unwrap();
        assert_eq!(batches[0].column(0).as_primitive::<Int64Type>().values(), &[100_001]);
    }
}

#[test]
fn equalities_sums_and_counts_are_not_tested_row_by_row_for_each_start() {
    let row = Navigation { variables: Variables(1), is_first: false, offset: 0, is_final: false, shift: 0 };
    let total = |function| {
        Term::Of(Reference::Aggregate { function, column: 0, variables: Variables(2), is_final: false })
    };
    let value = |row: i64| row * 7919 % 100_003;
    for (condition, starts) in [
        (Condition(Term::Of(Reference::Column { column: 0, row }), CURRENT), &[5_000][..]),
        (Condition(total(Aggregate::Sum), Term::Constant(1 << 40)), &[]),
        (Condition(total(Aggregate::Count), Term::Constant(5_000)), &[]),
    ] {
        let values = (0..10_000).map(|row| value(if row == 9_000 { 5_000 } else { row }));
        let mut case = fixed_case("A B*? C", [None, None, Some(condition)], values);
        case.rows.iter_mut().zip(0..).for_each(|(row, time)| row.1 = time);
        case.within = Some(5_000);
        case.follows_flink = true;
        case.comparisons[2] = [false, true, false];
        STEPS.set(0);
        let batches = case.run(false).unwrap();
        assert!(STEPS.get() < 10 * case.rows.len(), "{} steps", STEPS.get());
        assert!(
            batches.iter().flat_map(|batch| batch.column(0).as_primitive::<Int64Type>().values()).eq(starts)
        );
    }
}
