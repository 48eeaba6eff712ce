//! Each mistake in a program gives one error that says where it is.

use ::thalweg::{
    stream::{AsyncOptions, Env, KeyedContext, KeyedProcess, OutputTag, Row, Timer, Windows},
    testing::TestRun,
};
use anyhow::{Result, ensure};

use super::{Event, at, event, ms};

#[track_caller]
fn assert_fails(build: impl Fn(&Env) -> Result<()> + Send + Sync + 'static, parts: &[&str]) {
    let run = TestRun::new(build).streaming().input("events", [event("a", 1, 0), event("b", 0, 1)]);
    let error = format!("{:#}", run.run().err().expect("the program has run"));
    parts.iter().for_each(|part| assert!(error.contains(part), "`{part}` is not in: {error}"));
}

fn events(env: &Env) -> Result<::thalweg::stream::Stream<Event>> {
    env.sql("SELECT * FROM events")
}

#[test]
fn a_panic_or_an_error_names_the_step_and_the_input_row() {
    let (place, row) =
        (format!("`divide` at {}:", file!()), "for the input row (b, 0, 1970-01-01T00:00:00.001)");
    let divide = |env: &Env| {
        events(env)?.flat_map(|it| [1, it.amount]).map(|amount| 1 / amount).name("divide").print()
    };
    assert_fails(divide, &[&place, row, "it panicked at", "attempt to divide by zero"]);
    let check = |row: Event| {
        ensure!(row.amount > 0, "no amount");
        Ok(row)
    };
    assert_fails(move |env| events(env)?.try_map(check).print(), &["`try_map` at", row, ": no amount"]);
    let options = AsyncOptions::new(2, ms(10)).with_retries(2, ms(1));
    let hang = |row: Event| async move { if row.amount == 0 { std::future::pending().await } else { Ok(1) } };
    let parts = [row, "gave up after 3 tries: the call did not end within 10 ms"];
    assert_fails(move |env| events(env)?.async_map(options, hang).print(), &parts);
}

#[derive(Row)]
struct Narrow {
    amount: i32,
}

#[derive(Row)]
struct Misspelt {
    amuont: i64,
}

#[test]
fn a_row_type_that_does_not_fit_its_query_is_refused() {
    let parts = [file!(), "column `amount` is BIGINT, which the field `amount` of type INT cannot hold"];
    assert_fails(|env| env.sql::<Narrow>("SELECT * FROM events")?.print(), &parts);
    assert_fails(|env| env.sql::<Misspelt>("SELECT * FROM events")?.print(), &["did you mean `amount`?"]);
    assert_fails(
        |env| env.sql::<i64>("SELECT * FROM events")?.print(),
        &["has 3 columns, but the row type takes 1"],
    );
    let counts = "SELECT COUNT(*) FROM events GROUP BY `key`";
    assert_fails(move |env| env.sql::<i64>(counts)?.print(), &["read it with `changelog`"]);
    let nulls = |env: &Env| {
        env.sql::<Narrow>("SELECT CAST(NULLIF(amount, 0) AS INT) AS amount FROM events")?
            .map(|it| it.amount)
            .print()
    };
    assert_fails(
        nulls,
        &["for the input row (NULL)", "the field `amount` is NULL: make its type an `Option`"],
    );
    let wrong = |env: &Env| events(env)?.map_batches::<Narrow>(Ok).print();
    assert_fails(wrong, &["`map_batches` at", "which its row type, ROW<`amount` INT>, cannot hold"]);
}

#[derive(Clone)]
struct NeedsTime;

impl KeyedProcess<(), i64> for NeedsTime {
    type Out = i64;
    type State = ();

    fn process(&mut self, _: i64, _: &mut (), context: &mut KeyedContext<(), i64>) -> Result<()> {
        context.register_timer(Timer::EventTime(at(1)));
        Ok(())
    }
}

#[test]
fn event_time_without_watermarks_is_refused_instead_of_waiting_for_ever() {
    let windows = Windows::tumbling(ms(1));
    assert_fails(
        move |env| env.from_rows([1])?.key_by(|_| ()).window(windows).count().print(),
        &[file!(), "has no event time"],
    );
    let shifted = "SELECT `key`, amount, FLOOR(`at` TO DAY) AS `at` FROM events";
    assert_fails(
        move |env| env.sql::<Event>(shifted)?.key_by(|_| ()).window(windows).count().print(),
        &["has no watermarks"],
    );
    assert_fails(
        |env| env.from_rows([1_i64])?.key_by(|_| ()).process(NeedsTime).print(),
        &["`NeedsTime` at", "has no watermarks"],
    );
}

#[test]
fn a_program_that_cannot_be_meant_is_refused() {
    assert_fails(|env| events(env).map(drop), &["the program writes nothing"]);
    assert_fails(
        |env| events(env)?.uid("x").map(|it| it).uid("x").print(),
        &["has the uid `x`, and so has another step"],
    );
    assert_fails(
        |env| events(env)?.map(|it| it).side_output(OutputTag::<i64>::new("x")).print(),
        &["must directly follow"],
    );
    assert_fails(
        |env| events(env)?.key_by_field::<i32>("amount").count_window(1, 1).print(),
        &["no field `amount` of the key's type, INT"],
    );
    let other_type = |env: &Env| {
        let written = events(env)?.process::<i64>(|row, context| {
            context.output(OutputTag::new("x"), row);
            Ok(())
        });
        written.side_output(OutputTag::<i64>::new("x")).print()
    };
    assert_fails(other_type, &["`process` at", "the side output `x` is read with another row type"]);
    assert_fails(|env| env.parameter::<i64>("day").map(drop), &["pass `-P day=VALUE`"]);
}
