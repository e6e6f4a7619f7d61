# For a broker's machine: the broker comes first, and colleagues who may read its files may read the mount.
#
#   topicfs mount --config mount-configs/live.yaml /var/lib/kafka/data /mnt/k

# The first look at a large partition reads all of it. Leave the disk to the broker.
max_read_rate: 50MiB

# How long `tail -f` waits until new records are measured. After that, it gets the last size and asks again.
measure_wait: 3s

# Other users can read what they can read in the source (docs/access.md).
# If you aren't root, this needs the line user_allow_other in /etc/fuse.conf.
allow_other: true

# The values are JSON. Show them as JSON in .jsonl, so that `jq .value_json.total` works.
value: json

# tail shows the last 200 records.
tail_records: 200
