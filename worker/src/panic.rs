//! Turns a task's panic into a message with its source location. A panic payload has no location, so a panic
//! hook records it.

use std::{
    any::Any,
    collections::VecDeque,
    panic::{self, PanicHookInfo},
    sync::Once,
};

use parking_lot::Mutex;

/// How many recent panics are kept. A few suffice, because a panic is looked up as soon as it is caught.
const RECENT_MAX: usize = 32;

static RECENT: Mutex<VecDeque<(String, String)>> = Mutex::new(VecDeque::new());

/// Installs the hook that records panic locations, once per process. The previous hook still runs.
pub fn note_locations() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            record(info);
            before(info);
        }));
    });
}

fn record(info: &PanicHookInfo<'_>) {
    let Some(location) = info.location() else { return };
    let mut recent = RECENT.lock();
    recent.truncate(RECENT_MAX - 1);
    recent.push_front((text(info.payload()).to_owned(), format!("{}:{}", location.file(), location.line())));
}

/// Formats a caught panic, with its location if that was recorded.
pub fn message(payload: &(dyn Any + Send)) -> String {
    format!("the task {}", describe(payload))
}

/// Like `message`, for a sentence that has another subject.
pub fn describe(payload: &(dyn Any + Send)) -> String {
    let text = text(payload);
    let recent = RECENT.lock();
    match recent.iter().find(|(noted, _)| noted == text) {
        Some((_, location)) => format!("panicked at `{location}`: {text}"),
        None => format!("panicked: {text}"),
    }
}

fn text(payload: &(dyn Any + Send)) -> &str {
    if let Some(text) = payload.downcast_ref::<&str>() {
        return text;
    }
    payload.downcast_ref::<String>().map_or("(no message)", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_from_another_thread_is_reported_with_its_location() {
        note_locations();
        let payload = std::thread::spawn(|| panic!("value {} is odd", 3)).join().unwrap_err();
        let text = message(payload.as_ref());
        assert!(text.starts_with(&format!("the task panicked at `{}:", file!())), "{text}");
        assert!(text.ends_with("`: value 3 is odd"), "{text}");
        assert_eq!(message(&"never seen"), "the task panicked: never seen");
    }
}
