"""Lets Spark find the format `topicfs`. It looks for `DefaultSource` in the packages whose names begin with `pyspark_`."""

from topicfs.spark import TopicfsSource as DefaultSource

__all__ = ["DefaultSource"]
