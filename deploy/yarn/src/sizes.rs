//! The container sizes that the options ask for, checked before anything is submitted.

use thalweg_graph::{
    Options,
    options::{self, Key, MemorySize},
};

use crate::{error::Error, rest::Size};

/// Returns the size of the ApplicationMaster's container, which may include a worker.
pub fn anchor(options: &Options) -> Result<Size, Error> {
    let mut size = job_manager(options)?;
    if options.get(&options::YARN_MASTER_SLOTS)? > 0 {
        size.memory_mb += worker(options)?.memory_mb;
    }
    Ok(size)
}

/// Fails if a container would be empty, or larger than the cluster ever grants.
pub fn check(options: &Options, maximum: Size) -> Result<(), Error> {
    let (manager_memory, manager_vcores) =
        (options::JOB_MANAGER_MEMORY.name, options::YARN_MASTER_VCORES.name);
    let (worker_memory, worker_vcores) = (options::PROCESS_MEMORY.name, options::YARN_WORKER_VCORES.name);
    for (what, size, memory_option, vcores_option) in [
        ("a JobManager", job_manager(options)?, manager_memory, manager_vcores),
        ("a worker", worker(options)?, worker_memory, worker_vcores),
        ("a JobManager with `yarn.appmaster.slots`", anchor(options)?, worker_memory, manager_vcores),
    ] {
        for (needed, limit, unit, option) in [
            (size.memory_mb, maximum.memory_mb, "MB", memory_option),
            (size.vcores, maximum.vcores, "vcores", vcores_option),
        ] {
            if needed > limit {
                return Err(Error::Invalid(format!(
                    "{what} needs {needed} {unit}, but YARN's maximum for a container is {limit} {unit}; \
                     lower `{option}`"
                )));
            }
        }
    }
    Ok(())
}

fn job_manager(options: &Options) -> Result<Size, Error> {
    let vcores =
        positive(options::YARN_MASTER_VCORES.name, options.get(&options::YARN_MASTER_VCORES)?.into())?;
    Ok(Size { memory_mb: memory_mb(options, &options::JOB_MANAGER_MEMORY)?, vcores })
}

fn worker(options: &Options) -> Result<Size, Error> {
    let slots = positive(options::TASK_SLOTS.name, options.get(&options::TASK_SLOTS)?.into())?;
    let vcores = match options.get(&options::YARN_WORKER_VCORES)? {
        -1 => slots,
        vcores => positive(options::YARN_WORKER_VCORES.name, vcores.into())?,
    };
    Ok(Size { memory_mb: memory_mb(options, &options::PROCESS_MEMORY)?, vcores })
}

fn memory_mb(options: &Options, key: &Key<MemorySize>) -> Result<i64, Error> {
    positive(key.name, options.get(key)?.0.div_ceil(1 << 20) as i64)
}

fn positive(option: &str, value: i64) -> Result<i64, Error> {
    if value > 0 { Ok(value) } else { Err(Error::option(option, value, "more than 0")) }
}
