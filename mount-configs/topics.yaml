# Options for some topics, and your own formats (docs/config.md).
#
#   topicfs config check mount-configs/topics.yaml /var/lib/kafka/data
#   topicfs mount --config mount-configs/topics.yaml /var/lib/kafka/data /mnt/k

# For every topic, unless a rule below says otherwise.
tail_records: 500

# Each name works as an extension: log.sizes, tail.sizes, by-offset/12.sizes, by-offset/100..200.sizes.
# The format strings are those of kcat -f. Keep the single quotes, because YAML changes backslashes in double quotes.
formats:
  sizes: '%o,%{T:iso},%k,%S\n'
  kv: '%k=%s\n'
  # For programs: each value with its length in front, so that it can contain any bytes.
  framed: '%R%s'

# A topic, or a pattern as in a shell, and options for the topics that match. Later rules win over earlier ones.
topics:
  # Internal topics have binary keys and values.
  '__*':
    key: base64
    value: base64
    formats_listed: [jsonl]

  # JSON values appear in .jsonl as value_json, so that `jq .value_json.status` works.
  '{orders,payments}':
    value: json
    formats_listed: [txt, jsonl, csv]

  # Also the records of aborted transactions, with times in the timezone of the accountants.
  payments:
    isolation: read_uncommitted
    timezone: Europe/Berlin
    tail_records: 100
