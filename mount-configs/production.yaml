# For a mount of a production cluster that a team shares.
#
#   topicfs mount --config mount-configs/production.yaml kafka://broker:9092 ~/k
#
# Run it under the account that the team works in. Other users can't read a cluster's mount: see docs/access.md.

# A program that would wait for a larger download fails with "File too large": `cp` of a huge log, or its first look-up by key.
# `cat`, `grep` and `less` still stream a log of any size.
download_limit: 1GiB

# Fetched records leave the disk when nobody has read them for an hour.
cache_age: 1h
