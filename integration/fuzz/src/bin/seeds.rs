//! Writes the seed corpus of every fuzz target into a directory: `seeds FOLDER`.

use std::{env, io, path::Path};

// The whole workspace is built with coverage instrumentation, which needs libFuzzer's symbols to link.
use libfuzzer_sys as _;

fn main() -> io::Result<()> {
    let folder = env::args_os().nth(1).ok_or_else(|| io::Error::other("usage: seeds FOLDER"))?;
    thalweg_fuzz::seeds::write(Path::new(&folder))
}
