#!/usr/bin/env bash
# Runs the linters that need no build of the workspace, on all files but those in unchecked.list.
#
#   tests/linters.sh              those that take seconds
#   tests/linters.sh outside      those that compile others' code first: for the benchmarks and fuzz targets outside the workspace
#   tests/linters.sh NAME…        these: see `quick` and `outside` below
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 2
[ -e .git ] || { echo 'SKIPPED the linters: this is no clone, so git cannot list the files' >&2; exit 0; }
export PYTHONDONTWRITEBYTECODE=1

quick=(workflows shell python go-format go java rust-format links alerts)
outside=(go-outside rust-outside)
# Workspaces of their own, which `cargo fmt --all` and clippy do not see from the root.
other_workspaces=(benches/compare benches/hot fuzz)

has() { # program, how to get it
    command -v "$1" >/dev/null || { echo "SKIPPED the lints of $1: it is missing ($2)" >&2; return 1; }
}

# Sets `files` to those that match a pattern and are checked.
list() {
    local file
    files=()
    while IFS= read -r file; do
        [ ! -f "$file" ] || files+=("$file")
    done < <(git ls-files --cached --others --exclude-standard "$@" | grep -vxFf tests/unchecked.list)
}

# Runs go vet and staticcheck in a folder. staticcheck reads whole packages, so its lines about unchecked files are dropped afterwards.
check_go() { # folder, packages
    local said
    # The binding compiles only if it finds the header and a file in the library's place. Nothing is linked here, so that file is empty.
    install -D /dev/null "target/linters/lib/linux_$(go env GOARCH)/libloglane.a"
    local -x CGO_CFLAGS="-I$PWD/include -I$PWD/target/linters"
    (cd "$1" && go vet "$2") || return 1
    has staticcheck 'go install honnef.co/go/tools/cmd/staticcheck@latest' || return 0
    said=$(cd "$1" && staticcheck "$2" 2>&1) && return 0
    [ -n "$said" ] || return 1
    ! awk -F : -v folder="$1/" 'NR == FNR { unchecked[$0]; next } !((folder $1) in unchecked) { print folder $0 }' \
        tests/unchecked.list - <<<"$said" | grep .
}

lint() {
    local folder failed=0
    case $1 in
    workflows)
        has actionlint 'go install github.com/rhysd/actionlint/cmd/actionlint@latest' || return 0
        actionlint .github/workflows/*.yml
        ;;
    shell)
        has shellcheck 'Debian: shellcheck' || return 0
        list '*.sh' .ci/run
        shellcheck --external-sources --source-path=SCRIPTDIR "${files[@]}"
        ;;
    python)
        list '*.py'
        if has ruff 'pip install ruff'; then ruff check --quiet --no-cache --config tests/ruff.toml "${files[@]}" || failed=1; fi
        list '*.py' ':!*/test_*.py'
        if has mypy 'pip install mypy'; then mypy --strict --no-error-summary --cache-dir target/linters/mypy "${files[@]}" || failed=1; fi
        return $failed
        ;;
    go-format)
        has gofmt 'https://go.dev/dl' || return 0
        list '*.go'
        gofmt -d "${files[@]}" | awk '{ print } END { exit NR > 0 }'
        ;;
    go)
        has go 'https://go.dev/dl' || return 0
        for folder in bindings/go bindings/go/raftstore tests/clients/go; do check_go "$folder" ./... || failed=1; done
        check_go docs/site godoc.go || failed=1
        return $failed
        ;;
    go-outside)
        has go 'https://go.dev/dl' || return 0
        for folder in bindings/go/raftstore/compare benches/compare/go; do check_go "$folder" ./... || failed=1; done
        return $failed
        ;;
    java)
        # The scripts of the other Java folders compile them with -Xlint in their own stages.
        tests/cluster/suites/run.sh --compile
        case $? in 0) ;; 3) echo 'SKIPPED the lints of javac: a JDK 22 or later, or Maven, is missing' >&2 ;; *) return 1 ;; esac
        ;;
    rust-format)
        for folder in "${other_workspaces[@]}"; do
            list "$folder/*.rs"
            rustfmt --check --edition 2024 "${files[@]}" || failed=1
        done
        return $failed
        ;;
    rust-outside)
        for folder in "${other_workspaces[@]}"; do
            cargo clippy --quiet --manifest-path "$folder/Cargo.toml" --target-dir target/outside --workspace --all-targets -- -D warnings ||
                failed=1
        done
        return $failed
        ;;
    alerts)
        has promtool 'Debian: prometheus' || return 0
        promtool test rules tests/monitoring/alerts.yml
        ;;
    links) has python3 'Debian: python3' || return 0; tests/tools/links.py ;;
    *) echo "linters: there is no $1; there are: ${quick[*]} ${outside[*]}" >&2; return 1 ;;
    esac
}

case ${1:-} in '') set -- "${quick[@]}" ;; outside) set -- "${outside[@]}" ;; esac
code=0
for name in "$@"; do
    began=$SECONDS result=passed
    lint "$name" || result=FAILED code=1
    echo "$name $result in $((SECONDS - began)) s"
done
exit $code
