//! Sets of resources, with Mesos's arithmetic: two amounts add up only if their reservations are equal.

use std::{collections::BTreeMap, fmt};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use crate::{
    names,
    reservation::{Format, Reservation},
    wire::Fields as _,
};

/// Scalars have three decimals.
const SCALE: f64 = 1_000.0;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Resources(BTreeMap<Kind, Amount>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    pub name: String,
    /// The outermost first.
    pub reservations: Vec<Reservation>,
    /// The id of a persistent volume.
    pub volume: Option<String>,
    /// Revocable, shared, from a provider or allocated to another role: nothing that an offer here has.
    is_foreign: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum Amount {
    Scalar(i64),
    /// Sorted and apart; both ends belong to a range.
    Ranges(Vec<(u64, u64)>),
    /// A size that cannot be divided, and the `DiskInfo`.
    Volume(i64, Value),
}

impl Resources {
    /// Reads valid `Resource` messages that claim to be allocated to `role`.
    pub fn read(resources: &[Value], role: &str) -> Self {
        let mut all = Self::default();
        for resource in resources {
            let (disk, allocation) = (&resource["disk"], &resource["allocation_info"]["role"]);
            let kind = Kind {
                name: resource["name"].text().to_owned(),
                reservations: Reservation::read(resource),
                volume: disk["persistence"]["id"].as_str().map(str::to_owned),
                is_foreign: ["revocable", "shared", "provider_id", "set"].iter().any(|f| resource.has(f))
                    || disk.has("source")
                    || allocation.as_str().is_some_and(|claimed| claimed != role),
            };
            let size = (resource["scalar"]["value"].as_f64().unwrap_or_default() * SCALE).round() as i64;
            let amount = match resource["type"].text() {
                "SCALAR" if kind.volume.is_some() => Amount::Volume(size, disk.clone()),
                "SCALAR" => Amount::Scalar(size),
                _ => Amount::Ranges(merge(ranges(resource))),
            };
            all.insert(kind, amount);
        }
        all
    }

    /// Parses an agent's `--resources`, such as `cpus:4;cpus(etl):2;ports:[1-9,20-29]`.
    pub fn parse(text: &str) -> Result<Self> {
        let mut resources = Vec::new();
        for item in text.split(';').filter(|item| !item.is_empty()) {
            let mut resource = parse_attribute(item)?;
            ensure!(resource["type"] != "TEXT", "`{item}` has neither a number nor ranges");
            if let Some((name, role)) = resource["name"].clone().text().split_once('(') {
                (resource["name"], resource["role"]) = (json!(name), json!(role.trim_end_matches(')')));
            }
            resources.push(resource);
        }
        Ok(Self::read(&resources, "*"))
    }

    /// Writes `Resource` messages, allocated to `role` if there is one.
    pub fn write(&self, format: Format, role: Option<&str>) -> Vec<Value> {
        let write = |(kind, amount): (&Kind, &Amount)| {
            let mut resource = match amount {
                Amount::Scalar(size) | Amount::Volume(size, _) => {
                    json!({"name": kind.name, "type": "SCALAR", "scalar": {"value": *size as f64 / SCALE}})
                }
                Amount::Ranges(ranges) => {
                    let range: Vec<_> = ranges.iter().map(|(b, e)| json!({"begin": b, "end": e})).collect();
                    json!({"name": kind.name, "type": "RANGES", "ranges": {"range": range}})
                }
            };
            if let Amount::Volume(_, disk) = amount {
                resource["disk"] = disk.clone();
            }
            if let Some(role) = role {
                resource["allocation_info"] = json!({"role": role});
            }
            Reservation::write(&kind.reservations, format, &mut resource);
            resource
        };
        self.0.iter().map(write).collect()
    }

    pub fn kinds(&self) -> impl Iterator<Item = &Kind> {
        self.0.keys()
    }

    /// Returns the sum of a scalar over all reservations.
    pub fn scalar(&self, name: &str) -> f64 {
        let sizes = self.0.iter().map(|(kind, amount)| match amount {
            Amount::Scalar(size) if kind.name == name => *size,
            _ => 0,
        });
        sizes.sum::<i64>() as f64 / SCALE
    }

    pub fn filter(&self, keep: impl Fn(&Kind) -> bool) -> Self {
        Self(self.0.iter().filter(|(kind, _)| keep(kind)).map(|(k, a)| (k.clone(), a.clone())).collect())
    }

    /// Returns what these resources were before their last reservation.
    pub fn unreserved(&self) -> Self {
        let mut all = Self::default();
        for (mut kind, amount) in self.0.clone() {
            kind.reservations.pop();
            all.insert(kind, amount);
        }
        all
    }

    /// Returns the plain disk space that these volumes take.
    pub fn without_volumes(&self) -> Self {
        let mut all = Self::default();
        for (kind, amount) in self.0.clone() {
            let amount = if let Amount::Volume(size, _) = amount { Amount::Scalar(size) } else { amount };
            all.insert(Kind { volume: None, ..kind }, amount);
        }
        all
    }

    pub fn contains(&self, other: &Self) -> bool {
        other.0.iter().all(|(kind, wanted)| match (self.0.get(kind), wanted) {
            (Some(Amount::Scalar(size)), Amount::Scalar(wanted)) => size >= wanted,
            (Some(Amount::Volume(size, _)), Amount::Volume(wanted, _)) => size == wanted,
            (Some(Amount::Ranges(ranges)), Amount::Ranges(wanted)) => {
                wanted.iter().all(|(begin, end)| ranges.iter().any(|(b, e)| b <= begin && end <= e))
            }
            _ => false,
        })
    }

    pub fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(kind, amount)| self.insert(kind.clone(), amount.clone()));
    }

    /// Takes away as much of `other` as there is.
    pub fn subtract(&mut self, other: &Self) {
        for (kind, taken) in &other.0 {
            match (self.0.get_mut(kind), taken) {
                (Some(Amount::Scalar(size)), Amount::Scalar(taken)) => *size -= taken,
                (Some(Amount::Volume(size, _)), Amount::Volume(..)) => *size = 0,
                (Some(Amount::Ranges(ranges)), Amount::Ranges(taken)) => {
                    for &(begin, end) in taken {
                        let around = ranges.iter().flat_map(|&(b, e)| {
                            let before = (b < begin).then(|| (b, e.min(begin - 1)));
                            before.into_iter().chain((end < e).then(|| (b.max(end + 1), e)))
                        });
                        *ranges = around.collect();
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|_, amount| !amount.is_empty());
    }

    fn insert(&mut self, kind: Kind, amount: Amount) {
        match (self.0.get_mut(&kind), amount) {
            (Some(Amount::Scalar(size)), Amount::Scalar(more)) => *size = size.saturating_add(more),
            (Some(Amount::Ranges(ranges)), Amount::Ranges(more)) => {
                *ranges = merge([&ranges[..], &more].concat())
            }
            (_, amount) if amount.is_empty() => {}
            (_, amount) => drop(self.0.insert(kind, amount)),
        }
    }
}

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (kind, amount)) in self.0.iter().enumerate() {
            write!(f, "{}{}", if index > 0 { "; " } else { "" }, kind.name)?;
            for Reservation { role, is_dynamic, .. } in &kind.reservations {
                write!(f, "(reservations: [({},{role})])", if *is_dynamic { "DYNAMIC" } else { "STATIC" })?;
            }
            kind.volume.iter().try_for_each(|id| write!(f, "[{id}]"))?;
            match amount {
                Amount::Scalar(size) | Amount::Volume(size, _) => write!(f, ":{}", *size as f64 / SCALE)?,
                Amount::Ranges(ranges) => {
                    let ranges: Vec<_> = ranges.iter().map(|(begin, end)| format!("{begin}-{end}")).collect();
                    write!(f, ":[{}]", ranges.join(", "))?;
                }
            }
        }
        Ok(())
    }
}

impl Kind {
    /// Tells whether the allocator may offer this to `role`.
    pub fn is_for(&self, role: &str) -> bool {
        self.reservations.last().is_none_or(|reservation| names::is_within(role, &reservation.role))
    }

    pub fn dynamic_reservation(&self) -> Option<&Reservation> {
        self.reservations.last().filter(|reservation| reservation.is_dynamic)
    }
}

impl Amount {
    fn is_empty(&self) -> bool {
        match self {
            Self::Scalar(size) | Self::Volume(size, _) => *size <= 0,
            Self::Ranges(ranges) => ranges.is_empty(),
        }
    }
}

/// Parses `name:value` into an `Attribute` message, whose fields a `Resource` has too.
pub fn parse_attribute(item: &str) -> Result<Value> {
    let (name, value) = item.split_once(':').with_context(|| format!("`{item}` is not `name:value`"))?;
    if let Ok(number) = value.parse::<f64>() {
        return Ok(json!({"name": name, "type": "SCALAR", "scalar": {"value": number}}));
    }
    let Some(list) = value.strip_prefix('[') else {
        return Ok(json!({"name": name, "type": "TEXT", "text": {"value": value}}));
    };
    let mut all = Vec::new();
    for range in list.trim_end_matches(']').split(',') {
        let Some((begin, end)) = range.trim().split_once('-') else { bail!("`{range}` is not `begin-end`") };
        all.push(json!({"begin": begin.parse::<u64>()?, "end": end.parse::<u64>()?}));
    }
    Ok(json!({"name": name, "type": "RANGES", "ranges": {"range": all}}))
}

/// Returns a resource's ranges as they were sent.
pub fn ranges(resource: &Value) -> Vec<(u64, u64)> {
    let ends = |range: &Value| range["begin"].as_u64().zip(range["end"].as_u64());
    resource["ranges"]["range"].items().iter().filter_map(ends).collect()
}

fn merge(mut ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    ranges.sort_unstable();
    ranges.dedup_by(|next, last| {
        let touches = next.0 <= last.1.saturating_add(1);
        if touches {
            last.1 = last.1.max(next.1);
        }
        touches
    });
    ranges
}
