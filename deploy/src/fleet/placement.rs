//! Which asks a host's resources go to.

use crate::system::{Ask, Offer, short_host};

/// Returns the asks that the fleet fills an offer with, first those that name its host. A slot takes one
/// core. A driver can call this to decline a useless offer without a log entry.
pub fn fill<'a>(offer: &Offer, asks: impl Iterator<Item = &'a Ask>) -> Vec<&'a Ask> {
    let asks = asks.map(|ask| (placement(ask, &offer.host), ask));
    let mut asks: Vec<_> = asks.filter(|(placement, _)| *placement != Placement::Elsewhere).collect();
    asks.sort_by_key(|(placement, ask)| (*placement, ask.intent));
    let mut free = (offer.cores, offer.memory_bytes);
    let fits = |Ask { shape, .. }: &&Ask| {
        let left = free.0.checked_sub(shape.slots.max(1)).zip(free.1.checked_sub(shape.memory_bytes));
        left.inspect(|left| free = *left).is_some()
    };
    let count_max = offer.containers_max.map_or(usize::MAX, |count| count as usize);
    asks.into_iter().map(|(_, ask)| ask).filter(fits).take(count_max).collect()
}

/// Where an ask wants its container, relative to one host. The best match comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Placement {
    Here,
    Anywhere,
    Elsewhere,
}

pub(super) fn placement(ask: &Ask, host: &str) -> Placement {
    match ask.hosts.as_slice() {
        [] => Placement::Anywhere,
        hosts if hosts.iter().any(|wanted| short_host(wanted).eq_ignore_ascii_case(short_host(host))) => {
            Placement::Here
        }
        _ => Placement::Elsewhere,
    }
}
