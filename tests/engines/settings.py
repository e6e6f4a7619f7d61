"""Reads the topic `open` with the dict of a confluent-kafka client. $PROPERTIES has the login of a user with READ alone."""

import logging
import os
import unittest
from pathlib import Path

import confluent_kafka
import topicfs

LOGIN = dict(line.split("=") for line in os.environ["PROPERTIES"].split())
PASSWORD = LOGIN["sasl.password"]
SETTINGS = {
    "bootstrap.servers": f"SASL_PLAINTEXT://{LOGIN['bootstrap.servers']}",
    "security.protocol": "sasl_plaintext",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "reader",
    "sasl.password": PASSWORD,
    "group.id": "unused",
    "enable.auto.commit": False,
    "socket.timeout.ms": 60_000,
    "error_cb": print,
    "logger": logging.getLogger(),
}


class Settings(unittest.TestCase):
    def test_a_dict_logs_in_as_it_does_for_confluent_kafka(self):
        _, end = confluent_kafka.Consumer(SETTINGS).get_watermark_offsets(confluent_kafka.TopicPartition("open", 0), timeout=60)
        self.assertEqual((end, topicfs.read(SETTINGS, "open/0").read_all().num_rows), (5, 5))

    def test_a_dict_hides_aborted_records_by_default(self):
        # The first two transactions have two records and a marker each. The second one is aborted.
        for more, offsets in [({}, [0, 1]), ({"isolation.level": "read_uncommitted"}, [0, 1, 3, 4])]:
            self.assertEqual(topicfs.read(SETTINGS | more, "aborted", end=6).read_all()["offset"].to_pylist(), offsets)

    def test_no_command_line_and_no_message_has_the_password(self):
        with topicfs.read(SETTINGS, "open/follow"):
            (child,) = Path("/proc/thread-self/children").read_text().split()
            self.assertNotIn(PASSWORD, Path(f"/proc/{child}/cmdline").read_text())
        for source, options, cause in [
            (SETTINGS | {"sasl.password": f"{PASSWORD}\n\\ ${{env:HOME}}"}, {}, "Invalid username or password"),
            ("data", {"sasl.password": PASSWORD}, "as a dict"),
            ("data", {"client_property": f"sasl.password={PASSWORD}"}, "as a dict"),
        ]:
            with self.assertRaisesRegex(topicfs.TopicfsError, cause) as refusal:
                topicfs.read(source, "open", options=options)
            self.assertNotIn(PASSWORD, str(refusal.exception))


unittest.main()
