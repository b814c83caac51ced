#!/usr/bin/env bash
# Runs test programs that tests/build.sh has compiled, as `cargo test` would.
#
#   tests/run.sh engine/loglane tests/kafka   these, by PACKAGE/TARGET of target/tests.txt; wildcards do too
#   tests/run.sh --rest                       all that no line of tests/stages.list names
#   tests/run.sh ffi/c_programs -- FILTER…    arguments for the programs
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD
named() { # the patterns that the list's own lines name
    sed -nE 's/^[^#].*tests\/run\.sh ([^;&|]*).*/\1/p' tests/stages.list | sed 's/ -- .*//' | tr ' ' '\n' | grep -v -- --rest
}

patterns=() rest=''
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    if [ "$1" = --rest ]; then rest=yes; else patterns+=("$1"); fi
    shift
done
[ $# = 0 ] || shift
if [ -n "$rest" ]; then readarray -t patterns < <(named); fi

# The C library with its faults on demand, which tests/build.sh has made.
export LOGLANE_LIBRARIES=$root/target/debug
failed=() ran=0
run() { # name, program, arguments
    local package=$root/${1%/*}
    echo "     Running $1"
    (cd "$package" && CARGO_MANIFEST_DIR=$package exec "${@:2}") </dev/null
}
while read -r name program; do
    found=''
    for pattern in "${patterns[@]}"; do
        # shellcheck disable=SC2053 # it is a pattern
        if [[ $name == $pattern ]]; then found=yes; fi
    done
    [ "$found" != "$rest" ] || continue
    ran=$((ran + 1))
    run "$name" "$program" "$@" || failed+=("$name")
done <target/tests.txt
[ "$ran" -gt 0 ] || { echo "tests/run.sh: no test program is called ${patterns[*]}" >&2; exit 1; }
[ ${#failed[@]} = 0 ] || { echo "failed: ${failed[*]}" >&2; exit 1; }
