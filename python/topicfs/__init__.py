"""Kafka topics as Arrow tables, from a live cluster, a data directory, a tar file or a bucket.

The command `topicfs` does the work. `topicfs.spark` has a data source for Spark.
"""

from topicfs._process import TopicfsError, TopicfsWarning
from topicfs._read import read

__all__ = ["TopicfsError", "TopicfsWarning", "read"]
