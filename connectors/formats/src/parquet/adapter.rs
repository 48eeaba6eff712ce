//! Rewrites a scan's projection and filter from the table's columns to those of one file.
//!
//! DataFusion's own adapter does the work wherever its cast is right, because it can prune by a cast column
//! and read single fields of it. The other columns go through [`Converted`], which it cannot look into.

use std::{
    cmp::Ordering,
    collections::HashSet,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef, TimeUnit},
};
use datafusion::{
    common::{DataFusionError, Result, ScalarValue, tree_node::Transformed},
    logical_expr::ColumnarValue,
    physical_expr::{
        PhysicalExpr,
        expressions::{Column, Literal},
    },
    physical_expr_adapter::{DefaultPhysicalExprAdapter, PhysicalExprAdapter, PhysicalExprAdapterFactory},
};
use parquet::file::metadata::KeyValue;
use thalweg_connector_core::error::Error;
use thalweg_plan::{functions::zone::Zone, tree::Tree as _};

use super::{
    delta_strings::DeltaStrings,
    nested_pruning, origin,
    time::{FileTime, is_retyped},
};
use crate::schema;

type Expr = Arc<dyn PhysicalExpr>;

const FILE_TIME: &str = "thalweg.file-time";

/// Returns the footer key that tells the adapter how to read a file's times, unless that is the default.
/// DataFusion shows the adapter only the file's schema, whose metadata are the footer's keys.
pub fn footer_key(time: FileTime) -> Option<KeyValue> {
    (time != FileTime::default())
        .then(|| KeyValue::new(FILE_TIME.to_owned(), serde_json::to_string(&time).ok()))
}

/// Creates the adapter of each file. Holds the session's zone.
#[derive(Debug)]
pub struct Adapters(pub Zone);

impl PhysicalExprAdapterFactory for Adapters {
    fn create(&self, table: SchemaRef, file: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let time = file.metadata().get(FILE_TIME).and_then(|time| serde_json::from_str(time).ok());
        let positions = schema::match_columns(file.fields(), table.fields());
        let time: FileTime = time.unwrap_or_default();
        let delta_strings = DeltaStrings::of(&file);
        let zone = file.metadata().get(origin::ZONE).filter(|_| time.has_own_zone);
        let zone = zone.and_then(|name| Zone::named(name)).unwrap_or(self.0);
        let names: HashSet<&String> = file.fields().iter().map(|field| field.name()).collect();
        let has_unique_names = names.len() == file.fields().len();
        Ok(Arc::new(Adapter { table, file, has_unique_names, positions, time, zone, delta_strings }))
    }
}

#[derive(Debug)]
struct Adapter {
    table: SchemaRef,
    file: SchemaRef,
    has_unique_names: bool,
    /// The position in the file of each table column.
    positions: Vec<Option<usize>>,
    time: FileTime,
    zone: Zone,
    delta_strings: DeltaStrings,
}

impl Adapter {
    /// Finds a column that the file stores as the table declares it, without a search through all names.
    fn unchanged_column(&self, expr: &Expr) -> Option<Column> {
        let column = expr.downcast_ref::<Column>().filter(|_| self.has_unique_names)?;
        let field = self.table.fields().get(column.index()).filter(|field| field.name() == column.name())?;
        let position = self.positions[column.index()]?;
        let casts = Casts { time: self.time, may_refine: true };
        (self.file.fields()[position] == *field && casts.suffice(field.data_type(), field.data_type()))
            .then(|| Column::new(column.name(), position))
    }
}

impl PhysicalExprAdapter for Adapter {
    fn rewrite(&self, expr: Expr) -> Result<Expr> {
        if let Some(column) = self.unchanged_column(&expr) {
            return self.delta_strings.checked(Arc::new(column), &self.file);
        }
        let casts =
            Casts { time: self.time, may_refine: !expr.exists(|node| Ok(is_finer_than_millis(node)))? };
        let (expr, pruned) = nested_pruning::without_casts(expr, &self.table)?;
        // The fields to which DataFusion is to cast the columns, under the file's names.
        let mut targets: Vec<Field> = Vec::new();
        let renamed = expr.transform_up(|node| {
            let found =
                node.downcast_ref::<Column>().and_then(|column| self.table.fields().find(column.name()));
            let Some((index, field)) = found else { return Ok(Transformed::no(node)) };
            let pruned = pruned.find(field.name()).map(|(_, field)| field);
            let field = pruned.unwrap_or(field);
            let Some(position) = self.positions[index] else {
                targets.push(Field::clone(field));
                return Ok(Transformed::no(node));
            };
            let stored = self.file.field(position);
            let column: Expr = Arc::new(Column::new(stored.name(), position));
            if casts.suffice(stored.data_type(), field.data_type()) {
                targets.push(Field::clone(field).with_name(stored.name()));
                return Ok(Transformed::yes(column));
            }
            targets.push(stored.clone());
            let column = match pruned {
                Some(_) => nested_pruning::stored_fields(column, stored, field.data_type()),
                None => column,
            };
            let (field, time, zone) = (Arc::clone(field), self.time, self.zone);
            Ok(Transformed::yes(Arc::new(Converted { input: [column], field, time, zone }) as Expr))
        })?;
        let default = DefaultPhysicalExprAdapter::new(Arc::new(Schema::new(targets)), Arc::clone(&self.file));
        self.delta_strings.checked(default.rewrite(renamed.data)?, &self.file)
    }
}

fn is_finer_than_millis(expr: &Expr) -> bool {
    match expr.downcast_ref::<Literal>().map(Literal::value) {
        Some(ScalarValue::TimestampMicrosecond(Some(micros), _)) => micros % 1_000 != 0,
        Some(ScalarValue::TimestampNanosecond(Some(nanos), _)) => nanos % 1_000_000 != 0,
        _ => false,
    }
}

/// Decides where DataFusion's casts give the right values.
struct Casts {
    time: FileTime,
    /// Whether timestamps may be cast to a finer unit. In a comparison, DataFusion truncates the literal
    /// instead.
    may_refine: bool,
}

impl Casts {
    fn suffice(&self, from: &DataType, to: &DataType) -> bool {
        use DataType::*;
        match (from, to) {
            _ if self.time.changes(from, to) || is_retyped(from, to) => false,
            (Struct(from), Struct(to)) => self.suffice_for_row(from, to),
            (List(from), List(to)) => self.suffice_for_field(from, to),
            // Within a map, rows would be matched by position.
            (Map(..), Map(..)) => {
                let mut both = schema::children(from).iter().zip(schema::children(to));
                both.all(|(from, to)| !to.data_type().is_nested() && self.suffice_for_field(from, to))
            }
            (Timestamp(stored, _), Timestamp(unit, _)) => {
                match stored.cmp(unit) {
                    Ordering::Less => self.may_refine && *stored != TimeUnit::Second,
                    Ordering::Equal => true,
                    // The cast rounds towards 1970 instead of cutting digits off.
                    Ordering::Greater => !self.time.may_precede_epoch,
                }
            }
            (Null, _) | (_, Timestamp(..)) => false,
            _ => !to.is_nested(),
        }
    }

    fn suffice_for_row(&self, from: &Fields, to: &Fields) -> bool {
        let found = to.iter().zip(schema::match_fields(from, to));
        let mut both = found.filter_map(|(to, position)| Some((&from[position?], to))).peekable();
        // DataFusion refuses to cast between rows that have no field in common.
        both.peek().is_some()
            && both.all(|(from, to)| {
                from.name() == to.name()
                    && from.is_nullable() == to.is_nullable()
                    && self.suffice(from.data_type(), to.data_type())
            })
    }

    fn suffice_for_field(&self, from: &Field, to: &Field) -> bool {
        (to.is_nullable() || !from.is_nullable()) && self.suffice(from.data_type(), to.data_type())
    }
}

/// A column of the file, converted to the table's `field`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Converted {
    input: [Expr; 1],
    field: FieldRef,
    time: FileTime,
    zone: Zone,
}

impl PhysicalExpr for Converted {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.field))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let stored = self.input[0].evaluate(batch)?.into_array(batch.num_rows())?;
        let values = schema::convert(&stored, self.field.data_type(), &|array, to| {
            self.time.read(self.zone, array, to)
        });
        values.map(ColumnarValue::Array).map_err(|error| {
            DataFusionError::from(Error::Invalid(format!(
                "cannot read column `{}`: {error}",
                self.field.name()
            )))
        })
    }

    fn children(&self) -> Vec<&Expr> {
        self.input.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(Arc::new(Self { input: [children.swap_remove(0)], ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl Hash for Converted {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.input, &self.field).hash(state);
    }
}

impl fmt::Display for Converted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "converted({})", self.input[0])
    }
}
