//! The internal functions that take a value and the text of a SQL type, such as `fit_type(s, 'CHAR(3)')`.

use std::sync::{Arc, LazyLock};

use arrow::{
    array::{Array, ArrayRef, AsArray, BinaryArray, BooleanArray},
    buffer::BooleanBuffer,
    datatypes::{DataType, Field, FieldRef, Int32Type, Int64Type},
    util::display::array_value_to_string,
};
use datafusion::{
    common::{Result, ScalarValue, exec_datafusion_err, exec_err, plan_err},
    logical_expr::{
        ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
        Volatility, lit,
        simplify::{ExprSimplifyResult, SimplifyContext},
    },
};

use super::lossy_casts::{self, may_lose};
use crate::{
    functions::{
        conversion::{self, Session, Writer, fit, map_children},
        syntax::FIT,
        zone::Zone,
    },
    sql_type::SqlType,
};

/// What a function does with its value and type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TypedCall {
    /// Cuts and pads the value to the type's limits.
    Fit,
    /// Only marks the value with the type. The optimizer removes the call.
    Declare,
    /// Casts the value to a string that shows the type's digits of a second. With a third argument, casts a
    /// nested value to that argument's type, and so formats the children that become strings.
    Format,
    /// Fails if [`Fit`](Self::Fit) would change the value. A third argument names the column.
    CheckLength,
    /// Fails if the value is NULL although the fourth argument, which was cast to it, is not. The third names
    /// the column.
    CheckOverflow,
    /// Tests that no nested value is NULL where the type says `NOT NULL`.
    IsComplete,
    /// Casts BIGINT to INT where the third argument's type has one, and fails for a number that does not fit.
    /// The fourth names the column or parameter.
    Narrow,
    /// Replaces bytes that are the text of a UUID by its 16 bytes.
    UuidBytes,
    /// Returns the value. Fails if a cast to the type would make a number NULL, and warns if it would cut a
    /// string. The third argument names the column or parameter.
    RefuseLoss,
    /// Like [`RefuseLoss`](Self::RefuseLoss), but only warns.
    WarnOfLoss,
    /// Like [`Fit`](Self::Fit), but cuts nothing.
    Pad,
    /// Like [`Format`](Self::Format), with the formats of legacy casts.
    LegacyFormat,
}

impl TypedCall {
    pub const ALL: [Self; 12] = [
        Self::Fit,
        Self::Declare,
        Self::Format,
        Self::CheckLength,
        Self::CheckOverflow,
        Self::IsComplete,
        Self::Narrow,
        Self::UuidBytes,
        Self::RefuseLoss,
        Self::WarnOfLoss,
        Self::Pad,
        Self::LegacyFormat,
    ];

    /// Returns the function.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::new_from_impl(self))
    }

    /// Builds a call.
    pub fn on(self, value: Expr, sql_type: &SqlType) -> Expr {
        self.into_udf().call(vec![value, lit(sql_type.to_string())])
    }

    /// Applies [`Narrow`](Self::Narrow) if `target` needs it. Returns the value with its type.
    pub fn narrow(value: Expr, stored: &DataType, target: &SqlType, place: &str) -> Result<(Expr, DataType)> {
        let narrow = match SqlType::from_arrow(stored) {
            Ok(source) if narrowed(&source, target) != source => narrowed(&source, target).to_arrow(),
            _ => return Ok((value, stored.clone())),
        };
        let arguments =
            vec![value, lit(target.to_string()), lit(ScalarValue::try_from(&narrow)?), lit(place)];
        Ok((Self::Narrow.into_udf().call(arguments), narrow))
    }

    /// Applies [`RefuseLoss`](Self::RefuseLoss) or [`WarnOfLoss`](Self::WarnOfLoss) if a cast from `source` to
    /// `target` can lose a value. `place` names the column or parameter.
    pub fn before_cast(self, value: Expr, source: &SqlType, target: &SqlType, place: &str) -> Expr {
        if !may_lose(source, target) {
            return value;
        }
        self.into_udf().call(vec![value, lit(target.to_string()), lit(place)])
    }

    /// Takes apart a call that [`on`](Self::on) has built.
    pub fn parts(expr: &Expr) -> Option<(Self, &Expr, SqlType)> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let function = call.func.inner().downcast_ref::<Self>()?;
        let [value, Expr::Literal(sql_type, _)] = &call.args[..] else { return None };
        Some((*function, value, parse_type(sql_type)?))
    }
}

impl ScalarUDFImpl for TypedCall {
    fn name(&self) -> &str {
        match self {
            Self::Fit => FIT,
            Self::Declare => "declare_type",
            Self::Format => "format_type",
            Self::CheckLength => "check_length",
            Self::CheckOverflow => "check_overflow",
            Self::IsComplete => "is_complete",
            Self::Narrow => "narrow_bigint",
            Self::UuidBytes => "uuid_bytes",
            Self::RefuseLoss => "refuse_loss",
            Self::WarnOfLoss => "warn_of_loss",
            Self::Pad => "pad_type",
            Self::LegacyFormat => "legacy_format",
        }
    }

    fn signature(&self) -> &Signature {
        static ANY: LazyLock<Signature> = LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));
        &ANY
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match (self, arguments) {
            (Self::Format | Self::LegacyFormat, [_, _, target]) | (Self::Narrow, [_, _, target, _]) => {
                Ok(target.clone())
            }
            (Self::Format | Self::LegacyFormat, _) => Ok(DataType::Utf8View),
            (Self::IsComplete, _) => Ok(DataType::Boolean),
            (_, [value, _, ..]) => Ok(value.clone()),
            _ => plan_err!("{} takes a value and a type", self.name()),
        }
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let types: Vec<DataType> = args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        let nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), self.return_type(&types)?, nullable)))
    }

    fn simplify(&self, mut args: Vec<Expr>, _info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(match self {
            Self::Declare => ExprSimplifyResult::Simplified(args.swap_remove(0)),
            _ => ExprSimplifyResult::Original(args),
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let constant = |position| match args.args.get(position) {
            Some(ColumnarValue::Scalar(constant)) => constant,
            _ => &ScalarValue::Null,
        };
        let Some(sql_type) = parse_type(constant(1)) else {
            return exec_err!("{} takes a value and a type", self.name());
        };
        let column = args.args[0].to_array(args.number_rows)?;
        Ok(ColumnarValue::Array(match self {
            Self::Fit => fit(&column, &sql_type)?,
            Self::Declare => column,
            Self::UuidBytes => uuid_bytes(&column)?,
            Self::RefuseLoss | Self::WarnOfLoss => {
                lossy_casts::check(&column, &sql_type, constant(2), *self == Self::RefuseLoss)?;
                column
            }
            Self::Pad => conversion::pad(&column, &sql_type)?,
            Self::Format | Self::LegacyFormat => format(
                &column,
                &sql_type,
                args.return_field.data_type(),
                Zone::of_session(&args.config_options),
                *self == Self::LegacyFormat,
            )?,
            Self::CheckLength if *fit(&column, &sql_type)? == *column => column,
            Self::CheckLength => {
                return exec_err!(
                    "column `{}` is {sql_type}, and the query gives a value whose length does not fit; set \
                     `table.exec.sink.type-length-enforcer` to `TRIM_PAD` or `IGNORE`",
                    constant(2)
                );
            }
            Self::CheckOverflow => {
                let given = args.args.last().unwrap_or(&args.args[0]).to_array(args.number_rows)?;
                let nulls = given.logical_nulls();
                let is_given = |row: usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
                match (0..column.len()).find(|row| column.is_null(*row) && is_given(*row)) {
                    None => column,
                    Some(row) => {
                        let (name, value) = (constant(2), array_value_to_string(&given, row)?);
                        return exec_err!(
                            "column `{name}` is {sql_type}, which cannot hold {value}; widen the column, or use \
                             CAST to store NULL instead"
                        );
                    }
                }
            }
            Self::IsComplete => Arc::new(BooleanArray::new(complete(&column, &sql_type, true), None)),
            Self::Narrow => to_int(&column, args.return_field.data_type(), constant(3))?,
        }))
    }
}

/// Returns the operand of a call that [`TypedCall::before_cast`] has built.
pub fn checked_value(expr: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let function = call.func.inner().downcast_ref::<TypedCall>()?;
    call.args.first().filter(|_| matches!(function, TypedCall::RefuseLoss | TypedCall::WarnOfLoss))
}

/// Returns `source` with INT for each BIGINT, at any depth, in whose place `target` has an INT.
pub fn narrowed(source: &SqlType, target: &SqlType) -> SqlType {
    match (source, target) {
        (SqlType::BigInt, SqlType::Int) => SqlType::Int,
        _ => source.map_children(|at, child| narrowed(child, target.child(at).unwrap_or(child))),
    }
}

fn to_int(column: &ArrayRef, target: &DataType, place: &ScalarValue) -> Result<ArrayRef> {
    match (column.data_type(), target) {
        (DataType::Int64, DataType::Int32) => {
            let narrow = |number: i64| {
                i32::try_from(number).map_err(|_| {
                    exec_datafusion_err!("{place} is INT, which cannot hold {number}; make it a BIGINT")
                })
            };
            Ok(Arc::new(column.as_primitive::<Int64Type>().try_unary::<_, Int32Type, _>(narrow)?))
        }
        _ if target.is_nested() => {
            map_children(column, target, &|_, child, target| to_int(child, target, place))
        }
        _ => Ok(arrow::compute::cast(column, target)?),
    }
}

fn uuid_bytes(column: &ArrayRef) -> Result<ArrayRef> {
    let parse = |text: &[u8]| match uuid::Uuid::try_parse_ascii(text) {
        Ok(parsed) => parsed.as_bytes().to_vec(),
        Err(_) => text.to_vec(),
    };
    let texts = arrow::compute::cast(column, &DataType::Binary)?;
    let bytes: BinaryArray = texts.as_binary::<i32>().iter().map(|text| text.map(parse)).collect();
    Ok(arrow::compute::cast(&bytes, column.data_type())?)
}

fn parse_type(text: &ScalarValue) -> Option<SqlType> {
    text.try_as_str()??.parse().ok()
}

fn format(
    column: &ArrayRef,
    declared: &SqlType,
    target: &DataType,
    zone: Zone,
    is_legacy: bool,
) -> Result<ArrayRef> {
    match target {
        DataType::Utf8View => {
            let mut writer = Writer::of(column, zone)?;
            writer.limit_digits(declared);
            if is_legacy {
                writer.use_legacy_formats();
            }
            writer.write_all()
        }
        _ if target.is_nested() => map_children(column, target, &|position, child, target| {
            format(child, declared.child(position).unwrap_or(&SqlType::Null), target, zone, is_legacy)
        }),
        _ => conversion::cast(column, target, &Session { zone, lenient: false }),
    }
}

/// Marks the values that have no NULL at any depth where their type forbids one.
fn complete(column: &ArrayRef, sql_type: &SqlType, nullable: bool) -> BooleanBuffer {
    let (children, offsets) = match column.data_type() {
        DataType::Struct(_) => (column.as_struct().columns(), None),
        DataType::Map(..) => (column.as_map().entries().columns(), Some(column.as_map().offsets())),
        DataType::List(_) => {
            let lists = column.as_list::<i32>();
            (std::slice::from_ref(lists.values()), Some(lists.offsets()))
        }
        _ => (&[][..], None),
    };
    let children = children.iter().zip(sql_type.children());
    let children: Vec<_> = children.map(|(child, of)| complete(child, &of.sql_type, of.nullable)).collect();
    let nulls = column.logical_nulls();
    BooleanBuffer::collect_bool(column.len(), |row| {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return nullable;
        }
        let mut elements = offsets.map_or(row..row + 1, |at| at[row] as usize..at[row + 1] as usize);
        elements.all(|element| children.iter().all(|child| child.value(element)))
    })
}
