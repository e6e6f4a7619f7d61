"""Hands the settings of a confluent-kafka client to the command. Other users can see a command line, so no secret gets there."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

Settings = Mapping[str, object]

_PROVIDER = """config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
"""
# These are the names of `SchemaRegistryClient`.
_RENAMED = {"url": "schema.registry.url"}
_SECRET = re.compile(
    r"password|passphrase|secret|(token|keystore\.key|key\.pem|user\.info)$", re.IGNORECASE
)


@dataclass(frozen=True)
class ClientFile:
    """A client's file whose values are references to variables. So a value needs no escapes, and may have several lines."""

    address: str
    text: str
    variables: dict[str, str] = field(repr=False)


def client_file(settings: Settings) -> ClientFile:
    """Leaves out loggers, deserializers and callbacks, which only a client in Python can use."""
    brokers = settings.get("bootstrap.servers") or settings.get("metadata.broker.list")
    if not isinstance(brokers, str):
        raise TypeError('the settings need "bootstrap.servers", with a text such as "host:9092"')
    if settings.get("oauth_cb"):
        raise TypeError("topicfs can't call oauth_cb; use sasl.oauthbearer.token.endpoint.url, or the option token_command")
    text = _PROVIDER
    variables = {}
    for index, (name, value) in enumerate(settings.items()):
        if not re.fullmatch(r"[\w.-]+", name):
            raise ValueError(f"{name!r} is not a client property")
        if isinstance(value, str | bytes | int | float | os.PathLike):
            variable = f"TOPICFS_CLIENT_{index}"
            variables[variable] = str(value).lower() if isinstance(value, int | float) else os.fsdecode(value)
            text += f"{_RENAMED.get(name, name)}=${{env:{variable}}}\n"
    hosts = (broker.strip().rpartition("://")[2] for broker in brokers.split(","))
    return ClientFile(f"kafka://{','.join(hosts)}", text, variables)


def has_secret(option: str, value: str) -> bool:
    """Whether an option of `-o` holds a secret of a client, and not only a reference to one."""
    name, _, text = value.partition("=") if option == "client_property" else (option, "", value)
    if not text or "${" in text:
        return False
    if name.endswith(("registry", ".url")):
        return "@" in text
    return bool(_SECRET.search(text if name == "sasl.jaas.config" else name))
