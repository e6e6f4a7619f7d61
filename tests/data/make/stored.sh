#!/bin/bash
# stored.sh TOPICFS OUT: lets a release of topicfs write each of our own formats, and puts the files into the new directory OUT.
# It needs Go for a broker. ../README.md describes the result.
set -euo pipefail
export LC_ALL=C
topicfs=$(realpath "$1")
out=$(realpath "$2")
tests=$(realpath "$(dirname "$0")/../..")

# The name of a copy's state is a hash of this path, and the tests check that name.
work=/tmp/topicfs-stored
mkdir "$out" "$work"
trap 'rm -rf "$work"' EXIT
cd "$work"
export XDG_STATE_HOME=$work/state XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config

CGO_ENABLED=0 go build -C "$tests/services/kfake" -buildvcs=false -o "$work/kfake"
# The broker ends with its input, and so with this script.
coproc broker { ./kfake; }
read -r address <&"${broker[0]}"
cluster=kafka://$address
echo "$cluster" >cluster

tar --zstd -xf "$tests/data/kafka-4.4.0.tar.zst" kafka-4.4.0/groups/data
original=kafka-4.4.0/groups/data

# The source lacks the last records of `orders`, so that the tests can go on with Kafka's whole directory.
cp -r "$original" d
for partition in 0 1; do
    "$topicfs" truncate --yes --discard d "orders/$partition" --to 6
done

seq 3 | "$topicfs" append --create -o allow_cluster_topics d gone/0
"$topicfs" backup d b
rm -r d/gone-0
sed -i '/^gone /d' d/*-checkpoint
for checkpoint in d/*-checkpoint; do
    sed -i "2s/.*/$(tail -n +3 "$checkpoint" | wc -l)/" "$checkpoint"
done
"$topicfs" backup d b

"$topicfs" copy --create --from 2 d orders copy
"$topicfs" copy --create --from 2 d orders "$cluster" copied
"$topicfs" restore --execute --no-groups --rename orders=restored b "$cluster" orders
"$topicfs" cat --bookmark orders.mark d orders >/dev/null

mkdir repaired
cp -r "$original/orders-0" "$original/.kafka_cleanshutdown" repaired
printf XXXX | dd of=repaired/orders-0/00000000000000000000.log bs=1 seek=700 conv=notrunc status=none
"$topicfs" recover --repair orders/0 --quarantine quarantine repaired

mv state/topicfs/copies states
find states copy repaired quarantine -name '*.lock' -delete
cp -r b cluster copy orders.mark quarantine repaired states "$out"
