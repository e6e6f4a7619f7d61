"""forward.py ADDRESS GROUP INPUT OFFSET OUTPUT...: one transaction, which commits an input's offset and writes it to each output."""

import sys
import time

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)

PATIENCE_SECONDS = 50
LOADING = (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE, KafkaError.COORDINATOR_LOAD_IN_PROGRESS)

address, group, source, offset, *outputs = sys.argv[1:]
client = {"bootstrap.servers": address, "retry.backoff.ms": 10, "log_level": 0}
consumer = Consumer({**client, "group.id": group})
# The group's coordinator loads before the transaction begins, so that waiting for it can't make the transaction time out.
# A new broker names itself as the coordinator before it is one, and librdkafka gives up on that.
deadline = time.monotonic() + PATIENCE_SECONDS
while True:
    try:
        consumer.committed([TopicPartition(source, 0)], PATIENCE_SECONDS)
        break
    except KafkaException as error:
        if error.args[0].code() not in LOADING or time.monotonic() > deadline:
            raise
        time.sleep(0.05)
producer = Producer({**client, "transactional.id": group})
producer.init_transactions()
producer.begin_transaction()
for topic in outputs:
    producer.produce(topic, offset)
producer.flush()
producer.send_offsets_to_transaction([TopicPartition(source, 0, int(offset))], consumer.consumer_group_metadata(), PATIENCE_SECONDS)
producer.commit_transaction()
# The coordinator answers the next producer only when all markers are written.
Producer({**client, "transactional.id": group}).init_transactions()
