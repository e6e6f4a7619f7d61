# Shows only the records that a running broker gives to a consumer with isolation.level=read_committed.
#
#   topicfs mount --config mount-configs/committed.yaml /var/lib/kafka/data /mnt/k

# End at the high watermark: all records below it are replicated. Without this option, the end is that of the local log.
# A running broker writes the high watermark to replication-offset-checkpoint every five seconds.
up_to: high-watermark
