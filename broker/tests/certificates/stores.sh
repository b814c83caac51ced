#!/usr/bin/env bash
# Puts server.pem and ca.pem into the stores that Java and OpenSSL write. It needs openssl and keytool.
set -euo pipefail
cd "$(dirname "$0")"
export LC_ALL=C.UTF-8
rm -f ./*.p12 ./*.jks
export_key() { openssl pkcs12 -export -in server.pem -certfile ca.pem -name server -passout pass:store-secret "$@"; }
export_key -out server.p12
# As Java 8 and OpenSSL 1 wrote them.
export_key -legacy -out server-legacy.p12
keytool -importkeystore -noprompt -srckeystore server.p12 -srcstorepass store-secret -srcalias server \
    -destkeystore server.jks -deststoretype JKS -deststorepass störe-secret -destkeypass key-secret
keytool -importcert -noprompt -alias ca -file ca.pem -keystore ca.p12 -storetype PKCS12 -storepass store-secret
keytool -importcert -noprompt -alias ca -file ca.pem -keystore ca.jks -storetype JKS -storepass store-secret
encrypt() { openssl x509 -in server.pem; openssl pkcs8 -topk8 -in server.pem -passout pass:key-secret "$@"; }
encrypt -v2 aes-256-cbc >server-aes.pem
encrypt -v1 PBE-SHA1-3DES >server-3des.pem
