#!/usr/bin/env bash
# Runs each command that README.md shows, in its order and in an empty folder, with the programs that tests/build.sh has built.
# A command that would build, or that another stage of `make test` runs, is tied to what stands for it there. A command that has no
# rule in `try` fails the test.
# usage: tests/readme.sh [PAGE]
set -euo pipefail
export LOGLANE
LOGLANE=$(cd "$(dirname "$0")/.." && pwd)
page=$(realpath "${1:-$LOGLANE/README.md}")
cd "$LOGLANE"
built=$(realpath "${CARGO_TARGET_DIR:-${CARGO_BUILD_TARGET_DIR:-target}}")/debug
version=$(sed -nE 's/^version = "(.*)"/\1/p' Cargo.toml)
work=$(mktemp -d)
broker='' address='' language=''
trap '[ -z "$broker" ] || { kill "$broker"; wait "$broker"; } || true; rm -rf "$work"' EXIT
unset LOGLANE_DIR MAKEFLAGS DIST
mkdir "$work/bin" "$work/user"
PATH=$work/bin:$PATH

fail() { echo "readme: $*" >&2; exit 1; }

# Runs a command in the user's folder, and fails unless it prints all of these patterns.
prints() { # COMMAND PATTERN...
    local said pattern
    said=$(cd "$work/user" && eval "$1" 2>&1) || fail "$1 has failed: $said"
    for pattern in "${@:2}"; do grep -qE -- "$pattern" <<<"$said" || fail "$1 does not print $pattern: $said"; done
}

# Fails unless a stage of `make test` runs this.
is_staged() { grep -v '^#' tests/stages.list | grep -qF -- "$1" || fail "no stage runs $1"; }

# Stage `packages` makes the package of each language, and runs the lines that packages/usage.sh prints for it.
is_tried_with_package() { # COMMAND
    local package=$LOGLANE/target/dist/ line=${1//\$LOGLANE/$(printf %q "$LOGLANE")}
    case $language in
    go) package+=go ;;
    java) package+=loglane-$version.jar ;;
    c) package+=loglane-c-$version-linux-$(uname -m).tar.gz ;;
    *) fail "no package is made before $1" ;;
    esac
    packages/usage.sh "$language" "$package" >"$work/usage"
    grep -qFx -- "    ${line//\$(uname -m)/$(uname -m)}" "$work/usage" || fail "packages/usage.sh does not print $1"
}

try() { # COMMAND
    # shellcheck disable=SC2016 # the patterns are the text of the page
    case $1 in
    'make demo')
        prints 'make -C "$LOGLANE" -n demo' 'tests/demo.sh$'
        prints '"$LOGLANE/tests/demo.sh" --quick' 'Loglane +[0-9.]+ ms' 'came back the same'
        ;;
    'make test')
        prints 'make -C "$LOGLANE" -n test' 'tests/stages.sh tests/stages.list'
        is_staged tests/readme.sh
        ;;
    'cargo add '*)
        mkdir "$work/user/src"
        printf '[package]\nname = "hello"\nedition = "2024"\n' >"$work/user/Cargo.toml"
        sed -n '/^```rust$/,/^```$/{/^```/!p}' "$page" >"$work/user/src/main.rs"
        # It runs in the clone, where rustup knows the toolchain.
        eval "$1 --quiet --offline --manifest-path \"\$work/user/Cargo.toml\""
        prints 'cat Cargo.toml' '^loglane = '
        ;;
    'cargo run')
        # The program of the page is this example, which is built anyway.
        diff <(grep -v -e '^//!' -e '^$' engine/examples/hello.rs) <(grep -v '^$' "$work/user/src/main.rs")
        prints 'cd src && "$built/examples/hello"' '^one$' '^two$' '^three$'
        ;;
    'make -C $LOGLANE dist-'*)
        language=${1##*dist-}
        prints "$1 -n" 'packages/build.sh --host'
        is_staged 'packages/build.sh --host'
        ;;
    'GOPROXY='* | 'java '* | 'tar '* | 'cc '* | './hello '*) is_tried_with_package "$1" ;;
    'go run .') grep -q 'examples/hello/main.go' packages/try-go.sh || fail "packages/try-go.sh does not run the program of the page" ;;
    'cargo install --path $LOGLANE/cli --locked')
        cargo tree --locked --offline --depth 0 --manifest-path cli/Cargo.toml | grep -q '^loglane-cli ' || fail "$1 finds no program"
        ln -s "$built/loglane" "$work/bin/"
        ;;
    'echo hello | loglane produce '*) prints "$1" ;;
    'loglane consume '*) prints "$1" '^hello$' ;;
    'loglane bench') prints "$1 --seconds 0" '^measuring in ' '^append .* MB/s' '^durable append.* MB/s' '^fetch .* MB/s' ' reached ' ;;
    'loglane bench durable-fanout '*) prints "$1 --partitions 10 --seconds 0" 'fdatasync each' ;;
    'loglane serve '*)
        # It gets a free port.
        exec {said}< <(cd "$work/user" && eval "exec $1 --listen 127.0.0.1:0")
        broker=$!
        read -r -u "$said" line || fail "$1 has ended"
        address=$(grep -oE '127\.0\.0\.1:[0-9]+' <<<"$line") || fail "$1 names no address: $line"
        ;;
    'kafka-console-consumer.sh --bootstrap-server localhost:9092 '*)
        [ -n "$address" ] || fail "no broker runs before $1"
        local code=0
        tests/kafka/setup.sh || code=$?
        [ $code != 3 ] || { echo "SKIPPED: the README's console consumer needs Java and Maven"; return; }
        prints "\"\$LOGLANE/tests/kafka/tool.sh\" ${1/localhost:9092/$address} --max-messages 1 --timeout-ms 120000" '^hello$'
        ;;
    *) fail "there is no rule for the command: $1" ;;
    esac
}

# A block of another kind could hide commands.
awk '/^ *(```|~~~)/ && (inside = !inside) && !/^```(sh|rust)$/ { print; found = 1 } END { exit found }' "$page" || fail 'a block is neither sh nor rust'
# shellcheck disable=SC2016 # these are the backticks of Markdown
mapfile -t commands < <(sed -n '/^```sh$/,/^```$/{/^```/!p}' "$page" | sed -E 's/(^| +)#.*//; /^$/d')
[ ${#commands[@]} -gt 0 ] || fail 'the page shows no command'

# The text between the blocks may only name commands that the blocks have.
# shellcheck disable=SC2016
while read -r named; do
    [[ $(printf '\n%s ' "${commands[@]}") == *$'\n'"$named "* ]] || fail "no block has the command: $named"
done < <(grep -oE '`(make|cargo|loglane|go|java|mvn|cc|git|docker) [^`]+`' "$page" | tr -d '`')

for command in "${commands[@]}"; do
    echo "readme: $command"
    try "$command"
done
