#!/usr/bin/env python3
"""expected.py EXPECTED KIND RESULTS: compares the results of Kafka's tests with what is expected, and fails on any difference.

RESULTS has a line "passed NAME", "FAILED NAME" or "skipped NAME" for each test. Other lines, and what follows a name, do not count.
EXPECTED has these lines, and comments:

    total NUMBER                    so many tests have a result
    FAILED KINDS NAME REASON        this test fails with these kinds of broker, which have commas between them
    skipped KINDS NAME REASON       it does not run

Every other test has to pass. A test that passes unexpectedly is a difference too: its line would hide the next failure.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

KINDS = ("single", "member")
RESULT = re.compile(r"(?:\S+ +)?(passed|FAILED|skipped) ([^\s]+?):?(?: |$)")


def read_expected(text: str, kind: str) -> tuple[int, dict[str, str]]:
    """The number of tests, and the result of each test that does not pass with this kind of broker."""
    if kind not in KINDS:
        raise ValueError(f"the kind of broker is {kind}, and not one of {', '.join(KINDS)}")
    total = 0
    results: dict[str, str] = {}
    for line in text.splitlines():
        match line.split(maxsplit=3):
            case []:
                pass
            case [comment, *_] if comment.startswith("#"):
                pass
            case ["total", number]:
                total = int(number)
            case ["FAILED" | "skipped" as result, kinds, name, _] if set(kinds.split(",")) <= set(KINDS):
                if kind in kinds.split(","):
                    results[name] = result
            case _:
                raise ValueError(f"this line is not RESULT KINDS NAME REASON: {line}")
    if total <= 0:
        raise ValueError("no line gives the total of the tests")
    return total, results


def differences(expected: str, kind: str, output: str) -> Iterator[str]:
    """A line for each difference between the expected results and those in the output of a run."""
    total, exceptions = read_expected(expected, kind)
    seen = set()
    for found in filter(None, map(RESULT.match, output.splitlines())):
        result, name = found[1], found[2]
        if name in seen:
            yield f"{name} has two results"
        seen.add(name)
        if result != (wanted := exceptions.get(name, "passed")):
            yield f"{name}: {result}, but expected: {wanted}"
    for name in sorted(exceptions.keys() - seen):
        yield f"{name} has no result"
    if len(seen) != total:
        yield f"{len(seen)} tests have a result, but expected: {total}"


def main(arguments: list[str]) -> int:
    if len(arguments) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    expected, kind, results = arguments
    found = list(differences(Path(expected).read_text(encoding="utf-8"), kind, Path(results).read_text(encoding="utf-8")))
    for difference in found:
        print(difference, file=sys.stderr)
    print(f"{kind}: {len(found)} differences from {expected}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
