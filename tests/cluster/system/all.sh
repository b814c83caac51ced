#!/usr/bin/env bash
# Runs the tests of tests.list by run.sh, and prints a line for each. The logs stay in WORK, in a folder with the number of the line.
# usage: all.sh KAFKA_SOURCE KAFKA_JARS [PATTERN]      Environment: that of run.sh, and AT_ONCE=2
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,3s/^# //p' "$0" >&2; exit 2; }
here=$(dirname "$0") work=${WORK:-target/cluster/system}
mkdir -p "$work"

one() { # source, jars, number of the line, test, parameters
    local began=$SECONDS result=passed
    WORK=$work/$3 "$here/run.sh" "$1" "$2" "$4" --parameters "{\"metadata_quorum\":\"ISOLATED_KRAFT\"${5:+,$5}}" >"$work/$3.log" 2>&1 </dev/null ||
        result=FAILED
    local parameters=${5//\"/}
    echo "$result ${4#*::}${parameters:+[$parameters]} in $((SECONDS - began)) s: line $3"
    [ "$result" = passed ]
}

running=0 failed=0
while read -r line test parameters; do
    if [ "$running" -lt "${AT_ONCE:-2}" ]; then running=$((running + 1)); else wait -n || failed=1; fi
    one "$1" "$2" "$line" "$test" "$parameters" &
done < <(grep -nv '^#' "$here/tests.list" | sed 's/:/ /' | grep -E "${3:-.}")
for ((; running > 0; running--)); do wait -n || failed=1; done
exit $failed
