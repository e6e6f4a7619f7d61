#!/bin/sh
# Makes certificates, keys and stores in the working directory, with the commands that people use for Kafka.
set -eu

# key NAME [ALGORITHM]
key() {
    case "${2:-ec}" in
    rsa) openssl genrsa -out "$1.key" 2048 ;;
    *) openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out "$1.key" ;;
    esac
}

# authority NAME CN [OPTION..]
authority() {
    name=$1 cn=$2
    shift 2
    key "$name"
    openssl req -x509 -key "$name.key" -subj "/CN=$cn" -out "$name.pem" "$@"
    cat "$name.key" "$name.pem" >"$name.both"
}

# issue NAME ISSUER CN DAYS [EXTENSION]. Without an extension, OpenSSL before 3.2 makes a certificate of version 1.
issue() {
    [ -f "$1.key" ] || key "$1"
    openssl req -new -key "$1.key" -subj "/CN=$3" -out "$1.csr"
    echo "${5:-}" >"$1.ext"
    openssl x509 -req -in "$1.csr" -CA "$2.pem" -CAkey "$2.key" -days "$4" ${5:+-extfile "$1.ext"} -out "$1.pem"
    cat "$1.key" "$1.pem" >"$1.both"
}

keytool() {
    command keytool -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt "$@"
}

authority ca Root
authority forger Root
authority limited Limited -addext 'nameConstraints=critical,permitted;DNS:other.test'
authority self localhost

issue broker ca broker 2 subjectAltName=DNS:localhost
issue old ca localhost 2
issue common ca localhost 2 basicConstraints=CA:FALSE
issue othername ca localhost 2 subjectAltName=DNS:other.test
issue expired ca localhost -1
issue forged forger localhost 2
issue outside limited localhost 2 basicConstraints=CA:FALSE

issue middle ca Middle 2 basicConstraints=CA:TRUE
issue client middle client 2 basicConstraints=CA:FALSE
key version1 rsa
issue version1 ca version1 2

cat client.pem middle.pem >chain.pem
cat ca.pem middle.pem client.pem client.key >reversed.pem
cat ca.pem limited.pem self.pem >all.pem
openssl pkcs8 -topk8 -in version1.key -passout pass:key-secret -out aes.key
openssl pkcs8 -topk8 -in version1.key -passout pass:key-secret -v1 PBE-SHA1-3DES -out 3des.key
openssl rsa -in version1.key -traditional -des3 -passout pass:key-secret -out traditional.key
openssl ec -in client.key -aes256 -passout pass:key-secret -out traditional-ec.key
cat 3des.key version1.pem >3des.both

openssl pkcs12 -export -in chain.pem -inkey client.key -name localhost -passout pass:store-secret -out client.p12
keytool -importcert -alias CARoot -file ca.pem -keystore client.p12 -storepass store-secret
keytool -importkeystore -srckeystore client.p12 -srcstorepass store-secret -srcalias localhost \
    -destkeystore client.jks -deststoretype JKS -deststorepass store-secret -destkeypass key-secret
keytool -importcert -alias CARoot -file ca.pem -keystore client.jks -storepass store-secret
keytool -importcert -alias CARoot -file ca.pem -keystore trust.store -storetype JKS -storepass trust-secret

: >index
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n' >ca.cnf
openssl ca -config ca.cnf -keyfile ca.key -cert ca.pem -revoke common.pem
openssl ca -config ca.cnf -keyfile ca.key -cert ca.pem -gencrl -out crl.pem
