# Options for mounts that name this file: `-o config=/etc/topicfs.yaml` in /etc/fstab and /etc/topicfs/NAME.conf, `--config` on the command line.
# `topicfs mount --help` lists all options; `topicfs config check /etc/topicfs.yaml` checks this file.

# Also show the records of aborted and open transactions.
#isolation: read_uncommitted

# Leave the disk to the broker while a large partition is measured.
#max_read_rate: 50MiB

# Time zone of the names in by-time/.
#timezone: Europe/Berlin

# Options for some topics.
#topics:
#  'orders*':
#    value: json
