//! The keys that `-X` accepts. Any other one is probably misspelt, and the user would rely on a setting that has no effect.

use super::references;

/// The keys that topicfs reads, apart from those of registries and config providers.
const OWN: &str = "bootstrap.servers client.id client.rack connections.max.idle.ms enable.idempotence \
    enable.ssl.certificate.verification https.ca.location https.ca.pem isolation.level java.security.auth.login.config \
    max.request.size message.max.bytes metadata.broker.list request.timeout.ms sasl.client.callback.handler.class \
    sasl.jaas.config sasl.kerberos.keytab sasl.kerberos.kinit.cmd sasl.kerberos.principal sasl.kerberos.service.name \
    sasl.login.callback.handler.class sasl.mechanism sasl.mechanisms sasl.oauthbearer.client.credentials.client.id \
    sasl.oauthbearer.client.credentials.client.secret sasl.oauthbearer.client.id sasl.oauthbearer.client.secret \
    sasl.oauthbearer.config sasl.oauthbearer.extensions sasl.oauthbearer.header.urlencode sasl.oauthbearer.method \
    sasl.oauthbearer.scope sasl.oauthbearer.token.endpoint.url sasl.password sasl.username security.protocol \
    security.providers socket.timeout.ms spring.profiles.active ssl.bundle ssl.ca.location ssl.ca.pem \
    ssl.certificate.location ssl.certificate.pem ssl.cipher.suites ssl.crl.location ssl.curves.list ssl.enabled.protocols \
    ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.engine.location ssl.key.location ssl.key.password \
    ssl.key.pem ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password \
    ssl.keystore.type ssl.provider ssl.providers ssl.sigalgs.list ssl.truststore.certificates ssl.truststore.location \
    ssl.truststore.password ssl.truststore.type";

/// Keys of other clients that people pass by habit. They change no answer of topicfs.
const IGNORED: &str = "api.version.request auto.offset.reset batch.num.messages batch.size broker.address.family \
    client.dns.lookup enable.auto.commit fetch.max.bytes fetch.max.wait.ms fetch.min.bytes fetch.wait.max.ms group.id \
    linger.ms max.partition.fetch.bytes max.poll.records session.timeout.ms socket.keepalive.enable ssl.protocol";

/// The beginnings of all keys of a registry.
pub(super) const REGISTRY_PREFIXES: [&str; 11] = [
    "schema.registry.",
    "basic.auth.",
    "bearer.auth.",
    "apicurio.registry.url",
    "apicurio.registry.use-id",
    "apicurio.registry.id-handler",
    "apicurio.registry.as-confluent",
    "apicurio.auth.",
    "apicurio.registry.auth.",
    "apicurio.registry.tls.",
    "apicurio.registry.request.ssl.",
];

pub(super) fn is_known(key: &str) -> bool {
    OWN.split(' ').chain(IGNORED.split(' ')).any(|known| known == key)
        || key.starts_with(references::PROVIDERS)
        || REGISTRY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}
