//! Parses the part of Oozie's expression language that coordinators use: names, numbers, strings, function
//! calls, arithmetic and tests of equality between `${` and `}`.

/// Limits the operators and calls of one expression, and with that the depth of its tree.
const TERMS_MAX: usize = 100;
const SHOWN_CHARS_MAX: usize = 200;

/// What stands between `${` and `}`.
#[derive(Debug, PartialEq, Eq)]
pub enum Expression {
    Number(i64),
    Text(String),
    Name(String),
    /// A function with its prefix, such as `coord:current`, or one of the operators `+`, `-`, `*`, `/`, `==` and `!=`.
    Call(String, Vec<Expression>),
}

/// Splits a text into its expressions and the plain text between them.
pub fn parse(mut text: &str) -> Result<Vec<Expression>, String> {
    let mut parts = Vec::new();
    while let Some((before, inside)) = text.split_once("${") {
        parts.extend(plain(before));
        let mut parser = Parser { rest: inside, terms: 0 };
        let expression = parser.equality().filter(|_| parser.take('}'));
        let shown: String = inside.chars().take_while(|c| *c != '}').take(SHOWN_CHARS_MAX).collect();
        parts.push(expression.ok_or_else(|| format!("the expression `${{{shown}}}` has no counterpart"))?);
        text = parser.rest;
    }
    parts.extend(plain(text));
    Ok(parts)
}

fn plain(text: &str) -> Option<Expression> {
    (!text.is_empty()).then(|| Expression::Text(text.to_owned()))
}

struct Parser<'a> {
    rest: &'a str,
    terms: usize,
}

impl Parser<'_> {
    fn equality(&mut self) -> Option<Expression> {
        let left = self.sum()?;
        let spellings = [("==", "=="), ("eq ", "=="), ("!=", "!="), ("ne ", "!=")];
        let strip = |(written, operator)| Some((operator, self.rest.trim_start().strip_prefix(written)?));
        let Some((operator, rest)) = spellings.into_iter().find_map(strip) else { return Some(left) };
        self.rest = rest;
        Some(Expression::Call(operator.to_owned(), vec![left, self.sum()?]))
    }

    fn sum(&mut self) -> Option<Expression> {
        self.chain(['+', '-'], |parser| parser.chain(['*', '/'], Self::term))
    }

    fn chain(
        &mut self,
        operators: [char; 2],
        operand: fn(&mut Self) -> Option<Expression>,
    ) -> Option<Expression> {
        let mut left = operand(self)?;
        while let Some(operator) = operators.into_iter().find(|operator| self.take(*operator)) {
            left = Expression::Call(operator.to_string(), vec![left, operand(self)?]);
        }
        Some(left)
    }

    fn term(&mut self) -> Option<Expression> {
        self.terms += 1;
        if self.terms > TERMS_MAX {
            return None;
        }
        if self.take('-') {
            return Some(Expression::Call("-".to_owned(), vec![Expression::Number(0), self.term()?]));
        }
        if self.take('(') {
            return self.sum().filter(|_| self.take(')'));
        }
        if let Some(quote) = ['\'', '"'].into_iter().find(|quote| self.take(*quote)) {
            let (text, rest) = self.rest.split_once(quote)?;
            self.rest = rest;
            return Some(Expression::Text(text.to_owned()));
        }
        let is_part = |c: char| c.is_alphanumeric() || "_.:".contains(c);
        let (name, rest) = self.rest.split_at(self.rest.find(|c| !is_part(c)).filter(|length| *length > 0)?);
        self.rest = rest;
        if !self.take('(') {
            return Some(name.parse().map_or_else(|_| Expression::Name(name.to_owned()), Expression::Number));
        }
        let mut arguments = Vec::new();
        while !self.take(')') {
            if !arguments.is_empty() && !self.take(',') {
                return None;
            }
            arguments.push(self.sum()?);
        }
        Some(Expression::Call(name.to_owned(), arguments))
    }

    fn take(&mut self, symbol: char) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(symbol).inspect(|rest| self.rest = rest).is_some()
    }
}
