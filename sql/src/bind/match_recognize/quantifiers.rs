//! Chooses between Flink's meaning of quantifiers and the standard's, and warns where the choice may surprise.

use thalweg_cep::{
    Pattern,
    recognize::{Definition, Reference, RowsPerMatch},
};
use thalweg_graph::options::{QUANTIFIERS, Quantifiers};

use crate::parser::match_recognize::MatchRecognize;

/// Sets [`Definition::follows_flink`].
pub fn choose(definition: &mut Definition, clause: &MatchRecognize, wanted: Quantifiers) {
    let has_flink_pattern = definition.has_flink_pattern() && !clause.pattern.contains('(');
    definition.follows_flink = match wanted {
        Quantifiers::Auto => has_flink_pattern && flink_supports_clause(definition, clause),
        Quantifiers::Flink => has_flink_pattern,
        Quantifiers::Standard => false,
    };
}

fn flink_supports_clause(definition: &Definition, clause: &MatchRecognize) -> bool {
    let has_conditions = definition.operands.iter().all(Reference::is_in_flink);
    let has_output = definition.rows_per_match == RowsPerMatch::One
        && definition.outputs.iter().all(Reference::is_in_flink)
        && clause.subsets.is_empty();
    let has_choice =
        |part: &Pattern| matches!(part, Pattern::Repetition { min, max, .. } if *max != Some(*min));
    // Nobody expects that a measure decides which rows match.
    if has_conditions && !has_output && definition.pattern.contains(&has_choice) {
        tracing::warn!(
            "`PATTERN ({})` gets the standard's quantifiers, because Flink lacks what this clause returns. A \
             row that fits several variables may match differently than in Flink: set `{}` to `FLINK` or \
             `STANDARD`",
            clause.pattern,
            QUANTIFIERS.name
        );
    }
    has_conditions && has_output
}
