//! Every option with its type and default. The doc comments become the table in
//! `docs/configuration.md`.

use super::{KnownOption, Value};

/// Declares options, and lists them in `LIST`.
macro_rules! keys {
    ($($(#[doc = $doc:literal])+ $ident:ident: $type:ty $(as $choice:ty)? = $name:literal, $default:literal;)*) => {
        use crate::options::{Key, KnownOption, Value, keys::expected};

        $($(#[doc = $doc])+ pub const $ident: Key<$type> =
            Key { name: $name, default: $default, doc: concat!($($doc),+), parse: <$type as Value>::parse };)*

        $($(impl crate::options::Choice for $choice {
            const KEY: Key<String> = $ident;
        })?)*

        pub(super) const LIST: &[KnownOption] = &[$(KnownOption {
            name: $name,
            default: $default,
            doc: concat!($($doc),+),
            check: |text| expected::<$type>(text)$(.or(expected::<$choice>(text)))?,
        }),*];
    };
}

mod engine;
mod mesos;
mod kubernetes;
mod alerts;

pub use alerts::*;
pub use engine::*;
pub use kubernetes::*;
pub use mesos::*;

/// All options that the engine knows.
pub const KNOWN: &[KnownOption] = &{
    const LEN: usize = engine::LIST.len() + mesos::LIST.len() + kubernetes::LIST.len() + alerts::LIST.len();
    let mut all = [engine::LIST[0]; LEN];
    let (of_engine, rest) = all.split_at_mut(engine::LIST.len());
    let (of_mesos, rest) = rest.split_at_mut(mesos::LIST.len());
    let (of_kubernetes, of_alerts) = rest.split_at_mut(kubernetes::LIST.len());
    of_engine.copy_from_slice(engine::LIST);
    of_mesos.copy_from_slice(mesos::LIST);
    of_kubernetes.copy_from_slice(kubernetes::LIST);
    of_alerts.copy_from_slice(alerts::LIST);
    all
};

/// Returns what `T` expects if `text` is not a valid `T`.
fn expected<T: Value>(text: &str) -> Option<&'static str> {
    T::parse(text).is_none().then_some(T::EXPECTED)
}
