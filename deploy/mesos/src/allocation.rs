//! Cuts the resources of tasks out of an offer.
//!
//! Amounts are whole thousandths, as in the master, so that rounding never asks for more than was offered.

use crate::protocol::{Offer, Range, Ranges, Resource, Scalar};

/// The label of a reservation for a JobManager. Its value is the id of the framework that made it.
pub const OWNER_LABEL: &str = "thalweg.framework";

const MEGABYTE: u128 = 1 << 20;

/// What one task takes, in thousandths of CPUs and of megabytes. It also takes one port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskRequirements {
    pub cpus: u64,
    pub memory: u64,
    pub disk: u64,
}

impl TaskRequirements {
    pub fn new(cpus: f64, memory_bytes: u64, disk_mb: u32) -> Self {
        let memory = (u128::from(memory_bytes) * 1000).div_ceil(MEGABYTE) as u64;
        Self { cpus: thousandths(cpus), memory, disk: u64::from(disk_mb) * 1000 }
    }
}

/// The resources of one task.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskResources {
    pub resources: Vec<Resource>,
    pub port: u16,
}

/// What is left of an offer.
#[derive(Debug, Clone)]
pub struct RemainingOffer(Vec<Resource>);

impl RemainingOffer {
    /// Takes what a worker may use. What is reserved for the role goes first, as other roles cannot use it.
    pub fn usable(offer: &Offer) -> Self {
        // Clusters that share a role are offered each other's reservations.
        let usable = |resource: &&Resource| is_plain(resource) && label(resource, OWNER_LABEL).is_none();
        let mut resources: Vec<_> = offer.resources.iter().filter(usable).cloned().collect();
        resources.sort_by_key(|resource| resource.reservations.is_empty());
        Self(resources)
    }

    /// Takes what can still be reserved.
    pub fn unreserved(offer: &Offer) -> Self {
        let free = |resource: &&Resource| is_plain(resource) && resource.reservations.is_empty();
        Self(offer.resources.iter().filter(free).cloned().collect())
    }

    pub fn cores(&self) -> u32 {
        (self.amount("cpus") / 1000).try_into().unwrap_or(u32::MAX)
    }

    pub fn memory_bytes(&self) -> u64 {
        (u128::from(self.amount("mem")) * MEGABYTE / 1000).try_into().unwrap_or(u64::MAX)
    }

    /// Returns how many such tasks fit.
    pub fn count(&self, needs: TaskRequirements) -> u32 {
        let ports = self.0.iter().flat_map(port_ranges).map(|range| range.end - range.begin + 1).sum();
        let counts =
            scalars(needs).into_iter().filter_map(|(name, need)| self.amount(name).checked_div(need));
        counts.fold(ports, u64::min).try_into().unwrap_or(u32::MAX)
    }

    /// Removes one task's resources, or says what is missing as a phrase about the offer.
    pub fn take(&mut self, needs: TaskRequirements) -> Result<TaskResources, String> {
        for (name, need) in scalars(needs) {
            if self.amount(name) < need {
                return Err(format!(
                    "has {} `{name}` of the {} needed",
                    number(self.amount(name)),
                    number(need)
                ));
            }
        }
        let mut share = self.take_port().ok_or("has no free port")?;
        for (name, mut missing) in scalars(needs) {
            for resource in self.0.iter_mut().filter(|resource| resource.name == name) {
                let taken = amount_of(resource).min(missing);
                if taken > 0 {
                    missing -= taken;
                    let scalar = |amount| Some(Scalar { value: number(amount) });
                    share.resources.push(Resource { scalar: scalar(taken), ..resource.clone() });
                    resource.scalar = scalar(amount_of(resource) - taken);
                }
            }
        }
        Ok(share)
    }

    fn take_port(&mut self) -> Option<TaskResources> {
        let resource = self.0.iter_mut().find(|resource| port_ranges(resource).next().is_some())?;
        let mut range: Vec<_> = port_ranges(resource).collect();
        let port = range[0].begin;
        range[0].begin += 1;
        resource.ranges = Some(Ranges { range });
        let ranges = Some(Ranges { range: vec![Range { begin: port, end: port }] });
        Some(TaskResources {
            resources: vec![Resource { ranges, ..resource.clone() }],
            port: port.try_into().ok()?,
        })
    }

    fn amount(&self, name: &str) -> u64 {
        self.0.iter().filter(|resource| resource.name == name).map(amount_of).fold(0, u64::saturating_add)
    }
}

/// Returns a label of the reservation that is in force.
pub fn label<'a>(resource: &'a Resource, key: &str) -> Option<&'a str> {
    resource.reservations.last()?.labels.as_ref()?.get(key)
}

/// Volumes, separate disks and revocable resources are for frameworks that know what they are.
fn is_plain(Resource { disk, revocable, shared, provider_id, .. }: &Resource) -> bool {
    disk.is_none() && revocable.is_none() && shared.is_none() && provider_id.is_none()
}

/// Iterates over the ranges that are not empty, cut to valid port numbers.
fn port_ranges(resource: &Resource) -> impl Iterator<Item = Range> {
    let ranges = resource.ranges.iter().filter(|_| resource.name == "ports").flat_map(|ranges| &ranges.range);
    let valid = |range: &Range| Range { begin: range.begin.max(1), end: range.end.min(u16::MAX.into()) };
    ranges.map(valid).filter(|range| range.begin <= range.end)
}

fn scalars(needs: TaskRequirements) -> [(&'static str, u64); 3] {
    [("cpus", needs.cpus), ("mem", needs.memory), ("disk", needs.disk)]
}

fn amount_of(resource: &Resource) -> u64 {
    resource.scalar.map_or(0, |scalar| thousandths(scalar.value))
}

fn thousandths(value: f64) -> u64 {
    (value * 1000.0).round() as u64
}

fn number(thousandths: u64) -> f64 {
    thousandths as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::protocol::{DiskInfo, Marker, Reservation};

    fn remaining(resources: Vec<Resource>) -> RemainingOffer {
        RemainingOffer::usable(&Offer { resources, ..Offer::default() })
    }

    fn reserved(labels: &[(&str, &str)], resource: Resource) -> Resource {
        let labels = Some(labels.iter().copied().collect());
        Resource { reservations: vec![Reservation { labels, ..Reservation::default() }], ..resource }
    }

    #[test]
    fn a_worker_takes_its_roles_resources_first_and_never_a_job_managers() {
        let mut remaining = remaining(vec![
            Resource::scalar("cpus", 4.0),
            reserved(&[], Resource::scalar("cpus", 0.5)),
            reserved(&[(OWNER_LABEL, "other")], Resource::scalar("cpus", 8.0)),
            Resource { revocable: Some(Marker {}), ..Resource::scalar("cpus", 8.0) },
            Resource { disk: Some(DiskInfo::default()), ..Resource::scalar("disk", 100.0) },
            Resource::ranges("ports", [(7, 7), (9, 9)]),
        ]);
        let expected = [
            Resource::ranges("ports", [(7, 7)]),
            reserved(&[], Resource::scalar("cpus", 0.5)),
            Resource::scalar("cpus", 1.5),
        ];
        assert_eq!(remaining.take(TaskRequirements::new(2.0, 0, 0)).unwrap().resources, expected);
        assert_eq!(
            remaining.take(TaskRequirements::new(3.0, 0, 0)).unwrap_err(),
            "has 2.5 `cpus` of the 3 needed"
        );
        assert_eq!(
            remaining.take(TaskRequirements::new(1.0, 0, 10)).unwrap_err(),
            "has 0 `disk` of the 10 needed"
        );
        assert_eq!(remaining.take(TaskRequirements::new(1.0, 0, 0)).unwrap().port, 9);
        assert_eq!(remaining.take(TaskRequirements::new(1.0, 0, 0)).unwrap_err(), "has no free port");
    }

    #[test]
    fn absurd_amounts_count_as_nothing_or_as_plenty() {
        let cpus =
            [f64::NAN, -1.0, f64::INFINITY, f64::INFINITY].map(|value| Resource::scalar("cpus", value));
        assert_eq!(remaining(cpus[..2].to_vec()).cores(), 0);
        assert_eq!(remaining(cpus.to_vec()).cores(), u32::MAX);
        let ports = Resource::ranges("ports", [(9, 3), (0, 1), (65535, u64::MAX)]);
        assert_eq!(remaining(vec![ports]).count(TaskRequirements::new(0.0, 0, 0)), 2);
    }

    proptest! {
        #[test]
        fn exactly_the_counted_tasks_fit_and_each_has_its_own_port(
            cpus in 0.0..9.0, memory in 0.0..900.0, ports in 0..40u64,
            task_cpus in 0.01..3.0, task_bytes in 1..300u64 << 20,
        ) {
            let ports = Resource::ranges("ports", [(1, ports)]);
            let mut remaining = remaining(vec![Resource::scalar("cpus", cpus), Resource::scalar("mem", memory), ports]);
            let needs = TaskRequirements::new(task_cpus, task_bytes, 0);
            let count = remaining.count(needs) as usize;
            let taken: BTreeSet<_> = std::iter::from_fn(|| Some(remaining.take(needs).ok()?.port)).collect();
            prop_assert_eq!(taken.len(), count);
        }
    }
}
