//! Submits detached jobs to a site's cluster.

use crate::site::Site;

pub const TABLES: &str = "\
CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
CREATE TABLE nowhere (id BIGINT) WITH ('connector' = 'blackhole');";

/// Submits statements that may use `TABLES`, and returns the id of the first job.
pub fn submit(site: &Site, statements: &str) -> String {
    submit_with(site, statements, &[]).remove(0)
}

pub fn submit_with(site: &Site, statements: &str, flags: &[&str]) -> Vec<String> {
    site.write("job.sql", &format!("{TABLES}\n{statements}"));
    job_ids(&site.stdout(&[&["run", "-d"], flags, &["job.sql"]].concat()))
}

pub fn job_ids(output: &str) -> Vec<String> {
    let ids = output.lines().filter_map(|line| line.strip_prefix("Job has been submitted with JobID "));
    ids.filter(|id| id.len() == 32).map(str::to_owned).collect()
}
