//! Rewrites the tokens of a frame's `EXCLUDE`, which `sqlparser` cannot parse, into an operand of the frame's
//! last bound. `thalweg_plan::functions::syntax` takes it out again.
//!
//! | Written | Parsed |
//! | --- | --- |
//! | `2 FOLLOWING EXCLUDE TIES` | `2 OR 'TIES' FOLLOWING` |
//! | `UNBOUNDED FOLLOWING EXCLUDE TIES` | `FALSE OR 'TIES' FOLLOWING` |
//! | `CURRENT ROW EXCLUDE TIES` | `TRUE OR 'TIES' FOLLOWING` |

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_plan::words::is_word;

const NO_OTHERS: &[&str] = &["NO", "OTHERS"];
const FORMS: [&[&str]; 4] = [&["CURRENT", "ROW"], &["GROUP"], &["TIES"], NO_OTHERS];

/// Rewrites each `EXCLUDE` that stands between a bound and the end of a window.
pub(super) fn mark(tokens: &mut Vec<TokenWithSpan>) {
    for start in (0..tokens.len()).rev() {
        let [offset, direction, exclude, rest @ ..] = &tokens[start..] else { continue };
        let is_current = is_word(offset, "CURRENT") && is_word(direction, "ROW");
        let is_bound = is_current || is_word(direction, "PRECEDING") || is_word(direction, "FOLLOWING");
        if !is_bound || !is_word(exclude, "EXCLUDE") {
            continue;
        }
        let Some(form) = FORMS.into_iter().find(|form| ends_window(form, rest)) else { continue };
        let keyword = |word: &str| TokenWithSpan::new(Token::make_keyword(word), exclude.span);
        let name = TokenWithSpan::new(Token::SingleQuotedString(form.join(" ")), exclude.span);
        let bound = if form == NO_OTHERS {
            vec![offset.clone(), direction.clone()]
        } else if is_current {
            vec![keyword("TRUE"), keyword("OR"), name, keyword("FOLLOWING")]
        } else if is_word(offset, "UNBOUNDED") {
            vec![keyword("FALSE"), keyword("OR"), name, direction.clone()]
        } else {
            vec![offset.clone(), keyword("OR"), name, direction.clone()]
        };
        tokens.splice(start..start + 3 + form.len(), bound);
    }
}

fn ends_window(words: &[&str], tokens: &[TokenWithSpan]) -> bool {
    tokens.get(words.len()).is_some_and(|next| next.token == Token::RParen)
        && words.iter().zip(tokens).all(|(word, token)| is_word(token, word))
}
