//! `thalweg new`: creates a Cargo project with a program and its test, from `cli/template`.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

const MANIFEST: &str = include_str!("../../template/Cargo.toml.in");
const MAIN: &str = include_str!("../../template/main.rs");
const TOOLCHAIN: &str = include_str!("../../../rust-toolchain.toml");
/// Cargo keeps the versions of this file, with which Thalweg is tested, and drops the entries that it does not
/// need.
const LOCK: &str = include_str!("../../../Cargo.lock");
/// The program's name in the template, as a string literal.
const TEMPLATE_NAME: &str = "\"alerts\"";
/// The project's dependencies, and the names that Cargo refuses for an executable.
const RESERVED: [&str; 6] = ["thalweg", "anyhow", "build", "deps", "examples", "incremental"];

/// Creates a Rust project with a program and a test
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Directory to create; its name is the program's
    #[arg(value_name = "NAME")]
    directory: PathBuf,

    /// Git repository from which the project gets Thalweg
    #[arg(long, value_name = "URL", default_value = env!("CARGO_PKG_REPOSITORY"))]
    git: String,

    /// Commit or tag to use, which should be that of your cluster [default: the repository's newest]
    #[arg(long, value_name = "REV")]
    rev: Option<String>,
}

pub fn run(args: &Args) -> Result<()> {
    let (directory, shown) = (&args.directory, args.directory.display());
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let is_name_part = |character: char| character.is_ascii_alphanumeric() || "-_".contains(character);
    ensure!(
        name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_name_part),
        "a program cannot be called `{name}`: a name has letters, digits, `-` and `_`, and begins with a letter"
    );
    ensure!(!RESERVED.contains(&&*name), "a program cannot be called `{name}`, which Cargo needs for itself");
    ensure!(
        args.git.contains("://"),
        "`--git` takes a URL, such as `https://host/thalweg`, `ssh://git@host/thalweg` or `file:///src/thalweg`"
    );
    fs::create_dir(directory).with_context(|| format!("cannot create `{shown}`"))?;
    if let Err(error) = write_files(directory, &name, args) {
        // The first error says more than one of the removal would.
        let _ = fs::remove_dir_all(directory);
        return Err(error).with_context(|| format!("cannot write to `{shown}`"));
    }
    let next = "`cargo test` there runs its test, and `cargo run -- run` the program";
    Ok(writeln!(io::stdout(), "Created `{shown}`. {next}. The first build compiles the engine.")?)
}

fn write_files(directory: &Path, name: &str, args: &Args) -> io::Result<()> {
    // A JSON string is also a string of TOML and, for a valid name, of Rust.
    let (name, git) = (json!(name).to_string(), json!(args.git));
    let rev = args.rev.as_ref().map(|rev| format!(", rev = {}", json!(rev))).unwrap_or_default();
    let manifest = MANIFEST.replace(TEMPLATE_NAME, &name).replace("$SOURCE", &format!("git = {git}{rev}"));
    fs::create_dir(directory.join("src"))?;
    let files = [
        ("Cargo.toml", manifest.as_str()),
        ("Cargo.lock", LOCK),
        ("rust-toolchain.toml", TOOLCHAIN),
        (".gitignore", "/target\n"),
        ("src/main.rs", &MAIN.replace(TEMPLATE_NAME, &name)),
    ];
    files.into_iter().try_for_each(|(path, text)| fs::write(directory.join(path), text))
}
