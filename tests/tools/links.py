#!/usr/bin/env python3
"""links.py: checks that each link of each Markdown page leads to a file of the repository, and to a heading if it names one.

Addresses of other hosts are not checked. Headings get their anchors as GitHub's "Basic writing and formatting syntax" describes it.
"""

import posixpath
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Set
from pathlib import Path
from urllib.parse import unquote

REPOSITORY = Path(__file__).resolve().parents[2]
# Its links are those of the built site, where docs/site/build.sh checks them.
FRONT_PAGE = "docs/site/index.md"
FENCE = re.compile(r"\s*(```+|~~~+)")
CODE = re.compile(r"(`+).+?\1")
HEADING = re.compile(r"#{1,6} +(.*?)[ #]*$")
# An inline link or image, the definition of a reference, and an attribute of HTML.
TARGET = re.compile(r"\]\(<?([^)\s>]+)[^)]*\)|^ {0,3}\[[^\]^]+\]: +(\S+)|\b(?:href|src)=\"([^\"]+)\"")
SCHEME = re.compile(r"[a-z][a-z0-9+.-]*:")


def prose(page: str) -> Iterator[tuple[int, str]]:
    """The lines outside of fenced code, with their numbers."""
    fence = ""
    for number, line in enumerate(page.splitlines(), 1):
        mark = FENCE.match(line)
        if fence:
            if mark and mark[1].startswith(fence):
                fence = ""
        elif mark:
            fence = mark[1]
        else:
            yield number, line


def anchors(page: str) -> set[str]:
    """The anchors of a page's headings. A heading that repeats gets a number."""
    seen: Counter[str] = Counter()
    found = set()
    for _, line in prose(page):
        if heading := HEADING.match(line):
            text = re.sub(r"\]\([^)]*\)", "", heading[1]).lower()
            anchor = re.sub(r"[^\w -]", "", text).replace(" ", "-")
            found.add(f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor)
            seen[anchor] += 1
    return found


def targets(page: str) -> Iterator[tuple[int, str]]:
    """What the page links to within the repository, with the numbers of the lines."""
    for number, line in prose(page):
        for link in TARGET.finditer(CODE.sub("", line)):
            target = link[1] or link[2] or link[3]
            if not SCHEME.match(target):
                yield number, target


def broken(pages: Mapping[str, str], files: Set[str]) -> Iterator[str]:
    """A line for each link that leads nowhere. `pages` has the texts by their paths, and `files` all paths."""
    folders = {parent.as_posix() for file in files for parent in Path(file).parents}
    for name, page in sorted(pages.items()):
        for number, target in targets(page):
            file, _, anchor = unquote(target).partition("#")
            path = posixpath.normpath(posixpath.join(posixpath.dirname(name), file)) if file else name
            if path not in files and path not in folders:
                yield f"{name}:{number}: {target}: there is no {path}"
                continue
            # GitHub shows the README of a folder.
            shown = posixpath.normpath(f"{path}/README.md") if path in folders else path
            if anchor and anchor not in anchors(pages.get(shown, "")):
                yield f"{name}:{number}: {target}: {shown} has no such heading"


def main() -> int:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.run(command, cwd=REPOSITORY, check=True, capture_output=True, text=True).stdout
    files = {name for name in listed.split("\0") if (REPOSITORY / name).is_file()}
    pages = {name: (REPOSITORY / name).read_text(encoding="utf-8") for name in files if name.endswith(".md") and name != FRONT_PAGE}
    faults = list(broken(pages, files))
    for fault in faults:
        print(fault, file=sys.stderr)
    links = sum(1 for page in pages.values() for _ in targets(page))
    print(f"{len(pages)} pages have {links} links, of which {len(faults)} lead nowhere")
    return 1 if faults or not links else 0


if __name__ == "__main__":
    sys.exit(main())
