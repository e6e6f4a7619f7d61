#!/bin/bash
# make-data.sh DIR [SET...]: creates the data for the benchmarks in the data directory DIR/data, with a real broker and producer.
#
#   set        records    a value is             codec
#   kib        1048576    1 KiB of words         none
#   small      8000000    100 bytes of words     none
#   json-zstd  ~1960000   300 to 600 of JSON     zstd
#   json-lz4   the same   the same               lz4
#   json-none  the same   the same               none
#   orders-lz4 ~2400000   200 to 500 of JSON     lz4; not by default; many short fields. Also orders-snappy, orders-gzip and orders-zstd
#   small-keys 8000000    100 bytes of words     none; not by default; 1,000,000 keys
#   month      10000000   1 KiB of words         none; not by default; 10.8 GB in 103 segments of 100 MiB, 259 ms apart, 1,000,000 keys
#
# Each set is a topic with one partition. A name such as json-lz4-x24 gives it 24, which the producer chooses as usual.
# Producer and broker use their defaults (batches of 16 KiB, segments of 1 GiB). Existing sets
# are kept. Takes 4 GB and some minutes. broker.sh lists the environment variables.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
dir=$1
shift
export PORT=${PORT:-29392}
[ $# -gt 0 ] || set -- kib small json-zstd json-lz4 json-none
todo=()
for s in "$@"; do [ -d "$dir/data/$s-0" ] || todo+=("$s"); done
[ ${#todo[@]} -gt 0 ] || exit 0
"$here/broker.sh" start "$dir"
trap '"$here/broker.sh" stop "$dir"' EXIT
for s in "${todo[@]}"; do "$here/broker.sh" java "$here/MakeData.java" "127.0.0.1:$PORT" "$s"; done
