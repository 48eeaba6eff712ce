//! The definition of a user's function: a SQL expression, or where its code is and what that says about
//! itself.
//!
//! Types are in SQL's spelling, such as `ARRAY<INT>`. A lasting catalog stores all of this by field name.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The parameter type that accepts any argument as it is.
pub const ANY: &str = "ANY";

/// What `CREATE FUNCTION` has defined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Function {
    Sql(SqlFunction),
    External { code: Code, description: Description },
}

/// The clauses `(parameters) RETURNS result RETURN expression` of `CREATE FUNCTION`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SqlFunction {
    /// The name and the type of each.
    pub parameters: Vec<(String, String)>,
    pub result: String,
    pub expression: String,
}

impl Function {
    /// Returns what the planner must know about the function.
    pub fn description(&self) -> Description {
        match self {
            Function::External { description, .. } => description.clone(),
            Function::Sql(SqlFunction { parameters, result, .. }) => {
                let parameters = parameters.iter().map(|(_, sql_type)| sql_type.clone()).collect();
                Description {
                    kind: Kind::Scalar,
                    signatures: vec![Signature { parameters, is_variadic: false, result: result.clone() }],
                    is_deterministic: true,
                    can_merge: false,
                    can_retract: false,
                }
            }
        }
    }

    /// Returns the length of the definition's texts.
    pub fn bytes(&self) -> usize {
        let signatures = self.description().signatures;
        let types = signatures.iter().flat_map(|it| it.parameters.iter().chain([&it.result]));
        let texts: Vec<&String> = match self {
            Function::Sql(sql) => {
                sql.parameters.iter().map(|(name, _)| name).chain([&sql.expression]).collect()
            }
            Function::External { code, .. } => code.resources.iter().chain([&code.identifier]).collect(),
        };
        types.chain(texts).map(String::len).sum()
    }
}

/// The language of a function's code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Language {
    Java,
    Python,
    Rust,
}

impl fmt::Display for Language {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Language::Java => "JAVA",
            Language::Python => "PYTHON",
            Language::Rust => "RUST",
        })
    }
}

/// The clauses `AS 'identifier' LANGUAGE language USING JAR 'resource'` of `CREATE FUNCTION`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Code {
    pub language: Language,
    /// A class, `module.name`, a pickled function, or the name under which a program has registered one.
    pub identifier: String,
    /// The paths or URLs of jars, Python files, or a program's executable.
    pub resources: Vec<String>,
}

/// What a function makes of its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// One value for each row.
    Scalar,
    /// Any number of rows for each row.
    Table,
    /// One value for each group.
    Aggregate,
}

/// One overload of a function.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Signature {
    /// Each is a type or [`ANY`].
    pub parameters: Vec<String>,
    /// Whether the last parameter takes any number of arguments, or none.
    #[serde(default)]
    pub is_variadic: bool,
    /// A table function's result is the `ROW<...>` of its columns.
    pub result: String,
}

impl Signature {
    /// Returns a call with the parameters' types, such as `f(INT, STRING...)`.
    pub fn usage(&self, name: &str) -> String {
        format!("{name}({}{})", self.parameters.join(", "), if self.is_variadic { "..." } else { "" })
    }
}

/// What the planner must know about a function. The function's runtime finds it in the code.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Description {
    pub kind: Kind,
    /// Of those that fit a call equally well, the first is chosen.
    pub signatures: Vec<Signature>,
    /// Whether equal arguments give equal results.
    pub is_deterministic: bool,
    /// Whether an aggregate function can merge accumulators.
    #[serde(default)]
    pub can_merge: bool,
    /// Whether an aggregate function can take a row out of an accumulator.
    #[serde(default)]
    pub can_retract: bool,
}
