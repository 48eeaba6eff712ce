//! Turns a coordinator's input events into conditions, and gives the URIs of all its events to the scope.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    super::{draft::Draft, source::Source, times},
    dataset::Dataset,
    frequency::{Time, parse_time, parse_zone},
    scope::{Evaluated, Scope, Value, to_frequency},
    xml::{self, Element},
};

/// A longer range is better written as one condition with a glob.
const INSTANCES_MAX: i64 = 100;

type Datasets = BTreeMap<String, Evaluated<Rc<Dataset>>>;

/// Imports the `<datasets>`, `<input-events>`, `<input-logic>` and `<output-events>`.
pub fn import(coordinator: Element<'_>, scope: &mut Scope, draft: &mut Draft) {
    let mut datasets = Datasets::new();
    for list in coordinator.all("datasets") {
        for include in list.all("include") {
            match included(include, scope) {
                Ok(more) => datasets.extend(more),
                Err(reason) => draft.todo(&include.place(), reason),
            }
        }
        datasets.extend(datasets_in(list, scope));
    }
    let logic = coordinator.child("input-logic");
    if let Some(logic) = logic {
        let text =
            "`<input-logic>` has no counterpart: all inputs became conditions, and all of those must hold";
        draft.todo(&logic.place(), text);
    }
    let lists = coordinator.all("input-events").chain(coordinator.all("output-events"));
    for event in lists.flat_map(Element::children) {
        let name = event.attribute("name").unwrap_or_default();
        let dataset = event.required("dataset").and_then(|name| {
            datasets.get(name).cloned().unwrap_or_else(|| Err(format!("there is no dataset `{name}`")))
        });
        let found = dataset.and_then(|dataset| Ok((uris(event, &dataset, scope)?, dataset)));
        match (&found, event.name()) {
            (Ok((uris, dataset)), "data-in") => wait_for(uris, dataset, event, draft),
            (Ok((uris, dataset)), _) if !dataset.done_flag.is_empty() => {
                scope.done_flags.extend(uris.iter().map(|uri| dataset.condition(uri).1));
                let text = format!(
                    "whoever waits for `{name}` needs `{}`: give its table the commit policy `success-file`, or \
                     use `after`",
                    dataset.done_flag
                );
                draft.note(&event.place(), text);
            }
            (Ok(_), _) => {}
            (Err(reason), _) => {
                draft.todo(&event.place(), format!("the event `{name}` was left out: {reason}"))
            }
        }
        scope.events.insert(name.to_owned(), found.map(|(uris, _)| uris));
    }
}

fn wait_for(uris: &[String], dataset: &Dataset, event: Element<'_>, draft: &mut Draft) {
    for (key, value) in uris.iter().map(|uri| dataset.condition(uri)) {
        if key == "when-partition" {
            draft.note(
                &event.place(),
                "HCatalog is not asked: the awaited table must be known to the schedule",
            );
        }
        draft.set(key, value);
    }
}

fn included(include: Element<'_>, scope: &Scope) -> Evaluated<Datasets> {
    let path = scope.text(&include.text())?;
    let found = include.source.find(&path);
    let found = found.ok_or_else(|| format!("there is no copy of `{path}` next to the coordinator"))?;
    let source = Source::read(&found).map_err(|error| format!("{error:#}"))?;
    let document = xml::parse(&source).map_err(|error| format!("{error:#}"))?;
    Ok(datasets_in(Element::root(&document, &source), scope))
}

fn datasets_in(list: Element<'_>, scope: &Scope) -> Datasets {
    let mut scope = scope.clone();
    let fields = [times::YEAR, times::MONTH, times::DAY, times::HOUR, times::MINUTE];
    for (name, variable) in ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE"].into_iter().zip(fields) {
        scope.pass(name, Ok(variable.to_owned()));
        // A template is evaluated twice, and the second time it contains the variables.
        scope.pass(variable.trim_matches(['$', '{', '}']), Ok(variable.to_owned()));
    }
    let named =
        |element: Element<'_>| Some((element.attribute("name")?.to_owned(), dataset(element, &scope)));
    list.all("dataset").filter_map(named).collect()
}

fn dataset(element: Element<'_>, scope: &Scope) -> Evaluated<Rc<Dataset>> {
    let frequency = to_frequency(&scope.value(element.required("frequency")?)?)?;
    if frequency.is_at_end {
        return Err("a dataset's frequency cannot count from the end of a day or month".to_owned());
    }
    let template = element.child("uri-template").ok_or("`<dataset>` has no `<uri-template>`")?.text();
    let done_flag = element.child("done-flag").map_or("_SUCCESS".to_owned(), Element::text);
    Ok(Rc::new(Dataset {
        step: frequency.step,
        initial: parse_time(&scope.text(element.required("initial-instance")?)?)?,
        zone: parse_zone(&scope.text(element.required("timezone")?)?)?,
        // Oozie evaluates it twice, which `${"$"}{MONTH + 0}` relies on.
        template: scope.text(&scope.text(&template)?)?,
        done_flag: scope.text(&done_flag)?,
    }))
}

/// Returns the URI of each instance of an event. Those of a range come newest first, as in Oozie.
fn uris(event: Element<'_>, dataset: &Rc<Dataset>, scope: &Scope) -> Evaluated<Vec<String>> {
    let mut scope = scope.clone();
    (scope.zone, scope.dataset) = (dataset.zone, Some(Rc::clone(dataset)));
    let numbers = |instance: Element<'_>| numbers(instance, dataset, &scope);
    let instances: Vec<Vec<i64>> = match event.child("start-instance").zip(event.child("end-instance")) {
        Some((start, end)) => range(&numbers(start)?, &numbers(end)?)?,
        None => event.all("instance").map(numbers).collect::<Evaluated<_>>()?,
    };
    let uri = |numbers: &Vec<i64>| {
        let times: Option<Vec<Time>> = numbers.iter().map(|number| dataset.instance(*number)).collect();
        scope.nominal()?.express(&dataset.template, &times.ok_or("an instance is outside the calendar")?)
    };
    instances.iter().map(uri).collect()
}

/// Returns the number of an instance in each sampled run.
fn numbers(instance: Element<'_>, dataset: &Dataset, scope: &Scope) -> Evaluated<Vec<i64>> {
    let Value::Times(times) = scope.value(&instance.text())? else {
        return Err(format!("`{}` does not move with the run's time", instance.text()));
    };
    // A time between two instances means the later one at the start of a range, and else the earlier one.
    let is_start = instance.name() == "start-instance";
    let number = |time: Time| {
        let number = dataset.number_at(time)?;
        Some(number + i64::from(is_start && dataset.instance(number)? < time))
    };
    times
        .into_iter()
        .map(number)
        .collect::<Option<_>>()
        .ok_or_else(|| "an instance is outside the calendar".to_owned())
}

fn range(starts: &[i64], ends: &[i64]) -> Evaluated<Vec<Vec<i64>>> {
    let mut counts = starts.iter().zip(ends).map(|(start, end)| end - start + 1);
    let count = counts.next().unwrap_or(0);
    if counts.any(|other| other != count) {
        return Err("the number of its instances differs from run to run".to_owned());
    }
    if !(1..=INSTANCES_MAX).contains(&count) {
        return Err(format!(
            "it has {count} instances, not 1 to {INSTANCES_MAX}: try `when-files` with a glob"
        ));
    }
    Ok((0..count).map(|back| ends.iter().map(|end| end - back).collect()).collect())
}
