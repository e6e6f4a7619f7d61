"""bank.py ROLE ADDRESS: the applications of the lived-in cluster that use librdkafka, and so transactions of version 1."""

import itertools
import random
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def transactional(name, address):
    producer = Producer({"bootstrap.servers": address, "transactional.id": name, "linger.ms": 0, "retry.backoff.ms": 10, "log_level": 0})
    producer.init_transactions()
    producer.list_topics()
    return producer


def teller(address):
    """Moves an amount from one account to another in each transaction."""
    producer = transactional("second-teller", address)
    while True:
        producer.begin_transaction()
        amount = random.randint(1, 100)
        for sign in (-1, 1):
            producer.produce("transfers", f"a{random.randrange(20)} {sign * amount}", str(random.random()))
        producer.flush()
        if random.random() < 0.1:
            producer.abort_transaction()
        else:
            producer.commit_transaction()
        time.sleep(random.random() / 10)


def relay(address):
    """Copies each committed transfer to `booked`, exactly once."""
    producer = transactional("relay", address)
    consumer = Consumer({"bootstrap.servers": address, "group.id": "relay", "enable.auto.commit": False, "auto.offset.reset": "earliest", "log_level": 0})
    consumer.assign([TopicPartition("transfers", partition) for partition in range(3)])
    while True:
        records = [record for record in consumer.consume(500, 0.05) if not record.error()]
        if records:
            producer.begin_transaction()
            for record in records:
                producer.produce("booked", record.value(), record.key())
            ends = {record.partition(): TopicPartition("transfers", record.partition(), record.offset() + 1) for record in records}
            producer.send_offsets_to_transaction(list(ends.values()), consumer.consumer_group_metadata())
            producer.commit_transaction()


def source(address):
    """Writes a line, and then notes its progress in a compacted topic, as Kafka Connect does without transactions."""
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "linger.ms": 0, "log_level": 0})
    for number in itertools.count(1):
        for topic in ("lines", "progress"):
            producer.produce(topic, str(number), "file")
            producer.flush()
        time.sleep(0.05)


while True:
    try:
        {"teller": teller, "relay": relay, "source": source}[sys.argv[1]](sys.argv[2])
    except KafkaException as error:
        print(f"{sys.argv[1]} begins again: {error}", file=sys.stderr)
