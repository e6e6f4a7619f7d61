"""forward.py ADDRESS GROUP INPUT OFFSET OUTPUT...: one transaction, which commits an input's offset and writes it to each output."""

import sys

from confluent_kafka import Consumer, Producer, TopicPartition

PATIENCE_SECONDS = 50

address, group, source, offset, *outputs = sys.argv[1:]
client = {"bootstrap.servers": address, "retry.backoff.ms": 10, "log_level": 0}
consumer = Consumer({**client, "group.id": group})
# The group's coordinator loads before the transaction begins, so that waiting for it can't make the transaction time out.
consumer.committed([TopicPartition(source, 0)], PATIENCE_SECONDS)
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
