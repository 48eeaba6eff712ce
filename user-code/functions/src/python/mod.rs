//! Python functions. Each instance is an interpreter that runs `host.py`.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use async_trait::async_trait;
use parking_lot::Mutex;
use thalweg_connector_core::{locked_dir::LockedDir, user_code::LocalCopy};
use thalweg_graph::{
    Options,
    function::Description,
    options::{GLOBAL_JOB_PARAMETERS, PYTHON_ARCHIVES, PYTHON_EXECUTABLE, PYTHON_FILES},
};

use crate::{
    ipc::{Process, Request},
    java::parameters,
    runtime::{Error, Instance, Loaded, Overload, Runtime, Source},
};

/// With these, a worker needs no package but pyarrow.
const HOST_FILES: [(&str, &str); 4] = [
    ("host.py", include_str!("host.py")),
    ("thalweg_conversions.py", include_str!("conversions.py")),
    ("thalweg/__init__.py", "from thalweg.functions import *\n"),
    ("thalweg/functions.py", include_str!("../../../../python/thalweg/functions.py")),
];

/// Functions share the copy of an archive, and the first one unpacks it.
static UNPACKING: Mutex<()> = Mutex::new(());

/// The runtime for `LANGUAGE PYTHON`.
pub struct Python;

struct Interpreter {
    source: Source,
    /// Holds [`HOST_FILES`].
    host: LockedDir,
    /// Where the function's modules are.
    path: Vec<String>,
    /// Each with its name in the working directory.
    archives: Vec<(Arc<LocalCopy>, String)>,
    _files: Vec<Arc<LocalCopy>>,
}

#[async_trait]
impl Runtime for Python {
    async fn load(&self, source: Source) -> Result<Box<dyn Loaded>, Error> {
        let (mut path, mut files, mut archives) = (Vec::new(), Vec::new(), Vec::new());
        for url in
            source.code.resources.iter().map(String::as_str).chain(list(&source.options.get(&PYTHON_FILES)?))
        {
            let local = Path::new(url.strip_prefix("file://").unwrap_or(url));
            if local.is_dir() {
                path.push(std::path::absolute(local)?.display().to_string());
                continue;
            }
            let file = source.user_code.fetch(url).await?;
            // Python imports from zip files by itself.
            let is_module = file.path.extension().is_some_and(|extension| extension == "py");
            path.push(file.path.parent().filter(|_| is_module).unwrap_or(&file.path).display().to_string());
            files.push(file);
        }
        for archive in list(&source.options.get(&PYTHON_ARCHIVES)?) {
            let (url, name) = archive.rsplit_once('#').unwrap_or((archive, archive));
            let name = name.rsplit('/').next().unwrap_or(name).to_owned();
            if matches!(name.as_str(), "" | "." | "..") || archives.iter().any(|(_, other)| *other == name) {
                return Err(Error::invalid(format!(
                    "`{archive}` of `{}` needs a directory of its own: name one with `#NAME`",
                    PYTHON_ARCHIVES.name
                )));
            }
            archives.push((source.user_code.fetch(url).await?, name));
        }
        let host = source.user_code.create_dir()?;
        fs::create_dir(host.path.join("thalweg"))?;
        HOST_FILES.iter().try_for_each(|(name, text)| fs::write(host.path.join(name), text))?;
        Ok(Box::new(Interpreter { source, host, path, archives, _files: files }))
    }
}

impl Loaded for Interpreter {
    fn describe(&self) -> Result<Description, Error> {
        Ok(self.start()?.1)
    }

    fn open(&self, overload: &Overload) -> Result<Box<dyn Instance>, Error> {
        self.start()?.0.open(overload)
    }
}

impl Interpreter {
    fn start(&self) -> Result<(Process, Description), Error> {
        let (name, work) = (self.source.options.get(&PYTHON_EXECUTABLE)?, self.working_directory()?);
        let executable = match &work {
            Some(work) if work.join(&name).is_file() => work.join(&name),
            _ if name.contains('/') => std::path::absolute(&name)?,
            _ => PathBuf::from(&name),
        };
        let mut command = Command::new(executable);
        // Unbuffered, so that the last lines of a crash are not lost.
        command.args(["-u", "-B"]).arg(self.host.path.join("host.py"));
        if let Some(work) = work {
            command.current_dir(work);
        }
        let advice = format!("install Python 3 with pyarrow, or set `{}`", PYTHON_EXECUTABLE.name);
        let (identifier, path) = (self.source.code.identifier.clone(), self.path.clone());
        // Invalid parameters fail only a function that asks for one.
        let parameters = parameters::parse(&self.source.options.get(&GLOBAL_JOB_PARAMETERS)?).ok();
        let options = parameters.map(|pairs| Options(pairs.into_iter().collect()));
        Process::start(&self.source, command, &Request::Load { identifier, path, options }, &advice)
    }

    /// Returns the directory with the unpacked archives, if there are any.
    fn working_directory(&self) -> Result<Option<PathBuf>, Error> {
        if self.archives.is_empty() {
            return Ok(None);
        }
        let (work, _unpacking) = (self.host.path.join("working-directory"), UNPACKING.lock());
        fs::create_dir_all(&work)?;
        for (archive, name) in self.archives.iter().filter(|(_, name)| !work.join(name).exists()) {
            symlink(unpacked(archive)?, work.join(name))?;
        }
        Ok(Some(work))
    }
}

fn unpacked(archive: &LocalCopy) -> Result<PathBuf, Error> {
    let target = archive.folder.path.join("unpacked");
    if target.exists() {
        return Ok(target);
    }
    let partial = tempfile::tempdir_in(&archive.folder.path)?;
    let failure = match zip::ZipArchive::new(fs::File::open(&archive.path)?) {
        Ok(mut zip) if archive.path.extension().is_none_or(|extension| extension != "tar") => {
            zip.extract(partial.path()).err().map(|error| error.to_string())
        }
        _ => {
            let tar = Command::new("tar").arg("-xf").arg(&archive.path).current_dir(partial.path()).output();
            match tar {
                Ok(tar) if tar.status.success() => None,
                Ok(tar) => {
                    Some(String::from_utf8_lossy(&tar.stderr).lines().next().unwrap_or_default().to_owned())
                }
                Err(error) => Some(format!("cannot start `tar`: {error}")),
            }
        }
    };
    if let Some(failure) = failure {
        let (name, option) = (archive.path.file_name().unwrap_or_default().display(), PYTHON_ARCHIVES.name);
        return Err(Error::invalid(format!(
            "cannot unpack `{name}` of `{option}` as a zip or tar file: {failure}"
        )));
    }
    fs::rename(partial.path(), &target)?;
    Ok(target)
}

fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}
