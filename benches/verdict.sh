#!/bin/bash
# verdict.sh DIR PARTITIONS: times the verdict on a stopped node, beside the check of its bare directories and the broker's own start.
# DIR must be new. A real broker writes the node there, with ten records for each partition on average.
# Kafka 4.4 creates no topic with 10,000 partitions or more.
# It needs Kafka's jars in $CLASSPATH, kcat and GNU time. $TOPICFS names the binary.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
topicfs=$(realpath "$(command -v "${TOPICFS:-topicfs}")")
BROKER=127.0.0.1:19292 CONTROLLER=127.0.0.1:19293
. "$(dirname "$0")/../tests/data/mishaps/lib.sh"
mkdir "$1"
cd "$1"
partitions=$2
trap 'jobs -p | xargs -r kill' EXIT

# Returns when all partitions have a leader.
serve() {
    java -Xmx2g kafka.Kafka server.properties > broker.log 2>&1 < /dev/null &
    pid=$!
    until [ "$(kcat -b "$BROKER" -L -t wide 2> /dev/null | grep -c 'leader 1')" = "$partitions" ]; do
        is_alive
        sleep .2
    done
}

stop() {
    kill "$pid"
    wait "$pid" || true
}

settings
configure auto.create.topics.enable=true "num.partitions=$partitions" broker.session.timeout.ms=60000
java kafka.tools.StorageTool format -t topicfsTopicfsTopicfsQ -c server.properties > /dev/null
serve
seq -f %g:value $((10 * partitions)) | kcat -P -b "$BROKER" -t wide -K :
stop
for _ in 1 2 3; do
    for source in server.properties a,b; do
        /usr/bin/time -o time.txt -f "verify $source: %e s, %M KiB" "$topicfs" verify "$source" 2>&1 | cat > report.txt
        cat time.txt
    done
    TIMEFORMAT='the broker, until all partitions have a leader: %1R s'
    time serve
    stop
done
