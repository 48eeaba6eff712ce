//! Follows the options that Spark has stored with a view, or refuses a view that may depend on them.
//!
//! The Hive catalog puts them in a comment on the last line of the view's query.

use std::cell::Cell;

use crate::{
    ast::Query,
    catalog::{Catalog, Column, Function, Table},
    error::{Error, Result},
    options::unsupported_in_view,
    parser, query,
    settings::Settings,
    types::{Type, quote_text},
    value::Value,
};

const OPTIONS_COMMENT: &str = "\n-- view.sqlConfig: ";
const TIME_ZONE: &str = "spark.sql.session.timeZone";
/// The option in which the Hive catalog lists the positions of a table's `timestamp_ntz` columns.
const NTZ_COLUMNS: &str = "timestamp-ntz-columns";
/// Ends the search in views that read each other, which the binder refuses.
const VIEWS_MAX: usize = 64;
/// The parts of a translation that use the time zone, whatever the types of their arguments are.
const USES_OF_ZONE: [&str; 7] = [
    "CURRENT_DATE",
    "LOCALTIMESTAMP",
    "_unixtime(",
    "_timestamp(",
    "_epoch_seconds(",
    "_to_json(",
    "_add_time(",
];

/// Returns the settings under which the text of a view is read.
pub fn settings(text: &str, defaults: &Settings) -> Result<Settings> {
    let mut settings = defaults.clone();
    let comment = text.rsplit_once(OPTIONS_COMMENT).filter(|(_, options)| !options.contains('\n'));
    let Some((_, options)) = comment else { return Ok(settings) };
    for option in options.split(' ') {
        let Some((key, value)) = option.split_once('=') else { continue };
        if option.eq_ignore_ascii_case("spark.sql.ansi.doubleQuotedIdentifiers=true") && text.contains('"') {
            return Err(unsupported_in_view(option, "a double quote"));
        }
        if key != TIME_ZONE && settings.set(key, value).is_err() {
            settings.unsupported_option = Some(option.to_owned());
        }
        settings.values.insert(key.to_owned(), value.to_owned());
    }
    Ok(settings)
}

/// Refuses the conversions of a view that may depend on its time zone, or on an option that we do not follow.
pub fn check(query: &Query, columns: &[Column], settings: &Settings, catalog: &dyn Catalog) -> Result<()> {
    if let Some(option) = &settings.unsupported_option {
        let translated = query::translate(query, settings, catalog)?;
        // Releases without dialects read the views that convert only literals, or take the year or month of a string.
        let count = |part: &str| translated.sql.matches(part).count();
        let in_field = |field: &str| {
            count(&format!("{field} FROM spark_cast(")) - count(&format!("{field} FROM spark_cast('"))
        };
        let allowed = count("spark_cast('") + in_field("YEAR") + in_field("MONTH");
        if count("spark_cast(") > allowed {
            return Err(unsupported_in_view(option, "a conversion of strings, timestamps or floats"));
        }
        let mut pairs = translated.columns.iter().zip(columns);
        if let Some((_, stored)) =
            pairs.find(|(ours, stored)| has_other_values(&ours.data_type, &stored.data_type))
        {
            return Err(unsupported_in_view(option, &format!("the mix of types in `{}`", stored.name)));
        }
    }
    match settings.values.get(TIME_ZONE) {
        Some(zone) if !catalog.has_time_zone(zone) && uses_time_zone(query, settings, catalog)? => {
            let message = format!(
                "Spark computes this view in its own time zone, which is not supported; run SET \
                 'table.local-time-zone' = {} first",
                quote_text(zone)
            );
            Err(Error::unsupported("time zone of a view", message))
        }
        _ => Ok(()),
    }
}

/// Returns whether the type that Spark has stored shows that it converts the operands in another way.
fn has_other_values(ours: &Type, stored: &Type) -> bool {
    match (ours, stored) {
        (Type::Decimal(_, ours), Type::Decimal(_, stored)) => ours != stored,
        (Type::Float | Type::Double, _) => ours != stored,
        _ => ours.is_text() && !stored.is_text(),
    }
}

fn uses_time_zone(query: &Query, settings: &Settings, catalog: &dyn Catalog) -> Result<bool> {
    Ok(columns_in_any_zone(query, settings, catalog, &Cell::new(VIEWS_MAX))?.is_none())
}

/// Returns whether a table or view may have timestamps whose local time depends on the session's zone.
pub fn has_instants(name: &[String], catalog: &dyn Catalog) -> bool {
    let views_left = &Cell::new(VIEWS_MAX);
    InstantsAsBytes { catalog, views_left, has_local_times: Cell::new(false) }.table(name)
        != catalog.table(name)
}

/// Returns the columns of a query with its instants as BINARY, or `None` if it uses the time zone. A query that
/// only returns, compares and sorts its instants has the same translation for bytes in their place.
fn columns_in_any_zone(
    query: &Query,
    settings: &Settings,
    catalog: &dyn Catalog,
    views_left: &Cell<usize>,
) -> Result<Option<Vec<Column>>> {
    let as_bytes = InstantsAsBytes { catalog, views_left, has_local_times: Cell::new(false) };
    let without_typed_nulls = |sql: String| {
        let types = [Type::Timestamp, Type::TimestampLtz, Type::Binary];
        types.into_iter().fold(sql, |sql, of| sql.replace(&Value::null(of).sql, "NULL"))
    };
    let sql = query::translate(query, settings, catalog)?.sql;
    let Ok(other) = query::translate(query, settings, &as_bytes) else { return Ok(None) };
    let creates_instants = other.sql.contains(&Type::Timestamp.to_sql()) && !as_bytes.has_local_times.get();
    let uses_zone = creates_instants
        || USES_OF_ZONE.iter().any(|part| sql.contains(part))
        || without_typed_nulls(sql) != without_typed_nulls(other.sql);
    Ok((!uses_zone).then_some(other.columns))
}

/// Shows the columns whose local time depends on the session's zone as BINARY.
struct InstantsAsBytes<'a> {
    catalog: &'a dyn Catalog,
    views_left: &'a Cell<usize>,
    /// Whether a table has had another timestamp.
    has_local_times: Cell<bool>,
}

impl InstantsAsBytes<'_> {
    /// Returns the positions of the columns that are known to have no instants.
    fn local_columns(&self, table: &Table) -> Option<Vec<usize>> {
        let Some((dialect, text)) = &table.query else {
            return table
                .options
                .get(NTZ_COLUMNS)?
                .split(',')
                .map(|position| position.parse().ok())
                .collect();
        };
        self.views_left.set(self.views_left.get().checked_sub(1)?);
        let settings = settings(text, &Settings::new(*dialect)).ok()?;
        let query = parser::parse_query(text, &settings).ok()?;
        let mut found = None;
        self.catalog.within_view(&table.name, &mut |inner| {
            found = columns_in_any_zone(&query, &settings, inner, self.views_left).ok().flatten();
        });
        let found = found.filter(|found| found.len() == table.columns.len())?;
        Some((0..found.len()).filter(|at| found[*at].data_type == table.columns[*at].data_type).collect())
    }

    fn replace(&self, data_type: &mut Type, stores_instants: bool) {
        match data_type {
            Type::Timestamp if !stores_instants => self.has_local_times.set(true),
            Type::Timestamp | Type::TimestampLtz => *data_type = Type::Binary,
            Type::Array(item) => self.replace(item, stores_instants),
            Type::Map(key, value) => {
                self.replace(key, stores_instants);
                self.replace(value, stores_instants);
            }
            Type::Struct(fields) => {
                fields.iter_mut().for_each(|(_, field)| self.replace(field, stores_instants))
            }
            _ => {}
        }
    }
}

impl Catalog for InstantsAsBytes<'_> {
    fn table(&self, name: &[String]) -> Result<Option<Table>, String> {
        let Some(mut table) = self.catalog.table(name)? else { return Ok(None) };
        let stores_instants =
            table.is_view || table.options.get("format").is_some_and(|format| format == "parquet");
        let local = self.local_columns(&table).unwrap_or_default();
        for (position, column) in table.columns.iter_mut().enumerate() {
            self.replace(
                &mut column.data_type,
                stores_instants && !local.contains(&position) && !table.partition_keys.contains(&column.name),
            );
        }
        Ok(Some(table))
    }

    fn function(&self, name: &[String], arguments: &[Type]) -> Result<Option<Function>, String> {
        self.catalog.function(name, arguments)
    }

    fn name_of_call(&self, name: &[String], arguments: &[Value]) -> Result<Vec<String>, String> {
        self.catalog.name_of_call(name, arguments)
    }

    fn catalog_type(&self, name: &[String]) -> String {
        self.catalog.catalog_type(name)
    }

    fn current_database(&self) -> String {
        self.catalog.current_database()
    }

    fn has_time_zone(&self, name: &str) -> bool {
        self.catalog.has_time_zone(name)
    }

    fn current_user(&self) -> Option<String> {
        self.catalog.current_user()
    }
}
