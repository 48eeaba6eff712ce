//! Declares the `properties.*` options.

use thalweg_connector_core::options::{NO_EFFECT, OptionSpec, ValueType, option, refused};

/// Declares a setting of Kafka's Java client that changes no result.
const fn ignored(name: &'static str) -> OptionSpec {
    option(name, ValueType::Text, NO_EFFECT)
}

/// The recognized `properties.*` options. Any other is an error.
pub const KNOWN: &[OptionSpec] = &[
    option("properties.bootstrap.servers", ValueType::Text, "The brokers to connect to first"),
    option("properties.client.id", ValueType::Text, "The client's name in the brokers' logs"),
    option("properties.client.rack", ValueType::Text, "The rack whose replicas are preferred"),
    option("properties.group.id", ValueType::Text, "Required for `group-offsets`"),
    option("properties.request.timeout.ms", ValueType::Number, "How long to wait for one response"),
    option("properties.default.api.timeout.ms", ValueType::Number, "How long to retry a call"),
    option("properties.metadata.max.age.ms", ValueType::Number, "How often to refresh metadata"),
    option("properties.connections.max.idle.ms", ValueType::Text, "When to close an idle connection, or -1"),
    option("properties.client.id.prefix", ValueType::Text, "The client's name, unless `client.id` is set"),
    ignored("properties.client.dns.lookup"),
    ignored("properties.reconnect.backoff.ms"),
    ignored("properties.reconnect.backoff.max.ms"),
    option("properties.retry.backoff.max.ms", ValueType::Number, "The longest pause before a retry"),
    option("properties.send.buffer.bytes", ValueType::Text, "A socket's send buffer, or -1"),
    option("properties.receive.buffer.bytes", ValueType::Text, "A socket's receive buffer, or -1"),
    option(
        "properties.socket.connection.setup.timeout.ms",
        ValueType::Number,
        "How long connecting may take",
    ),
    ignored("properties.socket.connection.setup.timeout.max.ms"),
    ignored("properties.metadata.max.idle.ms"),
    ignored("properties.enable.metrics.push"),
    ignored("properties.metric.reporters"),
    ignored("properties.metrics.num.samples"),
    ignored("properties.metrics.recording.level"),
    ignored("properties.metrics.sample.window.ms"),
    ignored("properties.register.consumer.metrics"),
    ignored("properties.register.producer.metrics"),
    ignored("properties.zookeeper.connect"),
    // Security.
    option(
        "properties.security.protocol",
        ValueType::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
        "Whether to use TLS and SASL",
    ),
    option(
        "properties.sasl.mechanism",
        ValueType::OneOf(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "GSSAPI", "OAUTHBEARER", ""]),
        "How to authenticate",
    ),
    option("properties.sasl.jaas.config", ValueType::Text, "The credentials, as for Java clients"),
    option("properties.sasl.oauthbearer.token.endpoint.url", ValueType::Text, "The URL that issues tokens"),
    option("properties.sasl.login.callback.handler.class", ValueType::Text, "Kafka's or Strimzi's for OAuth"),
    option("properties.sasl.username", ValueType::Text, "The SASL user"),
    option("properties.sasl.password", ValueType::Text, "The SASL password"),
    option("properties.sasl.kerberos.service.name", ValueType::Text, "The brokers' Kerberos service"),
    refused("properties.sasl.kerberos.kinit.cmd", "a table cannot name a program; put `kinit` on the PATH"),
    ignored("properties.sasl.kerberos.min.time.before.relogin"),
    ignored("properties.sasl.kerberos.ticket.renew.jitter"),
    ignored("properties.sasl.kerberos.ticket.renew.window.factor"),
    option("properties.ssl.ca.location", ValueType::Text, "A PEM file with the trusted authorities"),
    option(
        "properties.ssl.certificate.location",
        ValueType::Text,
        "A PEM file with the client's certificate",
    ),
    option("properties.ssl.key.location", ValueType::Text, "A PEM file with the client's key"),
    option("properties.ssl.key.password", ValueType::Text, "The password of the client's key"),
    option(
        "properties.ssl.truststore.location",
        ValueType::Text,
        "The trusted authorities: JKS, PKCS12 or PEM",
    ),
    option("properties.ssl.truststore.password", ValueType::Text, "The password of the trust store"),
    option("properties.ssl.keystore.location", ValueType::Text, "The client's key store: JKS, PKCS12 or PEM"),
    option("properties.ssl.keystore.password", ValueType::Text, "The password of the key store"),
    option(
        "properties.ssl.endpoint.identification.algorithm",
        ValueType::OneOf(&["https", "none", ""]),
        "Whether a broker's certificate must name its host",
    ),
    option("properties.ssl.truststore.certificates", ValueType::Text, "The trusted authorities, in PEM"),
    option("properties.ssl.keystore.certificate.chain", ValueType::Text, "The client's certificates, in PEM"),
    option("properties.ssl.keystore.key", ValueType::Text, "The client's key, in PEM"),
    ignored("properties.tls.pemChainIncluded"),
    ignored("properties.ssl.truststore.type"),
    ignored("properties.ssl.keystore.type"),
    ignored("properties.ssl.protocol"),
    ignored("properties.ssl.enabled.protocols"),
    ignored("properties.ssl.keymanager.algorithm"),
    ignored("properties.ssl.trustmanager.algorithm"),
    // Consumer.
    option(
        "properties.isolation.level",
        ValueType::OneOf(&["read_committed", "read_uncommitted"]),
        "Whether to read uncommitted records. Default: `read_committed`",
    ),
    option(
        "properties.auto.offset.reset",
        ValueType::OneOf(&["earliest", "latest", "none"]),
        "Where to start if an offset is missing. `none` fails. Default: `none`",
    ),
    option("properties.fetch.min.bytes", ValueType::Number, "The bytes that a fetch waits for"),
    option("properties.fetch.max.bytes", ValueType::Number, "The size limit of a fetch"),
    option("properties.fetch.max.wait.ms", ValueType::Number, "How long a fetch waits"),
    option(
        "properties.max.partition.fetch.bytes",
        ValueType::Number,
        "The size limit of a fetch per partition",
    ),
    option("properties.max.poll.records", ValueType::Number, "The most records that one poll returns"),
    ignored("properties.key.deserializer"),
    ignored("properties.value.deserializer"),
    option("properties.enable.auto.commit", ValueType::Bool, "Commit offsets regardless of checkpoints"),
    option("properties.auto.commit.interval.ms", ValueType::Number, "The time between automatic commits"),
    ignored("properties.session.timeout.ms"),
    ignored("properties.heartbeat.interval.ms"),
    ignored("properties.partition.assignment.strategy"),
    ignored("properties.max.poll.interval.ms"),
    ignored("properties.group.instance.id"),
    ignored("properties.group.protocol"),
    ignored("properties.check.crcs"),
    option(
        "properties.commit.offsets.on.checkpoint",
        ValueType::Bool,
        "Whether to commit offsets to the group",
    ),
    option(
        "properties.partition.discovery.interval.ms",
        ValueType::Number,
        "How often to look for new partitions",
    ),
    option(
        "properties.flink.partition-discovery.interval-millis",
        ValueType::Number,
        "The older name of `scan.topic-partition-discovery.interval`",
    ),
    // Producer.
    option(
        "properties.retries",
        ValueType::Number,
        "How often a batch is sent again. Applies only without idempotence. Default: unlimited",
    ),
    ignored("properties.max.in.flight.requests.per.connection"),
    refused("properties.partitioner.class", "Java classes are not loaded; use `sink.partitioner`"),
    option(
        "properties.allow.auto.create.topics",
        ValueType::Bool,
        "Asks the broker to create a missing sink or dead-letter topic. Default: `true`",
    ),
    option(
        "properties.acks",
        ValueType::OneOf(&["all", "-1", "1", "0"]),
        "The replicas that must acknowledge a batch",
    ),
    option("properties.enable.idempotence", ValueType::Bool, "Have brokers drop repeated batches"),
    option(
        "properties.batch.size",
        ValueType::Number,
        "The limit for a batch before compression. Records without a key change partition after this size \
         if set, else after 16 kB. Default: `262144`, or `16384` if `acks` is `0`",
    ),
    option(
        "properties.linger.ms",
        ValueType::Number,
        "How long a batch waits for more records. If unset, records after a pause of 5 ms are sent at once. \
         Default: `5`",
    ),
    option(
        "properties.compression.type",
        ValueType::OneOf(&["none", "gzip", "snappy", "lz4", "zstd"]),
        "The codec for batches",
    ),
    option(
        "properties.buffer.memory",
        ValueType::Number,
        "The unacknowledged bytes at which a subtask waits. If unset, a slow broker gets small flushes, \
         which keeps checkpoints short. Default: `33554432`",
    ),
    option("properties.max.request.size", ValueType::Number, "The size limit of a request"),
    option(
        "properties.max.block.ms",
        ValueType::Number,
        "How long a subtask may wait for buffer space. Default: `60000`",
    ),
    option(
        "properties.delivery.timeout.ms",
        ValueType::Number,
        "How long a batch may take, with retries. Default: `120000`",
    ),
    option("properties.retry.backoff.ms", ValueType::Number, "The pause before a retry"),
    option(
        "properties.transaction.timeout.ms",
        ValueType::Number,
        "At most the brokers' `transaction.max.timeout.ms`. Default: `900000`",
    ),
    refused("properties.transactional.id", "transactional ids are made from `sink.transactional-id-prefix`"),
    ignored("properties.key.serializer"),
    ignored("properties.value.serializer"),
];
