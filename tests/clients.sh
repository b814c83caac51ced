#!/usr/bin/env bash
# Clients of Kafka against `loglane serve`, in suites:
#   first-steps  what guides begin with, by Kafka's own tools
#   go           what people do first with sarama and franz-go: tests/clients/go
#   java         Kafka's Java clients, Streams and Connect: tests/clients/java
#   franz-go     its own suite; RECORDS=20000 is how many it moves in each test
# usage: clients.sh [PROGRAM] [SUITE ...]
set -euo pipefail
cd "$(dirname "$0")/.."
program=${CARGO_TARGET_DIR:-target}/debug/loglane suites=()
for argument in "$@"; do
    case $argument in first-steps | go | java | franz-go) suites+=("$argument") ;; *) program=$argument ;; esac
done
[ ${#suites[@]} -gt 0 ] || suites=(first-steps go java franz-go)
program=$(realpath "$program")
franz_go=v1.22.4
work=$(mktemp -d)
broker=''
trap '[ -z "$broker" ] || kill "$broker" 2>/dev/null || true; wait; chmod -R u+w "$work"; rm -rf "$work"' EXIT

"$program" --dir "$work/data" serve --listen 127.0.0.1:0 >"$work/said" 2>"$work/log" & broker=$!
until grep -qs listening "$work/said"; do
    kill -0 "$broker" 2>/dev/null || { cat "$work/log" >&2; exit 1; }
    sleep 0.05
done
address=$(sed -E 's/^listening on ([^ ,]+).*/\1/' "$work/said")

for suite in "${suites[@]}"; do
    echo "clients: $suite"
    case $suite in
        first-steps) BOOTSTRAP=$address tests/clients/first-steps.sh ;;
        # They wait more than they compute.
        go) (cd tests/clients/go && BOOTSTRAP=$address go test -count=1 -parallel 64 ./...) ;;
        java) BOOTSTRAP=$address tests/clients/java/run.sh ;;
        franz-go)
            (
                cd "$work"
                go mod init clients
                go get "github.com/twmb/franz-go/pkg/kgo@$franz_go"
                # Its tests need modules that its users do not.
                KGO_SEEDS=$address KGO_TEST_RF=1 KGO_TEST_RECORDS=${RECORDS:-20000} KGO_TEST_STABLE_FETCH=true \
                    go test -mod=mod -count=1 -timeout 20m github.com/twmb/franz-go/pkg/kgo
            )
            ;;
    esac
done
kill "$broker"
wait "$broker"
broker=''
