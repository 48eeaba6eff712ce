//! The drills of the sinks. Each makes 50 kills, or 30 for upserts, or as many as `THALWEG_KILLS` says.

mod s3_sink;
mod mongodb_sink;
mod mysql_sink;
mod oracle_sink;
mod postgres_sink;
mod upsert_sinks;
