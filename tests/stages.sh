#!/usr/bin/env bash
# Runs the stages of the given lists side by side, and says at the end what each took.
#
#   tests/stages.sh LIST…              every stage
#   ONLY="go java" tests/stages.sh LIST…   these stages, and what they need
#   LIMIT=600 tests/stages.sh LIST…        stages may take so many minutes, in place of 40
#
# A list has a stage on each line: NAME KIND NEEDS COMMAND. KIND is `cpu` for a stage that computes; as many of these run at
# once as there are cores. KIND is `wait` for a stage that mostly waits for a disk, a network or a clock; it starts at once, and goes
# before the others when it does compute, since these stages are the longest.
# NEEDS names the stages that have to succeed first, with commas between, or is `-`.
#
# The output of a stage is printed whole when the stage ends, and kept in target/stages/NAME.log. A line with the word
# SKIPPED in it tells what a stage left out. The summary repeats these lines; where CI is set they are failures.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 2
[ $# -gt 0 ] || { sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}" >&2; exit 2; }
logs=target/stages
rm -rf "$logs"
mkdir -p "$logs"
cores=$(nproc)
limit=${LIMIT:-40}
# Nobody writes to it.
exec {never}<> <(:)
began=$SECONDS

names=()
declare -A kind needs command state stage_of
while read -r name its_kind its_needs its_command; do
    case $name in '' | '#'*) continue ;; esac
    names+=("$name")
    kind[$name]=$its_kind needs[$name]=${its_needs//,/ } command[$name]=$its_command state[$name]=left
done < <(cat "$@")

choose() { # a stage and what it needs
    [ -n "${state[$1]:-}" ] || { echo "stages: there is no stage $1; there are: ${names[*]}" >&2; exit 2; }
    state[$1]=due
    local need
    for need in ${needs[$1]#-}; do choose "$need"; done
}
for name in ${ONLY:-${names[@]}}; do choose "$name"; done

# Each stage is a process group of its own, so that an interrupted run leaves nothing behind.
set -m
stop() {
    trap '' INT TERM
    local pid
    for pid in "${!stage_of[@]}"; do kill -TERM -- "-$pid" 2>/dev/null; done
    echo "stages: interrupted" >&2
    exit 130
}
trap stop INT TERM

ready() { # whether a stage may start now
    local need other running=0
    for need in ${needs[$1]#-}; do
        case ${state[$need]} in
        passed) ;;
        due | running) return 1 ;;
        *) state[$1]='not run' && return 1 ;;
        esac
    done
    [ "${kind[$1]}" = cpu ] || return 0
    for other in "${stage_of[@]}"; do [ "${kind[$other]}" = wait ] || running=$((running + 1)); done
    [ "$running" -lt "$cores" ]
}

start() {
    echo "$(clock) $1 begins"
    (
        TIMEFORMAT='%R %U %S'
        if [ "${kind[$1]}" = cpu ]; then renice -n 10 "$BASHPID" >/dev/null; fi
        # A stage that hangs fails by itself, with what it said until then. `read` waits without a process of its own.
        stage=$BASHPID
        {
            read -rt $((limit * 60)) _ <&"$never"
            echo "stopped after $limit minutes" >>"$logs/$1.log"
            kill -TERM -- "-$stage"
        } &
        { time bash -c "${command[$1]}" >"$logs/$1.log" 2>&1 </dev/null; } 2>"$logs/$1.time"
        code=$?
        kill $!
        exit $code
    ) &
    stage_of[$!]=$1
    state[$1]=running
}

clock() { printf '[%2d:%02d]' $(((SECONDS - began) / 60)) $(((SECONDS - began) % 60)); }

finish() { # pid, exit code
    local name=${stage_of[$1]}
    unset "stage_of[$1]"
    state[$name]=passed
    [ "$2" = 0 ] || state[$name]=failed
    if [ -n "${CI:-}" ] && grep -q SKIPPED "$logs/$name.log"; then state[$name]=failed; fi
    echo
    echo "$(clock) $name ${state[$name]}: ${command[$name]}"
    cat "$logs/$name.log"
}

while :; do
    for name in "${names[@]}"; do
        if [ "${state[$name]}" = due ] && ready "$name"; then start "$name"; fi
    done
    [ ${#stage_of[@]} -gt 0 ] || break
    wait -n -p pid "${!stage_of[@]}"
    finish "$pid" $?
done

echo
printf '%-14s %8s %8s\n' stage seconds 'CPU s'
failed=0 cpu=0
for name in "${names[@]}"; do
    [ "${state[$name]}" != left ] || continue
    read -r real user system < <(tail -n 1 "$logs/$name.time" 2>/dev/null || echo 0 0 0)
    awk -v n="$name" -v r="$real" -v u="$user" -v s="$system" -v state="${state[$name]}" \
        'BEGIN { printf "%-14s %8.0f %8.0f  %s\n", n, r, u + s, state == "passed" ? "" : toupper(state) }'
    cpu=$(awk -v a="$cpu" -v u="$user" -v s="$system" 'BEGIN { print a + u + s }')
    [ "${state[$name]}" = passed ] || failed=$((failed + 1))
done
printf '%-14s %8d %8.0f\n' total $((SECONDS - began)) "$cpu"
grep -hoE 'SKIPPED.*' "$logs"/*.log | sort -u
if [ "$failed" != 0 ]; then
    echo "$failed of these stages failed or did not run; their output is in $logs"
    exit 1
fi
