//! Evaluates Oozie's expressions. What depends on the run becomes the variables of a schedule.

use std::{cell::Cell, collections::BTreeMap, rc::Rc};

use chrono_tz::Tz;

use super::{
    super::times,
    dataset::{Dataset, Partition},
    expression::{self, Expression},
    frequency::{Frequency, Step, Time},
    nominal::Nominal,
};

/// How many properties one text may look up. It ends a property that names itself.
const LOOKUPS_MAX: u32 = 100;
const TEXT_BYTES_MAX: usize = 256 << 10;
const OUTSIDE_CALENDAR: &str = "the time is outside the calendar";

/// The result of an expression, or why it has none.
pub type Evaluated<T> = Result<T, String>;

#[derive(Debug, Clone)]
pub enum Value {
    /// It may have the variables of a schedule.
    Text(String),
    Number(i64),
    Frequency(Frequency),
    /// A time for each run of [`Nominal`].
    Times(Vec<Time>),
}

#[derive(Clone)]
enum Property {
    /// As in `job.properties`: it may name other properties.
    Written(String),
    /// Passed on by a coordinator or a workflow. A failure only matters if the property is used.
    Passed(Evaluated<String>),
}

/// What an expression can refer to.
#[derive(Clone, Default)]
pub struct Scope {
    properties: BTreeMap<String, Property>,
    /// The coordinator's zone, in which days are added.
    pub zone: Tz,
    pub nominal: Option<Rc<Nominal>>,
    /// The dataset that `coord:current` counts in.
    pub dataset: Option<Rc<Dataset>>,
    /// The URIs of each `<data-in>` and `<data-out>`.
    pub events: BTreeMap<String, Evaluated<Vec<String>>>,
    /// The files that mark the instances of the `<data-out>` as complete.
    pub done_flags: Vec<String>,
    lookups: Cell<u32>,
}

impl Scope {
    /// Adds properties that have no value yet.
    pub fn add_defaults(&mut self, properties: impl IntoIterator<Item = (String, String)>) {
        for (name, value) in properties {
            self.properties.entry(name).or_insert(Property::Written(value));
        }
    }

    /// Gives a property a value that needs no further evaluation.
    pub fn pass(&mut self, name: &str, value: Evaluated<String>) {
        self.properties.insert(name.to_owned(), Property::Passed(value));
    }

    /// Evaluates a text with expressions in it.
    pub fn value(&self, text: &str) -> Evaluated<Value> {
        self.lookups.set(0);
        self.expand(text)
    }

    pub fn text(&self, text: &str) -> Evaluated<String> {
        self.to_text(self.value(text)?)
    }

    pub fn number(&self, text: &str) -> Evaluated<i64> {
        to_number(&self.value(text)?)
    }

    fn expand(&self, text: &str) -> Evaluated<Value> {
        let parts = expression::parse(text)?;
        if let [only] = &parts[..] {
            return self.evaluate(only);
        }
        self.concat(parts.iter().map(|part| self.evaluate(part)))
    }

    fn concat(&self, values: impl Iterator<Item = Evaluated<Value>>) -> Evaluated<Value> {
        let mut text = String::new();
        for value in values {
            text.push_str(&self.to_text(value?)?);
            if text.len() > TEXT_BYTES_MAX {
                return Err(format!("the value has more than {TEXT_BYTES_MAX} bytes"));
            }
        }
        Ok(Value::Text(text))
    }

    fn evaluate(&self, expression: &Expression) -> Evaluated<Value> {
        match expression {
            Expression::Number(number) => Ok(Value::Number(*number)),
            Expression::Text(text) => Ok(Value::Text(text.clone())),
            Expression::Name(name) => self.property(name),
            Expression::Call(name, arguments) => {
                let arguments = arguments.iter().map(|argument| self.evaluate(argument));
                self.call(name, arguments.collect::<Evaluated<_>>()?)
            }
        }
    }

    fn property(&self, name: &str) -> Evaluated<Value> {
        if self.lookups.replace(self.lookups.get() + 1) >= LOOKUPS_MAX {
            return Err(format!("the property `{name}` refers to itself, or to too many others"));
        }
        match (self.properties.get(name), name) {
            (Some(Property::Written(text)), _) => self.expand(text),
            (Some(Property::Passed(value)), _) => value.clone().map(Value::Text),
            (None, "MINUTES") => Ok(Value::Number(1)),
            (None, "HOURS") => Ok(Value::Number(times::HOUR_MINUTES)),
            (None, "DAYS") => Ok(Value::Number(times::DAY_MINUTES)),
            (None, _) => Err(format!("the property `{name}` has no value: add `--property {name}=...`")),
        }
    }

    fn call(&self, function: &str, arguments: Vec<Value>) -> Evaluated<Value> {
        use Value::{Text, Times};
        let frequency = |count: &Value, unit, is_at_end| {
            Ok(Value::Frequency(Frequency { step: step(count, unit)?, is_at_end }))
        };
        match (function, &arguments[..]) {
            // `${MONTH + 0}` is the usual way to drop a leading zero.
            ("+", [Text(field), Value::Number(0)]) if let Some(unpadded) = times::unpadded(field) => {
                Ok(Text(unpadded))
            }
            ("==" | "!=", [left, right]) => {
                Ok(Text((are_equal(left, right)? == (function == "==")).to_string()))
            }
            ("+" | "-" | "*" | "/", [left, right]) => {
                arithmetic(function, to_number(left)?, to_number(right)?)
            }
            ("concat", _) => self.concat(arguments.into_iter().map(Ok)),
            ("coord:user" | "wf:user", []) => self.property("user.name"),
            ("coord:conf" | "wf:conf", [Text(name)]) => self.property(name),
            ("coord:name" | "wf:name", []) => Ok(Text("${schedule.name}".to_owned())),
            ("coord:minutes", [count]) => frequency(count, "MINUTE", false),
            ("coord:hours", [count]) => frequency(count, "HOUR", false),
            ("coord:days" | "coord:endOfDays", [count]) => frequency(count, "DAY", function != "coord:days"),
            ("coord:months" | "coord:endOfMonths", [count]) => {
                frequency(count, "MONTH", function != "coord:months")
            }
            ("coord:nominalTime", []) => Ok(Times(self.nominal()?.times.clone())),
            ("coord:dateOffset", [Times(times), count, Text(unit)]) => {
                moved(times, step(count, unit)?, Tz::UTC)
            }
            ("coord:offset", [count, Text(unit)]) => {
                moved(&self.nominal()?.times, step(count, unit)?, self.zone)
            }
            ("coord:current", [count]) => self.current(to_number(count)?),
            ("coord:formatTime", [Times(times), Text(pattern)]) => {
                self.nominal()?.express(&times::from_java(pattern)?, times).map(Text)
            }
            ("coord:dataIn" | "coord:dataOut", [Text(event)]) => Ok(Text(self.uris(event)?.join(","))),
            (_, [Text(event), ..]) if self.events.contains_key(event) => self.of_partitions(function, event),
            _ => Err(no_counterpart(function)),
        }
    }

    fn current(&self, count: i64) -> Evaluated<Value> {
        let dataset = self.dataset.as_ref().ok_or("`coord:current` belongs in an instance")?;
        let instance = |time: &Time| dataset.instance(dataset.number_at(*time)?.checked_add(count)?);
        let times = self.nominal()?.times.iter().map(instance).collect::<Option<_>>();
        Ok(Value::Times(times.ok_or(OUTSIDE_CALENDAR)?))
    }

    /// Evaluates the functions for an event of HCatalog partitions.
    fn of_partitions(&self, function: &str, event: &str) -> Evaluated<Value> {
        let partitions: Vec<_> = self.uris(event)?.iter().filter_map(|uri| Partition::parse(uri)).collect();
        Ok(Value::Text(match (function, &partitions[..]) {
            ("coord:databaseIn" | "coord:databaseOut", [first, ..]) => first.database.to_owned(),
            ("coord:tableIn" | "coord:tableOut", [first, ..]) => first.table.to_owned(),
            ("coord:dataOutPartitions", [only]) => only.joined(","),
            ("coord:dataInPartitionFilter", [_, ..]) => {
                let filters = partitions.iter().map(|partition| format!("({})", partition.joined(" AND ")));
                filters.collect::<Vec<_>>().join(" OR ")
            }
            _ => return Err(no_counterpart(function)),
        }))
    }

    fn uris(&self, event: &str) -> Evaluated<&[String]> {
        let uris = self.events.get(event).ok_or_else(|| format!("the coordinator has no event `{event}`"))?;
        uris.as_deref().map_err(|_| format!("it needs the event `{event}`, which was left out"))
    }

    pub fn nominal(&self) -> Evaluated<&Nominal> {
        self.nominal
            .as_deref()
            .ok_or_else(|| "it needs the coordinator's times, which were left out".to_owned())
    }

    fn to_text(&self, value: Value) -> Evaluated<String> {
        match value {
            Value::Text(text) => Ok(text),
            Value::Number(number) => Ok(number.to_string()),
            Value::Frequency(frequency) => Ok(frequency.step.minutes().to_string()),
            Value::Times(times) => {
                self.nominal()?.express(&times::from_java("yyyy-MM-dd'T'HH:mm'Z'")?, &times)
            }
        }
    }
}

fn no_counterpart(function: &str) -> String {
    format!("`{function}` has no counterpart")
}

/// Converts a value to a number. Oozie's properties are all text.
pub fn to_number(value: &Value) -> Evaluated<i64> {
    match value {
        Value::Number(number) => Ok(*number),
        Value::Text(text) => text.trim().parse().map_err(|_| format!("`{text}` is no whole number")),
        Value::Frequency(frequency) => Ok(frequency.step.minutes()),
        Value::Times(_) => Err("a time is no number".to_owned()),
    }
}

fn are_equal(left: &Value, right: &Value) -> Evaluated<bool> {
    match (left, right) {
        (Value::Text(left), Value::Text(right)) if !left.contains("${") && !right.contains("${") => {
            Ok(left == right)
        }
        _ => Ok(to_number(left)? == to_number(right)?),
    }
}

fn arithmetic(operator: &str, left: i64, right: i64) -> Evaluated<Value> {
    let result = match operator {
        "+" => left.checked_add(right),
        "-" => left.checked_sub(right),
        "*" => left.checked_mul(right),
        _ => left.checked_div(right).filter(|quotient| quotient * right == left),
    };
    result.map(Value::Number).ok_or_else(|| format!("`{left} {operator} {right}` is no whole number"))
}

fn step(count: &Value, unit: &str) -> Evaluated<Step> {
    Step::of(to_number(count)?, unit).ok_or_else(|| format!("cannot count so many of `{unit}`"))
}

fn moved(times: &[Time], step: Step, zone: Tz) -> Evaluated<Value> {
    let times = times.iter().map(|time| step.after(*time, 1, zone)).collect::<Option<_>>();
    Ok(Value::Times(times.ok_or(OUTSIDE_CALENDAR)?))
}

/// Reads the value of a `frequency` that is no cron expression. A number is minutes.
pub fn to_frequency(value: &Value) -> Evaluated<Frequency> {
    let frequency = match value {
        Value::Frequency(frequency) => *frequency,
        other => Frequency { step: Step::Minutes(to_number(other)?), is_at_end: false },
    };
    Some(frequency)
        .filter(|_| frequency.step.minutes() > 0)
        .ok_or_else(|| "a frequency must be positive".to_owned())
}
