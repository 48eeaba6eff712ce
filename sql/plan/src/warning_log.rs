//! Records warnings for the unit tests of the crates that depend on this one.

use std::{cell::RefCell, fmt::Debug, sync::Once};

use tracing::{
    Event, Level, Metadata, Subscriber,
    field::Field,
    span::{Attributes, Id, Record},
};

thread_local! {
    static WARNINGS: RefCell<String> = const { RefCell::new(String::new()) };
}

/// The warnings of the current thread, on which a `#[tokio::test]` also runs its tasks.
#[derive(Debug)]
pub struct WarningLog(());

impl WarningLog {
    /// Starts with an empty log.
    pub fn start() -> Self {
        // With a subscriber for one thread, another test's thread could disable a call site for all.
        static INSTALL: Once = Once::new();
        INSTALL.call_once(|| {
            tracing::subscriber::set_global_default(Self(())).expect("unit tests have no other subscriber");
            tracing::callsite::rebuild_interest_cache();
        });
        WARNINGS.set(String::new());
        Self(())
    }

    /// Returns how often the warnings contain `text`.
    pub fn count(&self, text: &str) -> usize {
        WARNINGS.with_borrow(|warnings| warnings.matches(text).count())
    }
}

impl Subscriber for WarningLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            let line = format!("{value:?}\n");
            WARNINGS.with_borrow_mut(|warnings| warnings.push_str(&line));
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
