//! Serializes fragments, expressions and file splits. DataFusion's nodes use `datafusion-proto`, and this
//! crate's nodes use the protobuf messages defined here.
//!
//! The encoding is only stable within one build, so a job graph carries [`thalweg_graph::BUILD_ID`].

use std::sync::Arc;

use bytes::Bytes;
use datafusion::{
    arrow::datatypes::Schema,
    common::{DataFusionError, Result, not_impl_err},
    datasource::listing::PartitionedFile,
    execution::TaskContext,
    logical_expr::{AggregateUDF, ScalarUDF, WindowUDF},
    physical_expr::{
        EquivalenceProperties, LexOrdering, Partitioning, PhysicalExpr,
        equivalence::{AcrossPartitions, ConstExpr, EquivalenceClass, EquivalenceGroup},
    },
    physical_plan::ExecutionPlan,
};
use datafusion_proto::{
    physical_plan::{
        DeduplicatingProtoConverter, DefaultPhysicalProtoConverter, PhysicalExtensionCodec,
        PhysicalPlanDecodeContext, PhysicalProtoConverterExtension,
        from_proto::{parse_physical_expr, parse_physical_sort_exprs, parse_protobuf_partitioning},
        to_proto::{serialize_partitioning, serialize_physical_expr, serialize_physical_sort_exprs},
    },
    protobuf,
};
use prost::Message;
use thalweg_graph::EdgeId;

use super::{
    ConnectorScan, ConnectorSourceExec, ExchangeSourceExec, PartitionwiseUnionExec, RuntimeFilteredScanExec,
    SharedExec, VerdictExec, ViolationsExec,
    flat_plan::FlatPlan,
    key_filter::KeyFilterExec,
    nesting::{self, encode_decodable},
    splits::{self, Scan, ScanSettings},
};
use crate::{
    functions::{
        math::RandomSequence,
        user::{ExternalFunction, Runner, TaskRunner},
    },
    match_recognize::MatchRecognizeExec,
    program::ProgramExec,
    recursion::RecursionExec,
    short_circuit::short_circuit,
    table_function::TableFunctionExec,
};

/// Encodes a fragment without its scans' files and splits. The job graph stores those separately, and
/// [`put_splits`](super::put_splits) restores them.
pub fn encode(plan: &Arc<dyn ExecutionPlan>) -> Result<Bytes> {
    let (stripped, scans) = splits::strip(plan)?;
    let encoded = DeduplicatingProtoConverter {}.execution_plan_to_proto(&stripped, &ENCODER);
    let encoded = encoded.or_else(|error| nesting::explain(error, plan))?;
    let mut message = FragmentMessage { plan: Some(encoded), scans, operators: Vec::new() };
    let nested = encode_decodable(&message, plan);
    if nested.is_ok() || !nesting::can_flatten(plan) {
        return Ok(nested?.into());
    }
    let flat = FlatPlan::default();
    message.plan = Some(flat.execution_plan_to_proto(&stripped, &ENCODER)?);
    message.operators = flat.operators.take();
    Ok(encode_decodable(&message, plan)?.into())
}

/// Returns bytes that are equal for identical plans over the same files. They are only for comparison.
///
/// [`encode`] is unsuitable for this, because its output also records which expressions share an allocation.
pub fn identity(plan: &Arc<dyn ExecutionPlan>) -> Result<Bytes> {
    let (stripped, scans) = splits::strip(plan)?;
    let stripped = DefaultPhysicalProtoConverter {}.execution_plan_to_proto(&stripped, &ENCODER)?;
    let mut identity = FragmentMessage { plan: Some(stripped), scans, operators: Vec::new() }.encode_to_vec();
    splits::for_each_scan(plan, &mut |scan| {
        match scan {
            Scan::Files(config) => {
                for group in &config.file_groups {
                    identity.extend_from_slice(&(group.len() as u64).to_le_bytes());
                    for file in group.iter() {
                        protobuf::PartitionedFile::try_from(file)?
                            .encode_length_delimited(&mut identity)
                            .map_err(invalid)?;
                    }
                }
            }
            Scan::Connector(source) => {
                serde_json::to_writer(&mut identity, &source.splits).map_err(invalid)?
            }
        }
        Ok(())
    })?;
    Ok(identity.into())
}

/// Decodes a fragment, whose scans have no files yet. `context` resolves function names and object stores.
pub fn decode(bytes: &[u8], context: &TaskContext) -> Result<Arc<dyn ExecutionPlan>> {
    let message = FragmentMessage::decode(bytes).map_err(invalid)?;
    let plan = required(message.plan, "plan")?;
    let codec = FragmentCodec::of(context);
    let decode_context = PhysicalPlanDecodeContext::new(context, &codec);
    let plan = if message.operators.is_empty() {
        DeduplicatingProtoConverter {}.proto_to_execution_plan(&plan, &decode_context)?
    } else {
        FlatPlan::of(message.operators).proto_to_execution_plan(&plan, &decode_context)?
    };
    splits::restore_settings(&plan, &message.scans, context)
}

/// Encodes a physical expression, such as a key of a hash exchange.
pub fn encode_expr(expr: &Arc<dyn PhysicalExpr>) -> Result<Bytes> {
    Ok(serialize_physical_expr(expr, &ENCODER)?.encode_to_vec().into())
}

/// Decodes an expression over columns of `schema`, for evaluation.
pub fn decode_expr(bytes: &[u8], schema: &Schema, context: &TaskContext) -> Result<Arc<dyn PhysicalExpr>> {
    let node = protobuf::PhysicalExprNode::decode(bytes).map_err(invalid)?;
    short_circuit(parse_physical_expr(&node, context, schema, &FragmentCodec::of(context))?, schema)
}

/// Encodes a file or file range, with its partition values and statistics, as a split descriptor.
pub fn encode_file(file: &PartitionedFile) -> Result<Bytes> {
    Ok(protobuf::PartitionedFile::try_from(file)?.encode_to_vec().into())
}

/// Decodes a split descriptor written by [`encode_file`].
pub fn decode_file(bytes: &[u8]) -> Result<PartitionedFile> {
    PartitionedFile::try_from(&protobuf::PartitionedFile::decode(bytes).map_err(invalid)?)
}

/// The extension codec for this crate's physical nodes. A call of a user's function carries its definition.
#[derive(Debug)]
struct FragmentCodec {
    /// Runs the users' functions that are decoded.
    runner: Option<Arc<dyn Runner>>,
}

static ENCODER: FragmentCodec = FragmentCodec { runner: None };

impl FragmentCodec {
    fn of(context: &TaskContext) -> Self {
        let runner = context.session_config().get_extension::<TaskRunner>();
        Self { runner: runner.map(|runner| Arc::clone(&runner.0)) }
    }
}

impl PhysicalExtensionCodec for FragmentCodec {
    /// Any definition makes the decoder call `try_decode_udf`, rather than share the registered function.
    fn try_encode_udf(&self, function: &ScalarUDF, definition: &mut Vec<u8>) -> Result<()> {
        definition.extend(RandomSequence::FUNCTIONS.contains(&function.name()).then_some(0));
        ExternalFunction::of_scalar(function).map_or(Ok(()), |function| function.encode(definition))
    }

    fn try_decode_udf(&self, name: &str, definition: &[u8]) -> Result<Arc<ScalarUDF>> {
        match definition {
            [] | [0] => RandomSequence::start(name),
            _ => Ok(ExternalFunction::decode(definition, self.runner.clone())?.into_udf()),
        }
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, definition: &mut Vec<u8>) -> Result<()> {
        ExternalFunction::of_aggregate(function).map_or(Ok(()), |function| function.encode(definition))
    }

    fn try_decode_udaf(&self, name: &str, definition: &[u8]) -> Result<Arc<AggregateUDF>> {
        match definition {
            [] => not_impl_err!("this worker has no aggregate function `{name}`"),
            _ => Ok(ExternalFunction::decode(definition, self.runner.clone())?.into_udaf()),
        }
    }

    fn try_encode_udwf(&self, function: &WindowUDF, definition: &mut Vec<u8>) -> Result<()> {
        super::frame_codec::encode(function, self, definition)
    }

    fn try_decode_udwf(&self, name: &str, definition: &[u8]) -> Result<Arc<WindowUDF>> {
        super::frame_codec::decode(name, self, definition)
    }

    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        buffer: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let message = if let Some(source) = node.downcast_ref::<ExchangeSourceExec>() {
            Node::Exchange(ExchangeMessage::of(source, converter)?)
        } else if let Some(source) = node.downcast_ref::<ConnectorSourceExec>() {
            Node::Connector(ConnectorMessage::of(source)?)
        } else if node.downcast_ref::<PartitionwiseUnionExec>().is_some() {
            Node::Union(UnionMessage { schema: Some(node.schema().as_ref().try_into()?) })
        } else if node.downcast_ref::<RuntimeFilteredScanExec>().is_some() {
            Node::RuntimeFilteredScan(RuntimeFilteredScanMessage {})
        } else if node.is::<ViolationsExec>() {
            Node::Violations(ViolationsMessage {})
        } else if let Some(verdict) = node.downcast_ref::<VerdictExec>() {
            Node::Verdict(VerdictMessage {
                checks_json: serde_json::to_vec(&verdict.checks).map_err(invalid)?,
            })
        } else if let Some(filter) = node.downcast_ref::<KeyFilterExec>() {
            Node::KeyFilter(KeyFilterMessage {
                keys_json: serde_json::to_vec(&filter.keys).map_err(invalid)?,
            })
        } else if let Some(shared) = node.downcast_ref::<SharedExec>() {
            Node::Shared(shared.id)
        } else if let Some(program) = node.downcast_ref::<ProgramExec>() {
            Node::Program(SpecMessage::of(&program.spec, &node)?)
        } else if let Some(function) = node.downcast_ref::<TableFunctionExec>() {
            Node::TableFunction(SpecMessage::of(&(&function.call, function.parallelism), &node)?)
        } else if let Some(recursion) = node.downcast_ref::<RecursionExec>() {
            Node::Recursion(SpecMessage::of(&(&recursion.spec, recursion.parallelism), &node)?)
        } else if let Some(matches) = node.downcast_ref::<MatchRecognizeExec>() {
            Node::MatchRecognize(SpecMessage::of(&matches.spec, &node)?)
        } else {
            return not_impl_err!("operator {} cannot be sent to a worker", node.name());
        };
        buffer.extend(encode_decodable(&NodeMessage { node: Some(message) }, &node)?);
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let message = NodeMessage::decode(bytes).map_err(invalid)?;
        Ok(match required(message.node, "node")? {
            Node::Exchange(message) => Arc::new(message.into_exec(context, converter)?),
            Node::Connector(message) => Arc::new(message.into_exec()?),
            Node::Union(message) => {
                let schema = Arc::new(Schema::try_from(&required(message.schema, "schema")?)?);
                Arc::new(PartitionwiseUnionExec::try_new(inputs.to_vec(), schema)?)
            }
            Node::RuntimeFilteredScan(_) => {
                let scan = required(inputs.first().cloned(), "scan")?;
                Arc::new(RuntimeFilteredScanExec::new(scan))
            }
            Node::Violations(_) => Arc::new(ViolationsExec::new(required(inputs.first().cloned(), "query")?)),
            Node::Verdict(message) => {
                let checks = serde_json::from_slice(&message.checks_json).map_err(invalid)?;
                Arc::new(VerdictExec::try_new(checks, inputs.to_vec())?)
            }
            Node::KeyFilter(message) => {
                let keys = serde_json::from_slice(&message.keys_json).map_err(invalid)?;
                Arc::new(KeyFilterExec::try_new(required(inputs.first().cloned(), "input")?, keys)?)
            }
            Node::Program(message) => {
                let (spec, schema) = message.into_parts()?;
                Arc::new(ProgramExec::try_new(spec, inputs.to_vec(), schema)?)
            }
            Node::TableFunction(message) => {
                let ((call, parallelism), schema) = message.into_parts()?;
                let input = required(inputs.first().cloned(), "input")?;
                Arc::new(TableFunctionExec::new(call, input, parallelism, schema))
            }
            Node::Recursion(message) => {
                let ((spec, parallelism), schema) = message.into_parts()?;
                Arc::new(RecursionExec::try_new(spec, inputs.to_vec(), parallelism, &schema)?)
            }
            Node::MatchRecognize(message) => {
                let (spec, schema) = message.into_parts()?;
                Arc::new(MatchRecognizeExec::new(spec, required(inputs.first().cloned(), "input")?, schema))
            }
            Node::Shared(id) => {
                Arc::new(SharedExec { id, input: required(inputs.first().cloned(), "input")? })
            }
        })
    }
}

#[derive(Clone, PartialEq, Message)]
struct FragmentMessage {
    #[prost(message, optional, tag = "1")]
    plan: Option<protobuf::PhysicalPlanNode>,
    #[prost(message, repeated, tag = "2")]
    scans: Vec<ScanSettings>,
    /// The operators of a [`FlatPlan`]. Empty if they are nested in `plan`.
    #[prost(message, repeated, tag = "3")]
    operators: Vec<protobuf::PhysicalPlanNode>,
}

#[derive(Clone, PartialEq, Message)]
struct NodeMessage {
    #[prost(oneof = "Node", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12")]
    node: Option<Node>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum Node {
    #[prost(message, tag = "1")]
    Exchange(ExchangeMessage),
    #[prost(message, tag = "2")]
    Connector(ConnectorMessage),
    #[prost(message, tag = "3")]
    Union(UnionMessage),
    #[prost(message, tag = "4")]
    RuntimeFilteredScan(RuntimeFilteredScanMessage),
    #[prost(message, tag = "5")]
    Violations(ViolationsMessage),
    #[prost(message, tag = "6")]
    Verdict(VerdictMessage),
    #[prost(message, tag = "7")]
    KeyFilter(KeyFilterMessage),
    #[prost(uint32, tag = "8")]
    Shared(u32),
    #[prost(message, tag = "9")]
    Program(SpecMessage),
    #[prost(message, tag = "10")]
    TableFunction(SpecMessage),
    #[prost(message, tag = "11")]
    Recursion(SpecMessage),
    #[prost(message, tag = "12")]
    MatchRecognize(SpecMessage),
}

/// A node that is described by a serde type and the schema of its output.
#[derive(Clone, PartialEq, Message)]
struct SpecMessage {
    #[prost(bytes = "vec", tag = "1")]
    spec_json: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    schema: Option<protobuf::Schema>,
}

impl SpecMessage {
    fn of(spec: &impl serde::Serialize, node: &Arc<dyn ExecutionPlan>) -> Result<Self> {
        let spec_json = serde_json::to_vec(spec).map_err(invalid)?;
        Ok(Self { spec_json, schema: Some(node.schema().as_ref().try_into()?) })
    }

    fn into_parts<T: serde::de::DeserializeOwned>(self) -> Result<(T, Arc<Schema>)> {
        let spec = serde_json::from_slice(&self.spec_json).map_err(invalid)?;
        Ok((spec, Arc::new(Schema::try_from(&required(self.schema, "schema")?)?)))
    }
}

/// Empty, because the wrapped scan is encoded as the node's input.
#[derive(Clone, PartialEq, Message)]
struct RuntimeFilteredScanMessage {}

#[derive(Clone, PartialEq, Message)]
struct ViolationsMessage {}

#[derive(Clone, PartialEq, Message)]
struct VerdictMessage {
    #[prost(bytes = "vec", tag = "1")]
    checks_json: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct KeyFilterMessage {
    #[prost(bytes = "vec", tag = "1")]
    keys_json: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct UnionMessage {
    #[prost(message, optional, tag = "1")]
    schema: Option<protobuf::Schema>,
}

#[derive(Clone, PartialEq, Message)]
struct ConnectorMessage {
    #[prost(bytes = "vec", tag = "1")]
    scan_json: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    schema: Option<protobuf::Schema>,
    #[prost(uint32, tag = "3")]
    partitions: u32,
}

impl ConnectorMessage {
    fn of(source: &ConnectorSourceExec) -> Result<Self> {
        Ok(Self {
            scan_json: serde_json::to_vec(&source.scan).map_err(invalid)?,
            schema: Some(source.schema().as_ref().try_into()?),
            partitions: source.splits.len() as u32,
        })
    }

    fn into_exec(self) -> Result<ConnectorSourceExec> {
        let scan: ConnectorScan = serde_json::from_slice(&self.scan_json).map_err(invalid)?;
        let schema = Schema::try_from(&required(self.schema, "schema")?)?;
        Ok(ConnectorSourceExec::new(scan, Arc::new(schema), vec![Vec::new(); self.partitions as usize]))
    }
}

#[derive(Clone, PartialEq, Message)]
struct ExchangeMessage {
    #[prost(uint32, tag = "1")]
    edge: u32,
    #[prost(bool, tag = "2")]
    per_producer: bool,
    #[prost(message, optional, tag = "3")]
    schema: Option<protobuf::Schema>,
    #[prost(message, optional, tag = "4")]
    partitioning: Option<protobuf::Partitioning>,
    #[prost(message, repeated, tag = "5")]
    orderings: Vec<protobuf::PhysicalSortExprNodeCollection>,
    /// Equivalence classes. Operators choose their execution mode from these when they are constructed, so
    /// the decoded fragment needs the same ones as the planned fragment.
    #[prost(message, repeated, tag = "6")]
    equal: Vec<ExpressionsMessage>,
    /// Constants with the same value in all partitions.
    #[prost(message, optional, tag = "7")]
    uniform: Option<ExpressionsMessage>,
    /// Constants whose value may differ between partitions.
    #[prost(message, optional, tag = "8")]
    constant: Option<ExpressionsMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct ExpressionsMessage {
    #[prost(message, repeated, tag = "1")]
    expressions: Vec<protobuf::PhysicalExprNode>,
}

impl ExchangeMessage {
    fn of(source: &ExchangeSourceExec, converter: &dyn PhysicalProtoConverterExtension) -> Result<Self> {
        let equivalences = &source.properties().eq_properties;
        let orderings = equivalences
            .oeq_class()
            .iter()
            .map(|ordering| {
                let sorts = ordering.iter().cloned();
                let nodes = serialize_physical_sort_exprs(sorts, &ENCODER, converter)?;
                Ok(protobuf::PhysicalSortExprNodeCollection { physical_sort_expr_nodes: nodes })
            })
            .collect::<Result<_>>()?;
        let equal = equivalences
            .eq_group()
            .iter()
            .map(|class| ExpressionsMessage::of(class.iter(), converter))
            .collect::<Result<_>>()?;
        let (uniform, constant): (Vec<_>, Vec<_>) = equivalences
            .constants()
            .into_iter()
            .partition(|constant| matches!(constant.across_partitions, AcrossPartitions::Uniform(_)));
        let partitioning = &source.properties().partitioning;
        Ok(Self {
            edge: source.edge.0,
            per_producer: source.per_producer,
            schema: Some(source.schema().as_ref().try_into()?),
            partitioning: Some(serialize_partitioning(partitioning, &ENCODER, converter)?),
            orderings,
            equal,
            uniform: Some(ExpressionsMessage::of(uniform.iter().map(|constant| &constant.expr), converter)?),
            constant: Some(ExpressionsMessage::of(
                constant.iter().map(|constant| &constant.expr),
                converter,
            )?),
        })
    }

    fn into_exec(
        self,
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<ExchangeSourceExec> {
        let codec = FragmentCodec::of(context);
        let decode_context = PhysicalPlanDecodeContext::new(context, &codec);
        let schema = Arc::new(Schema::try_from(&required(self.schema, "schema")?)?);
        let mut orderings: Vec<LexOrdering> = Vec::new();
        for ordering in &self.orderings {
            let nodes = &ordering.physical_sort_expr_nodes;
            let sorts = parse_physical_sort_exprs(nodes, &decode_context, &schema, converter)?;
            orderings.extend(LexOrdering::new(sorts));
        }
        let decode = |message: &ExpressionsMessage| message.decode(&schema, &decode_context, converter);
        let equal = self.equal.iter().map(decode).collect::<Result<Vec<_>>>()?;
        let uniform = self.uniform.as_ref().map_or_else(|| Ok(Vec::new()), decode)?;
        let constant = self.constant.as_ref().map_or_else(|| Ok(Vec::new()), decode)?;
        let constants = uniform
            .into_iter()
            .map(|expr| ConstExpr::new(expr, AcrossPartitions::Uniform(None)))
            .chain(constant.into_iter().map(|expr| ConstExpr::new(expr, AcrossPartitions::Heterogeneous)));
        let mut equivalences = EquivalenceProperties::new_with_orderings(Arc::clone(&schema), orderings);
        equivalences
            .add_equivalence_group(EquivalenceGroup::new(equal.into_iter().map(EquivalenceClass::new)))?;
        equivalences.add_constants(constants)?;
        let partitioning: Option<Partitioning> =
            parse_protobuf_partitioning(self.partitioning.as_ref(), &decode_context, &schema, converter)?;
        let partitioning = required(partitioning, "partitioning")?;
        Ok(ExchangeSourceExec::new(EdgeId(self.edge), self.per_producer, equivalences, partitioning))
    }
}

impl ExpressionsMessage {
    fn of<'a>(
        expressions: impl Iterator<Item = &'a Arc<dyn PhysicalExpr>>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Self> {
        let nodes = expressions.map(|expr| converter.physical_expr_to_proto(expr, &ENCODER));
        Ok(Self { expressions: nodes.collect::<Result<_>>()? })
    }

    fn decode(
        &self,
        schema: &Schema,
        context: &PhysicalPlanDecodeContext<'_>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
        self.expressions.iter().map(|node| converter.proto_to_physical_expr(node, schema, context)).collect()
    }
}

fn required<T>(field: Option<T>, name: &str) -> Result<T> {
    field.ok_or_else(|| DataFusionError::Plan(format!("an encoded fragment lacks its {name}")))
}

fn invalid(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
