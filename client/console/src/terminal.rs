//! Reads the terminal's size, controls its echo, and keeps users' data from sending commands to it.

use std::{io, mem::MaybeUninit, os::fd::AsRawFd as _};

use thalweg_graph::escape;

/// Escapes the control characters, other than tabs and line breaks, in the text that is written to it.
pub struct Escaped<W>(pub W);

impl<W: io::Write> io::Write for Escaped<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for chunk in bytes.utf8_chunks() {
            self.0.write_all(escape::lines(chunk.valid()).as_bytes())?;
            // The next write may complete this character.
            self.0.write_all(chunk.invalid())?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Returns the width in columns, or `None` if stdout is not a terminal.
pub fn width() -> Option<usize> {
    size().map(|(columns, _)| columns)
}

/// Returns the height in lines, or `None` if stdout is not a terminal.
pub fn height() -> Option<usize> {
    size().map(|(_, lines)| lines)
}

fn size() -> Option<(usize, usize)> {
    let mut size = MaybeUninit::<libc::winsize>::zeroed();
    // SAFETY: the call writes a `winsize` and no more.
    let answer = unsafe { libc::ioctl(io::stdout().as_raw_fd(), libc::TIOCGWINSZ, size.as_mut_ptr()) };
    // SAFETY: all zeros is a valid `winsize`, and so is what the call wrote.
    let size = unsafe { size.assume_init() };
    (answer == 0 && size.ws_col > 0).then_some((usize::from(size.ws_col), usize::from(size.ws_row)))
}

/// Turns off terminal echo until dropped, so that typing does not garble the progress bars.
///
/// Typed input stays buffered for the next reader, and Ctrl-C still sends its signal.
pub struct EchoGuard {
    before: libc::termios,
}

/// The earlier name of [`EchoGuard`].
pub type Unechoed = EchoGuard;

impl EchoGuard {
    /// Turns off echo. Returns `None` if stdin is not a terminal.
    pub fn stdin() -> Option<Self> {
        let mut settings = MaybeUninit::<libc::termios>::uninit();
        // SAFETY: `tcgetattr` fully initializes the settings if it returns 0.
        let before = unsafe {
            if libc::tcgetattr(libc::STDIN_FILENO, settings.as_mut_ptr()) != 0 {
                return None;
            }
            settings.assume_init()
        };
        let quiet = libc::termios { c_lflag: before.c_lflag & !libc::ECHO, ..before };
        apply(&quiet).then_some(Self { before })
    }
}

impl Drop for EchoGuard {
    fn drop(&mut self) {
        apply(&self.before);
    }
}

fn apply(settings: &libc::termios) -> bool {
    // SAFETY: the settings came from `tcgetattr`.
    unsafe { libc::tcsetattr(libc::STDIN_FILENO, libc::TCSANOW, settings) == 0 }
}
