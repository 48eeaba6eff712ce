//! An in-memory disk for the quorum's storage, with injectable faults.
//!
//! A crash may lose any unsynced write, independently of the others. Syncs can fail, and the disk can be full
//! or slow.

use std::{
    collections::BTreeMap,
    fmt,
    future::Future,
    io,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use redb::{BackendError, Builder, Database, DatabaseError, StorageBackend};
use thalweg_scheduler::Disk;
use tokio::time::Sleep;

/// A shared handle to one host's disk. Its contents outlive the host's process.
#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

struct DiskState {
    files: BTreeMap<PathBuf, File>,
    /// The number of crashes so far. Files opened before the latest crash reject all I/O.
    crashes: u32,
    /// How many of the next syncs will fail.
    failing_syncs: u32,
    full: bool,
    latency_max: Duration,
    random: StdRng,
}

#[derive(Default)]
struct File {
    /// The contents that reads see.
    current: Vec<u8>,
    /// The durable contents. A crash keeps these plus a random subset of `unsynced`.
    synced: Vec<u8>,
    unsynced: Vec<Write>,
}

enum Write {
    Bytes(u64, Vec<u8>),
    Length(u64),
}

impl Write {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Write::Length(length) => content.resize(*length as usize, 0),
            Write::Bytes(at, bytes) => {
                let (from, to) = (*at as usize, *at as usize + bytes.len());
                if content.len() < to {
                    content.resize(to, 0);
                }
                content[from..to].copy_from_slice(bytes);
            }
        }
    }
}

impl SimDisk {
    /// Creates an empty disk without faults.
    pub fn new(random: StdRng) -> Self {
        Self(Arc::new(Mutex::new(DiskState {
            files: BTreeMap::new(),
            crashes: 0,
            failing_syncs: 0,
            full: false,
            latency_max: Duration::from_millis(2),
            random,
        })))
    }

    /// Simulates a power loss: each unsynced write may or may not survive.
    pub fn crash(&self) {
        let state = &mut *self.0.lock();
        state.crashes += 1;
        // The probability that a write survives.
        let share = *[0.0, 0.5, 1.0].get(state.random.random_range(0..3)).unwrap_or(&0.5);
        for file in state.files.values_mut() {
            for write in std::mem::take(&mut file.unsynced) {
                if state.random.random_bool(share) {
                    write.apply(&mut file.synced);
                }
            }
            file.current.clone_from(&file.synced);
        }
    }

    /// Makes the next `count` syncs fail.
    pub fn fail_syncs(&self, count: u32) {
        self.0.lock().failing_syncs = count;
    }

    /// Sets whether writes fail for lack of space.
    pub fn set_full(&self, full: bool) {
        self.0.lock().full = full;
    }

    /// Sets the upper bound of the random write latency.
    pub fn set_latency(&self, latency_max: Duration) {
        self.0.lock().latency_max = latency_max;
    }

    /// Clears all injected faults.
    pub fn repair(&self) {
        self.fail_syncs(0);
        self.set_full(false);
        self.set_latency(Duration::from_millis(2));
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimDisk")
    }
}

fn disk_full() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "the simulated disk is full")
}

fn crashed() -> io::Error {
    io::Error::other("the simulated host has crashed")
}

impl Disk for SimDisk {
    fn open(&self, builder: &Builder, file: &Path) -> Result<Database, DatabaseError> {
        let crashes = {
            let mut state = self.0.lock();
            state.files.entry(file.to_owned()).or_default();
            state.crashes
        };
        builder.create_with_backend(Backend { disk: self.clone(), file: file.to_owned(), crashes })
    }

    fn run_writer(&self, writer: BoxFuture<'static, ()>) -> io::Result<()> {
        tokio::spawn(DelayedWriter { disk: self.clone(), writer, waiting: None });
        Ok(())
    }

    fn read(&self, file: &Path) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.lock().files.get(file).map(|file| file.current.clone()))
    }

    fn replace(&self, file: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.full {
            return Err(disk_full());
        }
        let file = state.files.entry(file.to_owned()).or_default();
        *file = File { current: bytes.to_vec(), synced: bytes.to_vec(), unsynced: Vec::new() };
        Ok(())
    }
}

/// Simulates disk latency by delaying every poll of the writer.
struct DelayedWriter {
    disk: SimDisk,
    writer: BoxFuture<'static, ()>,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl Future for DelayedWriter {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let waiting = this.waiting.get_or_insert_with(|| {
            let state = &mut *this.disk.0.lock();
            let latency = state.random.random_range(0..=state.latency_max.as_micros() as u64);
            Box::pin(tokio::time::sleep(Duration::from_micros(latency)))
        });
        ready!(waiting.as_mut().poll(context));
        this.waiting = None;
        this.writer.as_mut().poll(context)
    }
}

/// An open file. It becomes invalid when the disk's crash count moves past `crashes`.
#[derive(Debug)]
struct Backend {
    disk: SimDisk,
    file: PathBuf,
    crashes: u32,
}

impl Backend {
    fn with<T>(&self, work: impl FnOnce(&mut File, bool) -> io::Result<T>) -> io::Result<T> {
        let state = &mut *self.disk.0.lock();
        if state.crashes != self.crashes {
            return Err(crashed());
        }
        let file = state.files.get_mut(&self.file).ok_or_else(crashed)?;
        work(file, state.full)
    }

    fn write(&self, write: Write) -> io::Result<()> {
        self.with(|file, full| {
            if full {
                return Err(disk_full());
            }
            write.apply(&mut file.current);
            file.unsynced.push(write);
            Ok(())
        })
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        self.with(|file, _| Ok(file.current.len() as u64)).map_err(Into::into)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.with(|file, _| {
            let from = offset as usize;
            let bytes = file.current.get(from..from + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
            out.copy_from_slice(bytes);
            Ok(())
        })
        .map_err(Into::into)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.write(Write::Length(len)).map_err(Into::into)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        {
            let state = &mut *self.disk.0.lock();
            if state.crashes == self.crashes && state.failing_syncs > 0 {
                state.failing_syncs -= 1;
                return Err(io::Error::other("the simulated disk could not sync").into());
            }
        }
        self.with(|file, _| {
            for write in std::mem::take(&mut file.unsynced) {
                write.apply(&mut file.synced);
            }
            Ok(())
        })
        .map_err(Into::into)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Backend::write(self, Write::Bytes(offset, data.to_vec())).map_err(Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::randomness;

    fn backend(disk: &SimDisk) -> Backend {
        let file = PathBuf::from("a");
        let crashes = {
            let mut state = disk.0.lock();
            state.files.entry(file.clone()).or_default();
            state.crashes
        };
        Backend { disk: disk.clone(), file, crashes }
    }

    #[test]
    fn only_synced_writes_are_sure_to_survive_a_crash() {
        let mut lost = 0;
        for seed in 0..20 {
            let disk = SimDisk::new(randomness::generator(seed, "disk"));
            let file = backend(&disk);
            StorageBackend::write(&file, 0, b"kept").expect("there is room");
            file.sync_data().expect("it works");
            StorageBackend::write(&file, 4, b"lost").expect("there is room");
            disk.crash();
            assert!(file.len().is_err(), "a file opened before the crash is invalid");
            let file = backend(&disk);
            let mut bytes = vec![0; file.len().expect("it works") as usize];
            file.read(0, &mut bytes).expect("it works");
            assert!(bytes.starts_with(b"kept"));
            lost += u32::from(bytes.len() == 4);
        }
        assert!((1..20).contains(&lost), "{lost} of 20 lost");
    }
}
