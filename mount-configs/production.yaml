# For a mount of a production cluster that a team shares.
#
#   topicfs mount --config mount-configs/production.yaml kafka://broker:9092 /mnt/k

# Only you can read the mount. These lines let the Unix group `payments` read it too, with your credentials: see docs/access.md.
# If you aren't root, they need the line user_allow_other in /etc/fuse.conf.
# allow_other: true
# gid: payments
#
# With --rw, this line lets the group append as well.
# allow_group_write: true

# A program that would wait for a larger download fails with "File too large": `cp` of a huge log, or its first look-up by key.
# `cat`, `grep` and `less` still stream a log of any size.
download_limit: 1GiB
