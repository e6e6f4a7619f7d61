# Functions for mishaps.txt. They work in the current directory, and need $VERSION.
# A broker also needs kcat, its jars in $CLASSPATH, and two free addresses in $BROKER and $CONTROLLER.
# shellcheck shell=bash disable=SC2034 # mishaps.txt uses the variables.
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
M=a/__cluster_metadata-0 ID=0123456789abcdef0123456789abcdef
S0=00000000000000000000 S1=00000000000000000100 S2=00000000000000000200
JAVA=(java -Xmx400m -Xms200m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData)

configure() { printf '%s\n' "$@" >> server.properties; }
settings() {
    rm -f server.properties
    configure process.roles=broker,controller node.id=1 "log.dirs=$PWD/a,$PWD/b" controller.listener.names=CONTROLLER \
        "controller.quorum.voters=1@$CONTROLLER" "listeners=PLAINTEXT://$BROKER,CONTROLLER://$CONTROLLER" \
        auto.create.topics.enable=false log.retention.ms=-1 log.cleaner.dedupe.buffer.size=4194304 \
        broker.heartbeat.interval.ms=200 log.index.size.max.bytes=4096
}
original() { rm -rf "$@"; tar -xzf "$HERE/node-$VERSION.tar.gz" --no-same-owner "$@"; }
prepare() { original a b spare; mkdir SAFE; settings; A=$(echo a/orders-?) B=$(echo b/orders-?); }
overwrite() { printf XXXX | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
crash() { rm -- ?/.kafka_cleanshutdown ?/recovery-point-offset-checkpoint; }
small_disk() { mv "$1" moved; mkdir "$1"; mount -t tmpfs -o size=40m tmpfs "$1"; cp -a moved/. "$1"; rm -r moved; }

# Status 1 of a topicfs command only says that it has met the damage.
follow() {
    topicfs verify server.properties 2>&1 > /dev/null | sed -n 's/^ *\$ //p' > commands
    while read -r command; do eval "$command" < /dev/null >&2 || [[ $? = 1 && $command = topicfs* ]]; done < commands
}

is_alive() { kill -0 "$pid" 2> /dev/null; }
listed() { kcat -b "$BROKER" -L -m "${1:-20}" 2> /dev/null; }
# Starts the broker as the owner of a, and waits until it serves or has ended.
start() {
    local owner as=
    owner=$(stat -c %u a)
    [ "$owner" = "$(id -u)" ] || as="setpriv --reuid $owner --regid $owner --clear-groups"
    $as timeout -s KILL "${PATIENCE:-150}" "${JAVA[@]}" kafka.Kafka server.properties > broker.log 2>&1 < /dev/null & pid=$!
    while is_alive && ! listed 2 | grep -q 'broker [0-9]* at'; do sleep .2; done
}
# Prints "refuses", "starts", or "drops" with the partitions that the broker doesn't serve from offset 0 to 299.
# The files served-N get the offsets.
outcome() {
    local dropped='' number
    start
    # A broker can start on a full disk, with the block that its clean shutdown file has freed.
    [ -z "${WRITES:-}" ] || seq 9999 | timeout 10 kcat -P -b "$BROKER" -t orders -p 1 2> /dev/null || true
    # A broker handles the failure of a directory in the background.
    ! is_alive || sleep 2
    for number in 0 1; do
        is_alive && listed | grep -q "partition $number, leader 1" &&
            [ "$(timeout 20 kcat -C -b "$BROKER" -t orders -p $number -c 300 -e -q -X "check.crcs=${CRCS:-false}" -f '%o\n' |
                tee served-$number | sed -n '1p;$p' | xargs)" = '0 299' ] ||
            dropped+=" orders-$number"
    done
    if ! is_alive || ! listed > /dev/null; then echo refuses; elif [ "$dropped" ]; then echo "drops$dropped"; else echo starts; fi
    # $pid is `timeout`, which waits for the broker. If it were killed too, the dying broker would still have its locks.
    { xargs kill -9 < /proc/$pid/task/$pid/children; wait $pid; } 2> /dev/null || true
}
