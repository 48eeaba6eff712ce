//! Generates the fields of Nexmark bid events.

use std::hint::select_unpredictable;

use super::{
    events::{Events, FIRST_ID, HOT_EVERY, ID_LEAD, OPEN_AUCTIONS, Values},
    run::{Run, each},
    strings::Strings,
};
use crate::random::{Sequence, below};

/// The number of ordinary channels, named `channel-<n>`.
const CHANNELS: u32 = 10_000;
/// Half of all bids use one of these channels.
const HOT_CHANNELS: [&str; 4] = ["Google", "Facebook", "Baidu", "Apple"];
/// A bid's size without `extra`, counting three integers and a timestamp.
const FIXED_BYTES: u32 = 32;

/// The column generator for bid events.
#[derive(Debug, Clone)]
pub struct Bids {
    /// The channel names, starting with the hot ones.
    channels: Strings,
    /// The URL of each channel, in the same order.
    urls: Strings,
}

impl Bids {
    /// Precomputes the channel names and URLs.
    pub fn new(seed: u64) -> Self {
        let random = Sequence::named(seed, "url");
        let hot = HOT_CHANNELS.iter().map(|name| (*name).to_owned());
        let numbered = (0..CHANNELS).map(|number| format!("channel-{number}"));
        let hot_urls = (0..HOT_CHANNELS.len() as u32).map(|number| address(random, CHANNELS + number));
        let urls = (0..CHANNELS).map(|number| {
            let address = address(random, number);
            let known = below(random.at(number.into()) as u32, 10) > 0;
            let id = (number.reverse_bits() as i32).unsigned_abs();
            if known { format!("{address}&channel_id={id}") } else { address }
        });
        Self { channels: Strings::of(hot.chain(numbered)), urls: Strings::of(hot_urls.chain(urls)) }
    }

    /// Generates one field for all events in `runs`.
    pub fn values(&self, bids: &Events, field: &str, runs: &[Run]) -> Values {
        let random = bids.random(field);
        match field {
            "auction" => Values::Numbers(auctions(bids, random, runs)),
            "bidder" => Values::Numbers(bidders(bids, random, runs)),
            "price" => Values::Numbers(each(runs, |_| |event| bids.price(random.at(event)))),
            "channel" => Values::Strings(self.channels.column(channels(bids, runs))),
            "url" => Values::Strings(self.urls.column(channels(bids, runs))),
            "dateTime" => Values::Times(bids.times(runs)),
            _ => Values::Strings(bids.extra("bid.extra", bids.options.bytes[2], FIXED_BYTES, runs)),
        }
    }
}

/// Picks either the hot auction, or a random one that is open or about to open.
fn auctions(bids: &Events, random: Sequence, runs: &[Run]) -> Vec<i64> {
    let (per_round, ratio) = (bids.options.proportions.of[1], bids.options.hot_auctions);
    each(runs, |run| {
        let last = (run.round + 1) * per_round - 1;
        let hot = (last / HOT_EVERY * HOT_EVERY) as i64 + FIRST_ID;
        let first = last.saturating_sub(OPEN_AUCTIONS);
        let count = (last - first + 1 + ID_LEAD) as u32;
        move |event| {
            let random = random.at(event);
            match below((random >> 32) as u32, ratio) > 0 {
                true => hot,
                false => first as i64 + i64::from(below(random as u32, count)) + FIRST_ID,
            }
        }
    })
}

/// Picks the hot bidder for most bids. That is the person whose id follows the hot seller's.
fn bidders(bids: &Events, random: Sequence, runs: &[Run]) -> Vec<i64> {
    let ratio = bids.options.hot_bidders;
    each(runs, |run| {
        let last = bids.last_person(run);
        let hot = (last / HOT_EVERY * HOT_EVERY) as i64 + 1 + FIRST_ID;
        move |event| {
            let random = random.at(event);
            match below((random >> 32) as u32, ratio) > 0 {
                true => hot,
                false => Events::any_person(last, random as u32),
            }
        }
    })
}

/// Returns each bid's index into the channel list.
fn channels(bids: &Events, runs: &[Run]) -> impl Iterator<Item = u32> {
    let random = bids.random("channel");
    let channel = |event| {
        let (random, hot) = (random.at(event), HOT_CHANNELS.len() as u32);
        let (first, count) = select_unpredictable(random >> 63 == 0, (0, hot), (hot, CHANNELS));
        first + below(random as u32, count)
    };
    each(runs, |_| channel).into_iter()
}

/// Generates a URL such as `https://www.nexmark.com/dir1/dir2/dir3/item.htm?query=1`.
fn address(random: Sequence, number: u32) -> String {
    let mut address = "https://www.nexmark.com/".to_owned();
    for part in 0..3 {
        let mut random = random.at((1 << 40) + u64::from(number) * 4 + part);
        for _ in 0..3 + random % 2 {
            random = crate::random::mix(random);
            let special = below((random >> 32) as u32, 13) == 0;
            address.push(if special { '_' } else { char::from(b'a' + below(random as u32, 26) as u8) });
        }
        address.push('/');
    }
    address + "item.htm?query=1"
}
