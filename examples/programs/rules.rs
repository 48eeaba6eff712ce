//! Broadcast state: checks each payment against the current limit of its currency.

use std::collections::HashMap;

use anyhow::Result;
use thalweg::stream::Env;

pub fn build(env: &Env) -> Result<()> {
    let rules = env.sql::<(String, i64)>("VALUES ('EUR', 100), ('JPY', 15000)")?;
    let limits = rules.broadcast(|limits: &mut HashMap<String, i64>, (currency, limit)| {
        limits.insert(currency, limit);
    });
    let payments = env.sql::<(String, i64)>("VALUES ('EUR', 80), ('EUR', 120), ('JPY', 9000)")?;
    let too_large = payments.process_with(&limits, |(currency, amount), limits, context| {
        if limits.get(&currency).is_some_and(|limit| amount > *limit) {
            context.emit((currency, amount));
        }
        Ok(())
    });
    too_large.print()
}
