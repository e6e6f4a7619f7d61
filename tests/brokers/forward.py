"""forward.py ADDRESS GROUP INPUT OFFSET OUTPUT...: one transaction, which commits an input's offset and writes it to each output."""

import sys

from confluent_kafka import Consumer, Producer, TopicPartition

address, group, source, offset, *outputs = sys.argv[1:]
client = {"bootstrap.servers": address, "retry.backoff.ms": 10, "log_level": 0}
producer = Producer({**client, "transactional.id": group})
producer.init_transactions()
producer.begin_transaction()
for topic in outputs:
    producer.produce(topic, offset)
producer.send_offsets_to_transaction([TopicPartition(source, 0, int(offset))], Consumer({**client, "group.id": group}).consumer_group_metadata())
producer.commit_transaction()
# The coordinator answers the next producer only when all markers are written.
Producer({**client, "transactional.id": group}).init_transactions()
