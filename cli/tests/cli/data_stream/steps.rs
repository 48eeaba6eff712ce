//! What each step emits for which rows, watermarks and times. The expected windows are those of Flink's
//! `WindowOperator`: a window covers its start but not its end, and fires at a watermark of its end minus one.

use std::time::Duration;

use ::thalweg::{
    arrow::array::RecordBatch,
    stream::{
        Either, KeyedContext, KeyedProcess, OutputTag, Row, Stream, Timer, Timestamp, Trigger,
        WindowedStream, Windows,
    },
    testing::Harness,
};
use anyhow::Result;

use super::{Event, at, event, ms, sorted};

const LATE: OutputTag<Event> = OutputTag::new("late");

/// Counts rows of one key in windows, as `(start, end, count)`.
fn counts(
    windows: Windows,
    adjust: impl FnOnce(WindowedStream<(), Event>) -> WindowedStream<(), Event>,
) -> Harness<Event, (i64, i64, u64)> {
    let count = |events: Stream<Event>| adjust(events.key_by(|_| ()).window(windows)).count();
    Harness::new(|events| {
        count(events).map(|it| (it.window_start.as_millis(), it.window_end.as_millis(), it.value))
    })
    .unwrap()
}

fn push<Out: Row>(harness: &mut Harness<Event, Out>, times: &[i64]) -> Vec<Out> {
    times.iter().for_each(|time| harness.push(event("a", 1, *time)).unwrap());
    harness.output().unwrap()
}

fn advance<Out: Row>(harness: &mut Harness<Event, Out>, watermark_ms: i64) -> Vec<Out> {
    harness.advance_watermark(at(watermark_ms)).unwrap();
    harness.output().unwrap()
}

fn wait<Out: Row>(harness: &mut Harness<Event, Out>, now_ms: i64) -> Vec<Out> {
    harness.set_processing_time(at(now_ms)).unwrap();
    harness.output().unwrap()
}

#[test]
fn a_tumbling_window_fires_at_its_last_millisecond_and_drops_later_rows() {
    let mut harness = counts(Windows::tumbling(ms(10)).with_offset(ms(3)), |windows| windows);
    assert_eq!(push(&mut harness, &[-8, 3, 12, 13]), []);
    assert_eq!(advance(&mut harness, 11), [(-17, -7, 1)]);
    harness.advance_watermark(at(12)).unwrap();
    assert_eq!(harness.timed_output().unwrap(), [((3, 13, 2), Some(at(12)))]);
    assert_eq!(push(&mut harness, &[12, 12, 13]), []);
    assert_eq!((advance(&mut harness, i64::MAX), harness.late_rows()), (vec![(13, 23, 2)], 2));
}

#[test]
fn a_row_of_sliding_windows_is_late_only_for_all_of_them() {
    let mut harness = counts(Windows::sliding(ms(10), ms(5)), |windows| windows.side_output_late_rows(LATE));
    push(&mut harness, &[7]);
    assert_eq!(advance(&mut harness, 9), [(0, 10, 1)]);
    push(&mut harness, &[4, 8]);
    assert_eq!(advance(&mut harness, 99), [(5, 15, 2)]);
    assert_eq!((harness.side_output(LATE).unwrap(), harness.late_rows()), (vec![event("a", 1, 4)], 0));
}

#[test]
fn a_window_fires_again_for_each_row_within_the_allowed_lateness() {
    let mut harness = counts(Windows::tumbling(ms(10)), |windows| windows.allowed_lateness(ms(5)));
    push(&mut harness, &[1, 11]);
    assert_eq!(advance(&mut harness, 13), [(0, 10, 1)]);
    assert_eq!(push(&mut harness, &[2, 3]), [(0, 10, 2), (0, 10, 3)]);
    assert_eq!(advance(&mut harness, 14), []);
    assert_eq!((push(&mut harness, &[4]), harness.late_rows()), (vec![], 1));
    assert_eq!(advance(&mut harness, 99), [(10, 20, 1)]);
}

#[test]
fn sessions_merge_when_a_row_bridges_or_touches_them() {
    let mut harness = counts(Windows::session(ms(10)), |windows| windows.allowed_lateness(ms(20)));
    push(&mut harness, &[0, 19, 50, 10]);
    assert_eq!(advance(&mut harness, 28), [(0, 29, 3)]);
    assert_eq!(push(&mut harness, &[29]), [], "the merged session has not ended");
    assert_eq!(advance(&mut harness, 99), [(0, 39, 4), (50, 60, 1)]);
}

#[test]
fn triggers_fire_early_by_rows_and_by_the_clock() {
    let trigger = Trigger::default().every_rows(3).every(ms(100));
    let mut harness = counts(Windows::tumbling(ms(10)), |windows| windows.trigger(trigger));
    assert_eq!(push(&mut harness, &[1, 2, 3, 4]), [(0, 10, 3)]);
    assert_eq!((wait(&mut harness, 99), wait(&mut harness, 100)), (vec![], vec![(0, 10, 4)]));
    assert_eq!(wait(&mut harness, 200), [], "no row has come since");
    assert_eq!(advance(&mut harness, 9), [(0, 10, 4)]);

    let mut harness = counts(Windows::tumbling(ms(10)), |windows| windows.trigger(trigger.purging()));
    assert_eq!(push(&mut harness, &[1, 2, 3, 4, 11, 12, 13]), [(0, 10, 3), (10, 20, 3)]);
    assert_eq!(advance(&mut harness, 99), [(0, 10, 1)]);
}

#[test]
fn windows_in_processing_time_fire_by_the_clock_and_at_the_end() {
    let mut harness = counts(Windows::tumbling(ms(10)).in_processing_time(), |windows| windows);
    push(&mut harness, &[500]);
    assert_eq!(wait(&mut harness, 9), []);
    push(&mut harness, &[-500]);
    assert_eq!(wait(&mut harness, 10), [(0, 10, 2)]);
    push(&mut harness, &[0]);
    assert_eq!(advance(&mut harness, i64::MAX), [(10, 20, 1)]);
}

#[test]
fn a_restored_window_neither_loses_rows_nor_fires_twice() {
    let new = || counts(Windows::tumbling(ms(10)), |windows| windows);
    let mut before = new();
    push(&mut before, &[1, 11]);
    assert_eq!(advance(&mut before, 9), [(0, 10, 1)]);
    push(&mut before, &[12]);
    let mut after = new();
    after.restore(&before.snapshot().unwrap()).unwrap();
    push(&mut after, &[2, 13]);
    assert_eq!(advance(&mut after, 99), [(10, 20, 3)]);
    let refusal = counts(Windows::tumbling(ms(20)), |windows| windows).restore(&before.snapshot().unwrap());
    assert!(refusal.unwrap_err().to_string().contains("its key, windows or pattern have changed"));
}

#[test]
fn count_windows_tumble_and_slide() {
    let windows = |size, slide| {
        let times =
            |(_, rows): ((), Vec<Event>)| rows.iter().map(|row| row.at.as_millis()).collect::<Vec<_>>();
        let mut harness =
            Harness::new(|events| events.key_by(|_| ()).count_window(size, slide).map(times)).unwrap();
        push(&mut harness, &[1, 2, 3, 4, 5, 6, 7])
    };
    assert_eq!(windows(3, 3), [[1, 2, 3], [4, 5, 6]]);
    assert_eq!(windows(3, 2), [vec![1, 2], vec![2, 3, 4], vec![4, 5, 6]]);
    assert_eq!(windows(1, 3), [[3], [6]]);
}

/// Sums amounts. A row's amount is also the delay of a timer of each kind, and a negative one deletes them.
#[derive(Clone)]
struct Reminders(Option<Duration>);

impl KeyedProcess<String, Event> for Reminders {
    type Out = (String, i64);
    type State = i64;

    fn process(
        &mut self,
        row: Event,
        sum: &mut i64,
        context: &mut KeyedContext<String, Self::Out>,
    ) -> Result<()> {
        *sum += row.amount;
        for timer in [Timer::EventTime, Timer::ProcessingTime].map(|kind| kind(at(row.amount.abs()))) {
            if row.amount < 0 { context.delete_timer(timer) } else { context.register_timer(timer) }
        }
        Ok(())
    }

    fn on_timer(
        &mut self,
        timer: Timer,
        sum: &mut i64,
        context: &mut KeyedContext<String, Self::Out>,
    ) -> Result<()> {
        let clock = if matches!(timer, Timer::EventTime(_)) { "event" } else { "processing" };
        let text = format!("{} {clock} {}", context.key(), timer.time().as_millis());
        context.emit((text, *sum));
        Ok(())
    }

    fn state_ttl(&self) -> Option<Duration> {
        self.0
    }
}

fn reminders(ttl: Option<Duration>, rows: &[(&str, i64)]) -> Harness<Event, (String, i64)> {
    let mut harness =
        Harness::new(|events| events.key_by(|it: &Event| it.key.clone()).process(Reminders(ttl))).unwrap();
    rows.iter().for_each(|(key, amount)| harness.push(event(key, *amount, 0)).unwrap());
    harness
}

fn texts(rows: Vec<(String, i64)>) -> Vec<String> {
    rows.into_iter().map(|(text, sum)| format!("{text}: {sum}")).collect()
}

#[test]
fn timers_fire_once_in_order_unless_deleted_and_survive_a_restore() {
    let mut before = reminders(None, &[("a", 30), ("a", 10), ("a", 10), ("b", 20), ("a", 15), ("a", -15)]);
    assert_eq!(texts(advance(&mut before, 20)), ["a event 10: 50", "b event 20: 20"]);
    let mut after = reminders(None, &[]);
    after.restore(&before.snapshot().unwrap()).unwrap();
    assert_eq!(texts(wait(&mut after, 19)), ["a processing 10: 50"]);
    assert_eq!(
        texts(advance(&mut after, i64::MAX)),
        ["a event 30: 50", "b processing 20: 20", "a processing 30: 50"]
    );
}

#[test]
fn state_expires_but_timers_stay() {
    let mut harness = reminders(Some(ms(100)), &[("a", 500), ("b", 500)]);
    wait(&mut harness, 60);
    harness.push(event("b", 500, 0)).unwrap();
    wait(&mut harness, 100);
    assert_eq!(texts(advance(&mut harness, 500)), ["a event 500: 0", "b event 500: 1000"]);
}

/// Registers its next timer whenever one fires.
#[derive(Clone)]
struct Periodic(fn(Timestamp) -> Timer);

impl KeyedProcess<(), Event> for Periodic {
    type Out = i64;
    type State = ();

    fn process(&mut self, row: Event, _: &mut (), context: &mut KeyedContext<(), i64>) -> Result<()> {
        context.register_timer(self.0(row.at));
        Ok(())
    }

    fn on_timer(&mut self, timer: Timer, _: &mut (), context: &mut KeyedContext<(), i64>) -> Result<()> {
        context.register_timer(self.0(timer.time() + ms(10)));
        context.emit(timer.time().as_millis());
        Ok(())
    }
}

#[test]
fn a_timer_that_registers_the_next_does_not_hang_at_the_end() {
    let periodic = |kind| {
        let mut harness = Harness::new(|events| events.key_by(|_| ()).process(Periodic(kind))).unwrap();
        push(&mut harness, &[5]);
        harness
    };
    let mut harness = periodic(Timer::ProcessingTime);
    assert_eq!((wait(&mut harness, 15), advance(&mut harness, i64::MAX)), (vec![5, 15], vec![25]));
    let error = periodic(Timer::EventTime).advance_watermark(Timestamp::MAX).unwrap_err();
    assert!(error.to_string().contains("register none when `watermark()` is `Timestamp::MAX`"), "{error}");
}

#[derive(Clone)]
struct BatchSizes;

impl KeyedProcess<i64, RecordBatch> for BatchSizes {
    type Out = (i64, usize);
    type State = usize;

    fn process(
        &mut self,
        rows: RecordBatch,
        seen: &mut usize,
        context: &mut KeyedContext<i64, Self::Out>,
    ) -> Result<()> {
        *seen += rows.num_rows();
        let key = *context.key();
        context.emit((key, *seen));
        Ok(())
    }
}

#[test]
fn a_function_can_take_the_rows_of_a_key_as_one_batch() {
    let mut harness = Harness::new(|events: Stream<Event>| {
        let events = events.flat_map(|row| [7, 8, 7, 7].map(|amount| Event { amount, ..row.clone() }));
        events.key_by_field("amount").process_batches(BatchSizes)
    })
    .unwrap();
    assert_eq!(push(&mut harness, &[0, 0]), [(7, 3), (8, 1), (7, 6), (8, 2)]);
}

#[test]
fn broadcast_state_is_restored() {
    let new = || {
        Harness::new(|rows: Stream<Either<i64, i64>>| {
            let factor = rows.flat_map(Either::right).broadcast(|factor: &mut i64, more| *factor += more);
            rows.flat_map(Either::left).process_with(&factor, |number, factor, context| {
                context.emit(number * factor);
                Ok(())
            })
        })
        .unwrap()
    };
    let (mut before, mut after) = (new(), new());
    [Either::Right(2), Either::Left(5), Either::Right(1)]
        .into_iter()
        .for_each(|row| before.push(row).unwrap());
    after.restore(&before.snapshot().unwrap()).unwrap();
    after.push(Either::Left(5)).unwrap();
    assert_eq!((before.output().unwrap(), after.output().unwrap()), (vec![10], vec![15]));
}

#[test]
fn an_interval_join_includes_both_bounds_and_keeps_rows_until_they_cannot_match() {
    let mut harness = Harness::new(|events: Stream<Event>| {
        let side = |key: &'static str| events.filter(move |row| row.key == key).key_by(|_| ());
        side("a").interval_join(&side("b"), ms(2), ms(5), |a, b| (a.at.as_millis(), b.at.as_millis()))
    })
    .unwrap();
    [7, 8, 16].iter().for_each(|time| harness.push(event("b", 0, *time)).unwrap());
    advance(&mut harness, 9);
    assert_eq!(push(&mut harness, &[10]), [(10, 8)]);
    advance(&mut harness, 15);
    [15, 14].iter().for_each(|time| harness.push(event("b", 0, *time)).unwrap());
    assert_eq!((sorted(harness.output().unwrap()), harness.late_rows()), (vec![(10, 15)], 1));
}
