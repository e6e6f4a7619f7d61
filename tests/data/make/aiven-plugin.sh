#!/bin/bash
# aiven-plugin.sh OUTDIR: writes OUTDIR/aiven. For each variant, a throw-away broker on loopback uploads segments to a
# directory with Aiven's tiered storage plug-in.
# Settings by environment: PORT (two ports from here on), WORK (scratch, kept when given).
set -euo pipefail
export LC_ALL=C
here=$(cd "$(dirname "$0")" && pwd)
out=$(mkdir -p "${1:?usage: aiven-plugin.sh OUTDIR}" && cd "$1" && pwd)/aiven
PORT=${PORT:-29092}
broker_pid=
scratch=
if [ -z "${WORK:-}" ]; then
    WORK=$(mktemp -d)
    scratch=$WORK
fi
finish() {
    [ -z "$broker_pid" ] || kill -KILL "$broker_pid" || true
    [ -z "$scratch" ] || rm -rf "$scratch"
}
trap finish EXIT
WORK=$(mkdir -p "$WORK" && cd "$WORK" && pwd)
lib=$WORK/lib-4.4.0
plugin=$WORK/aiven-plugin
classes=$WORK/aiven-classes

say() { echo "[$(date +%T)] $*" >&2; }
maven() { mvn -B -q -s "$here/../../brokers/maven-settings.xml" "$@"; }

[ -d "$lib" ] || maven -f "$here/pom.xml" dependency:copy-dependencies -Dkv=4.4.0 -DoutputDirectory="$lib"
if [ ! -e "$plugin/missing-class.jar" ]; then
    maven -f "$here/aiven-pom.xml" dependency:copy-dependencies -DoutputDirectory="$plugin"
    # The plug-in needs one class that Kafka 4.4 no longer has under this name.
    class=org/apache/kafka/common/utils/ByteBufferInputStream.class
    maven -f "$here/aiven-pom.xml" dependency:copy -Dartifact=org.apache.kafka:kafka-clients:3.9.1 -DoutputDirectory="$WORK/old"
    (cd "$WORK/old" && jar xf kafka-clients-3.9.1.jar "$class" && jar cf "$plugin/missing-class.jar" "$class")
fi
javac -nowarn -encoding UTF-8 -proc:none -cp "$lib/*" -d "$classes" "$here/MakeFixtures.java" "$here/AivenPlugin.java"
java=(java -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8
    "-Dlog4j2.configurationFile=$here/log4j2.xml" "-Dboot=127.0.0.1:$PORT" -cp "$classes:$lib/*")

rm -rf "$out"
mkdir -p "$out/keys"
openssl genrsa -out "$out/keys/private.pem" 2048
openssl genrsa -out "$out/keys/other.pem" 2048
openssl rsa -in "$out/keys/private.pem" -traditional -out "$out/keys/private-pkcs1.pem"
openssl rsa -in "$out/keys/private.pem" -pubout -out "$WORK/public.pem"

# properties VARIANT DATADIR
properties() {
    cat <<P
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:$PORT,CONTROLLER://127.0.0.1:$((PORT + 1))
advertised.listeners=PLAINTEXT://127.0.0.1:$PORT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:$((PORT + 1))
log.dirs=$2
log.retention.ms=-1
log.cleaner.dedupe.buffer.size=4194304
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
remote.log.storage.system.enable=true
remote.log.manager.task.interval.ms=500
remote.log.metadata.manager.listener.name=PLAINTEXT
rlmm.config.remote.log.metadata.topic.replication.factor=1
rlmm.config.remote.log.metadata.topic.num.partitions=1
rlmm.config.remote.log.metadata.topic.min.isr=1
remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
remote.log.storage.manager.class.path=$plugin/*
rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage
rsm.config.storage.root=$out/$1/remote
rsm.config.chunk.size=2048
P
    [[ $1 != compressed ]] || echo rsm.config.key.prefix=tiered/
    [[ $1 != compressed* ]] || echo rsm.config.compression.enabled=true
    [[ $1 != *encrypted ]] || cat <<P
rsm.config.encryption.enabled=true
rsm.config.encryption.key.pair.id=k1
rsm.config.encryption.key.pairs=k1
rsm.config.encryption.key.pairs.k1.public.key.file=$WORK/public.pem
rsm.config.encryption.key.pairs.k1.private.key.file=$out/keys/private.pem
P
}

# copy_closed FROM TO: the files of all segments of a partition but the active one
copy_closed() {
    local logs=("$1"/*.log) i base
    mkdir -p "$2"
    cp "$1/leader-epoch-checkpoint" "$2/"
    for ((i = 0; i + 1 < ${#logs[@]}; i++)); do
        base=${logs[i]%.log}
        # The snapshot of a segment is named after the next segment.
        cp "$base".{log,index,timeindex} "${logs[i + 1]%.log}.snapshot" "$2/"
        [ ! -e "$base.txnindex" ] || cp "$base.txnindex" "$2/"
    done
}

for variant in plain compressed encrypted compressed-encrypted; do
    say "$variant"
    dir=$WORK/aiven-$variant
    rm -rf "$dir"
    mkdir -p "$dir" "$out/$variant/remote"
    properties "$variant" "$dir/data" >"$dir/server.properties"
    "${java[@]}" kafka.tools.StorageTool format -t fixturesFixturesFixtur -c "$dir/server.properties" >/dev/null
    "${java[@]}" kafka.Kafka "$dir/server.properties" >"$dir/broker.log" 2>&1 &
    broker_pid=$!
    if ! { "${java[@]}" MakeFixtures wait && "${java[@]}" AivenPlugin "$dir/data"; }; then
        tail -50 "$dir/broker.log" >&2
        exit 1
    fi
    kill -TERM "$broker_pid"
    wait "$broker_pid" || true
    broker_pid=
    for partition in orders-0 orders-1; do copy_closed "$dir/data/$partition" "$out/$variant/broker/$partition"; done
done
