//! Which agents may get a task: those with the configured attributes, and without maintenance ahead.

use std::time::Duration;

use thalweg_graph::options::MESOS_CONSTRAINTS;

use crate::{
    error::Error,
    protocol::{Attribute, Offer, Unavailability},
};

/// How long before its maintenance an agent is vacated.
const NOTICE: Duration = Duration::from_secs(600);

/// The attributes that an agent must have, by name and value.
#[derive(Debug, Clone)]
pub struct Constraints(Vec<(String, String)>);

impl Constraints {
    /// Parses a list such as `rack:a,disk:ssd`.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let pair = |pair: &str| {
            let (name, value) = pair.split_once(':').map(|(name, value)| (name.trim(), value.trim()))?;
            (!name.is_empty() && !value.is_empty()).then(|| (name.to_owned(), value.to_owned()))
        };
        let pairs: Option<_> = text.split(',').filter(|pair| !pair.trim().is_empty()).map(pair).collect();
        let expected = "attributes with their values, such as `rack:a,disk:ssd`";
        pairs.map(Self).ok_or_else(|| Error::invalid(MESOS_CONSTRAINTS.name, text, expected))
    }

    /// Returns why an offer's agent must get no task, as a phrase about the offer. `now` is Unix time.
    pub fn objection(&self, offer: &Offer, now: Duration) -> Option<String> {
        if offer.unavailability.is_some_and(|planned| time_to_vacate(planned, now) == Some(Duration::ZERO)) {
            return Some("is of an agent that is due for maintenance".to_owned());
        }
        let (name, value) = self.first_missing(&offer.attributes)?;
        Some(format!("lacks the attribute `{name}:{value}`"))
    }

    /// Returns whether an agent has all the attributes.
    pub fn admit(&self, attributes: &[Attribute]) -> bool {
        self.first_missing(attributes).is_none()
    }

    fn first_missing(&self, attributes: &[Attribute]) -> Option<&(String, String)> {
        self.0.iter().find(|(name, value)| !attributes.iter().any(|it| it.name == *name && has(it, value)))
    }
}

/// Returns how long tasks may stay on an agent with planned maintenance, or `None` if that is over.
pub fn time_to_vacate(planned: Unavailability, now: Duration) -> Option<Duration> {
    let start = Duration::from(planned.start);
    let is_over = planned.duration.is_some_and(|duration| start + Duration::from(duration) <= now);
    (!is_over).then(|| start.saturating_sub(now + NOTICE))
}

/// An agent's flags make a scalar of whatever looks like a number.
fn has(attribute: &Attribute, value: &str) -> bool {
    let mut ranges = attribute.ranges.iter().flat_map(|ranges| &ranges.range);
    attribute.text.as_ref().is_some_and(|text| text.value == value)
        || attribute.scalar.is_some_and(|scalar| value.parse() == Ok(scalar.value))
        || value.parse().is_ok_and(|number| ranges.any(|range| (range.begin..=range.end).contains(&number)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{Resource, Scalar, Text};

    #[test]
    fn attributes_match_as_text_as_numbers_and_in_ranges() {
        let named = |name: &str| Attribute { name: name.into(), ..Attribute::default() };
        let attributes = [
            Attribute { text: Some(Text { value: "a:1".into() }), ..named("rack") },
            Attribute { scalar: Some(Scalar { value: 2.0 }), ..named("gen") },
            Attribute { ranges: Resource::ranges("", [(5, 9)]).ranges, ..named("row") },
        ];
        let admit = |text| Constraints::parse(text).unwrap().admit(&attributes);
        assert!(admit("") && admit("rack:a:1, gen:2,row:9"));
        assert!(!admit("rack:a") && !admit("gen:3") && !admit("row:10") && !admit("gen:2,zone:2"));
        assert!(Constraints::parse("rack").is_err() && Constraints::parse("rack:").is_err());
    }

    #[test]
    fn an_agent_is_vacated_from_ten_minutes_before_its_maintenance_to_its_end() {
        let seconds = Duration::from_secs;
        let planned = Unavailability { start: seconds(1000).into(), duration: Some(seconds(50).into()) };
        let left = [300, 400, 1049, 1050].map(|now| time_to_vacate(planned, seconds(now)));
        assert_eq!(left, [Some(seconds(100)), Some(seconds(0)), Some(seconds(0)), None]);
    }
}
