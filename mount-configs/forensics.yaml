# Shows everything that is on the disk, for an archive, a copy from a broken broker, or a partition after an incident.
#
#   topicfs mount --config mount-configs/forensics.yaml /evidence/data /mnt/k

# Start at the first segment. This also shows records that retention or a DeleteRecords request has deleted, as long as
# their segment still exists.
from: first-segment

# List all formats, also .log, which has the original bytes.
formats_listed: [txt, jsonl, tsv, log]

# List the directories of single records too.
listing: full

# Archives sometimes contain links instead of copies.
follow_symlinks: true

# Corrupt lengths are common here, so refuse larger batches than these.
max_batch_bytes: 64MiB
max_decoded_bytes: 256MiB

# Room in the cache directory for unpacking segments that a backup tool has compressed (.log.gz, .log.zst).
unpack_limit: 16GiB
