//! Runs the binary on an emulated terminal. Tests type keys and read the rendered screen.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    num::NonZero,
    os::{
        fd::{AsRawFd as _, FromRawFd as _, OwnedFd},
        unix::process::CommandExt as _,
    },
    process::{Child, Stdio},
    sync::{Arc, Condvar, Mutex},
    thread,
    time::{Duration, Instant},
};

use crate::thalweg::command;

const ROWS: NonZero<u16> = NonZero::new(40).unwrap();
const COLUMNS: NonZero<u16> = NonZero::new(100).unwrap();
const TIMEOUT: Duration = Duration::from_secs(180);
/// The escape sequence that asks the terminal for the cursor position.
const CURSOR_POSITION_REQUEST: &[u8] = b"\x1b[6n";

/// A running program and its screen.
pub struct Terminal {
    program: Child,
    keys: File,
    screen: Arc<(Mutex<vt100::Parser>, Condvar)>,
}

impl Terminal {
    /// Starts the binary on a new pseudo terminal, with only `HOME`, `TERM` and `TZ` set.
    pub fn start(arguments: &[&str], home: &std::path::Path) -> Self {
        let (ours, theirs) = open_terminal();
        let mut program = command(arguments);
        program.env_clear().env("HOME", home).env("TERM", "xterm-256color").env("TZ", "UTC");
        program
            .stdin(theirs.try_clone().unwrap())
            .stdout(theirs.try_clone().unwrap())
            .stderr(Stdio::from(theirs));
        // SAFETY: both calls are allowed between fork and exec; stdin is the terminal by then.
        unsafe {
            program.pre_exec(|| match libc::setsid() >= 0 && libc::ioctl(0, libc::TIOCSCTTY as _, 0) == 0 {
                true => Ok(()),
                false => Err(io::Error::last_os_error()),
            });
        }
        let program_started = program.spawn().unwrap();
        // The command holds the child's end of the terminal. Close it, or the reader never sees the child
        // exit.
        drop(program);
        let screen = Arc::new((Mutex::new(vt100::Parser::new(ROWS, COLUMNS, 0)), Condvar::new()));
        let (output, shown) = (ours.try_clone().unwrap(), Arc::clone(&screen));
        thread::spawn(move || show(output, &shown));
        Self { program: program_started, keys: ours, screen }
    }

    pub fn keys(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen, with trailing spaces trimmed, satisfies `wanted`, and returns it.
    pub fn wait(&self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let (parser, changed) = &*self.screen;
        let mut parser = parser.lock().unwrap();
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let text = text(&parser);
            if wanted(&text) {
                return text;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            assert!(!left.is_zero(), "no {what} on the screen:\n{text}");
            parser = changed.wait_timeout(parser, left).unwrap().0;
        }
    }

    /// Waits until the last non-empty line ends with `line`.
    pub fn wait_line(&self, line: &str) -> String {
        self.wait(line, |text| text.trim_end().ends_with(line.trim_end()))
    }

    pub fn signal(&self, signal: i32) {
        // SAFETY: the child has not been reaped, so its pid has not been reused.
        unsafe { libc::kill(self.program.id() as libc::pid_t, signal) };
    }

    /// Waits for the program to exit and returns its exit code.
    pub fn exit_code(mut self) -> Option<i32> {
        self.program.wait().unwrap().code()
    }
}

fn text(parser: &vt100::Parser) -> String {
    parser.screen().rows(0, COLUMNS.get()).map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// Feeds the program's output to the emulator and answers cursor position requests.
fn show(mut terminal: File, screen: &(Mutex<vt100::Parser>, Condvar)) {
    let mut buffer = [0; 4096];
    let mut seen = Vec::new();
    // The read fails once the other end is closed.
    while let Ok(length @ 1..) = terminal.read(&mut buffer) {
        let mut parser = screen.0.lock().unwrap();
        parser.process(&buffer[..length]);
        seen.extend_from_slice(&buffer[..length]);
        while let Some(at) =
            seen.windows(CURSOR_POSITION_REQUEST.len()).position(|part| part == CURSOR_POSITION_REQUEST)
        {
            seen.drain(..at + CURSOR_POSITION_REQUEST.len());
            let (row, column) = parser.screen().cursor_position();
            let _ = write!(terminal, "\x1b[{};{}R", row + 1, column + 1);
        }
        seen.drain(..seen.len().saturating_sub(CURSOR_POSITION_REQUEST.len() - 1));
        screen.1.notify_all();
    }
}

fn open_terminal() -> (File, OwnedFd) {
    let (mut ours, mut theirs) = (-1, -1);
    let mut size = libc::winsize { ws_row: ROWS.get(), ws_col: COLUMNS.get(), ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: each pointer is valid, or null where that is allowed. On success we own both descriptors.
    unsafe {
        let opened =
            libc::openpty(&mut ours, &mut theirs, std::ptr::null_mut(), std::ptr::null_mut(), &raw mut size);
        assert_eq!(opened, 0, "{}", io::Error::last_os_error());
        let (ours, theirs) = (File::from_raw_fd(ours), OwnedFd::from_raw_fd(theirs));
        for end in [ours.as_raw_fd(), theirs.as_raw_fd()] {
            assert_eq!(libc::fcntl(end, libc::F_SETFD, libc::FD_CLOEXEC), 0);
        }
        (ours, theirs)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The program is still running only if the test failed.
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}
