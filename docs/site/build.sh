#!/usr/bin/env bash
# Makes the documentation of all languages in target/site: static pages that need no network and no server.
# Needs pandoc (Debian: pandoc). Go's and Java's parts need Go and a JDK, and are left out, with a message, without them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
site=target/site
command -v pandoc >/dev/null || { echo "pandoc is missing (Debian: pandoc)" >&2; exit 1; }
version=$(sed -nE 's/^version = "(.*)"/\1/p' Cargo.toml)
rm -rf "$site"
mkdir -p "$site"
cp -r docs/img docs/site/site.css "$site/"
for plot in benches/results/*.svg; do install -D -m 644 "$plot" "$site/${plot#benches/}"; done

missing=''
if ! command -v go >/dev/null; then missing+=' Go'; fi
skip() { missing+=' Java'; }
source bindings/java/jdk.sh
if [ -n "$missing" ]; then echo "without the reference of$missing: not installed, or a JDK below 22" >&2; fi

page() { # TARGET ARGUMENTS...: one page
    local to=$1
    shift
    pandoc --standalone --template docs/site/page.html --lua-filter docs/site/pages.lua --toc-depth=3 \
        -V version="$version" $([[ $missing = *Go* ]] || echo -V go=1) $([[ $missing = *Java* ]] || echo -V java=1) \
        --output "$site/$to" "$@"
}

RUSTDOCFLAGS="-D warnings" ${CARGO:-cargo} doc --quiet --no-deps -p loglane
cp -r target/doc "$site/rust"

for guide in docs/*.md; do
    name=$(basename "$guide" .md)
    page "$name.html" --toc -f gfm "$guide" -M title="$(sed -n '1s/^# //p' "$guide")"
done
page c.html --toc -V class=reference -f docs/site/c-header.lua include/loglane.h
# The front page ends with the guide that people look for first, its headings one lower.
{ cat docs/site/index.md; echo; sed 's/^#/##/' docs/HOSTS.md; } |
    page index.html -f markdown-implicit_figures-auto_identifiers+gfm_auto_identifiers -M title='Embeddable logs'

example() { # PAGE LANGUAGE SOURCE TITLE
    printf '# %s\n\n`%s`; the tests run it.\n\n```{.%s include="%s"}\n```\n' "$4" "$3" "$2" "$3" |
        page "$1.html" -f markdown -M title="$4"
}
example log_server c examples/c/log_server.c 'A log server in C'
example tail go bindings/go/examples/tail/main.go 'A tail in Go'
example event_store java bindings/java/examples/src/main/java/loglane/examples/EventStore.java 'An event store in Java'

if [[ $missing != *Go* ]]; then
    go run docs/site/godoc.go bindings/go "$(sed -n 's/^module //p' bindings/go/go.mod)" | page go.html --toc -f markdown -V class=reference
fi
if [[ $missing != *Java* ]]; then
    # shellcheck disable=SC2046
    "$JAVA_HOME/bin/javadoc" -quiet -Xdoclint:all,-missing -Werror -d "$site/java" -windowtitle "Loglane $version" \
        $(find bindings/java/loglane/src/main/java -name '*.java')
fi

# Every link from one page of ours to another leads somewhere.
cd "$site"
for page in *.html; do
    grep -oE '(href|src)="[^"]+"' "$page" | sed -E 's/^[a-z]+="//; s/"$//' | grep -vE '^[a-z]+:' | sort -u | while IFS= read -r link; do
        file=${link%%#*} place=''
        [[ $link = *'#'* ]] && place=${link#*#}
        file=${file:-$page}
        [ -e "$file" ] || { echo "$page: $link leads nowhere" >&2; exit 1; }
        [[ -z $place || $file = */* ]] || grep -qF "id=\"$place\"" "$file" || { echo "$page: $link has no such place" >&2; exit 1; }
    done
done
echo "$PWD/index.html"
