//! The condition that a row's key may be on a join's build side. It is true until the keys are published.

use std::{
    fmt,
    hash::{Hash, Hasher},
    sync::{Arc, OnceLock},
};

use arrow::{
    array::{BooleanArray, RecordBatch},
    datatypes::{DataType, Schema},
};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::ColumnarValue,
    physical_expr::{
        PhysicalExpr, PhysicalExprRef, conjunction,
        projection::{ProjectionExpr, ProjectionExprs},
    },
};

use super::{
    key_set::KeySet,
    key_sets::{KeyPart, KeySets},
};
use crate::batch::keys;

/// Looks a key, or one column of it, up in [`KeySets`].
#[derive(Clone)]
pub struct HasKey {
    pub keys: Vec<PhysicalExprRef>,
    pub part: KeyPart,
    pub sets: Arc<KeySets>,
    /// Below an aggregate, all rows of a key must be dropped or none. The result of a part of a group could
    /// make an expression fail. This then holds whether the keys were published before the first row.
    pub all_or_none: Option<Arc<OnceLock<bool>>>,
}

impl HasKey {
    fn set(&self) -> Option<Arc<KeySet>> {
        let set = self.sets.keys(self.part);
        let checks = self.all_or_none.as_ref().is_none_or(|all| *all.get_or_init(|| set.is_some()));
        set.filter(|_| checks)
    }
}

impl PhysicalExpr for HasKey {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(false)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let Some(set) = self.set() else { return Ok(ScalarValue::Boolean(Some(true)).into()) };
        let passes = set.may_contain(&keys::evaluate(&self.keys, batch)?)?;
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(passes, None))))
    }

    /// Returns a weaker condition, which an ORC scan compares with statistics and Bloom filters.
    fn snapshot(&self) -> Result<Option<PhysicalExprRef>> {
        let first = if let KeyPart::Column(position) = self.part { position } else { 0 };
        let mut conditions = Vec::new();
        for (position, key) in (first..).zip(&self.keys) {
            let Some(bounds) = self.sets.bounds(position).filter(|_| self.set().is_some()) else {
                return Ok(None);
            };
            let key = ProjectionExprs::new([ProjectionExpr::new(Arc::clone(key), "key")]);
            conditions.push(key.unproject_expr(&bounds)?);
        }
        Ok(Some(conjunction(conditions)))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.keys.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, keys: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { keys, ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl PartialEq for HasKey {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.sets, &other.sets) && self.part == other.part && self.keys == other.keys
    }
}

impl Eq for HasKey {}

impl Hash for HasKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.keys.hash(state);
    }
}

impl fmt::Display for HasKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        write!(f, "has_key({})", keys.join(", "))
    }
}

impl fmt::Debug for HasKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
