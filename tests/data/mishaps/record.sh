#!/bin/bash
# record.sh before|after [PATTERN]: prints what a real broker does after each mishap, or after its remedy.
# It needs root, topicfs, and the variables of lib.sh. All users must be able to read the jars.
# If node-$VERSION.tar.gz is missing, the broker writes it first. The brokers' logs stay in $WORK.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/lib.sh"
export WORK=${WORK:-$(mktemp -d)} HERE
mkdir -p "$WORK" && chmod 755 "$WORK" && cd "$WORK" || exit

make_node() {
    mkdir -p node/spare/formatted; cd node; settings
    configure auto.create.topics.enable=true num.partitions=2 log.roll.ms=2000 metadata.log.max.snapshot.interval.ms=2000
    "${JAVA[@]}" kafka.tools.StorageTool format -t topicfsTopicfsTopicfsQ -c server.properties
    cp -a a b spare/formatted
    start
    for _ in $S0 $S1 $S2; do
        for number in 0 1; do seq -f %0100g 100 | kcat -P -b "$BROKER" -t orders -p $number -X batch.num.messages=10 -X max.in.flight=1; done
        sleep 3
    done
    kill "$pid"; wait "$pid" || true
    mv "$(printf '%s\n' "$M"/*.checkpoint | tail -n 1)" spare
    find "$M" -name '*.checkpoint' ! -name "$S0-*" -delete
    tar -czSf "$HERE/node-$VERSION.tar.gz" --owner=0 --group=0 --numeric-owner a b spare
}
[ -f "$HERE/node-$VERSION.tar.gz" ] || (set -e; make_node >&2)

# Many remedies lead to the same files, which need only one start.
remembered_outcome() {
    local state
    state=$({
        find ./?/ -printf '%p %U %m\n' -type f -exec md5sum {} +; sed "s|$PWD||g" server.properties; grep "$PWD" /proc/mounts
    } | sort | md5sum | cut -c -32)
    [ -s "$WORK/$state" ] || outcome > "$WORK/$state"
    cat "$WORK/$state"
}
export -f remembered_outcome

grep -v '^#' "$HERE/mishaps.txt" | grep -E "^(${2:-.})" | sed 's/ :: /\t/g' | while IFS=$'\t' read -r name mishap remedy; do
    [ "$1" = after ] || remedy=:
    rm -rf "$name.$1"; mkdir "$name.$1"
    echo "$name $1: $(cd "$name.$1" && unshare -m bash -ec ". '$HERE/lib.sh'; prepare; $mishap; $remedy; remembered_outcome" < /dev/null)"
done
