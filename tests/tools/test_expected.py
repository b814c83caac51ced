"""expected.py fails on each kind of difference, and refuses a list that it does not understand."""

import unittest
from pathlib import Path

import expected

LIST = """# A comment.
total 4

FAILED single,member A.words it compares words
FAILED single A.topic a single broker makes the topic
skipped single,member A.feature it switches a feature off
"""
RUN = [
    "the logs are in /somewhere",
    "12:00:01 passed A.good",
    "FAILED A.words at lines [3]: expected that it passed A.other",
    "FAILED A.topic at lines [4]: no error",
    "skipped A.feature: it switches a feature off",
]


def differences(lines, kind="single", listed=LIST):
    return list(expected.differences(listed, kind, "\n".join(lines)))


class Expected(unittest.TestCase):
    def test_the_expected_results(self):
        self.assertEqual(differences(RUN), [])
        self.assertEqual(differences([*RUN[:3], "passed A.topic", RUN[4]], "member"), [])

    def test_an_unexpected_result(self):
        self.assertEqual(differences(RUN, "member"), ["A.topic: FAILED, but expected: passed"])
        self.assertEqual(differences([*RUN[:3], "passed A.topic", RUN[4]]), ["A.topic: passed, but expected: FAILED"])
        self.assertEqual(differences(["skipped A.good", *RUN[2:]]), ["A.good: skipped, but expected: passed"])

    def test_a_run_that_has_other_tests(self):
        self.assertEqual(differences(RUN[2:]), ["3 tests have a result, but expected: 4"])
        self.assertEqual(differences([*RUN[:4], "passed A.new"]), ["A.feature has no result"])
        self.assertEqual(differences([*RUN, RUN[1]]), ["A.good has two results"])
        self.assertEqual(len(differences([])), 4)

    def test_a_list_that_is_not_understood(self):
        for listed in ["", LIST + "FAILED single A.unexplained", LIST + "FAILED singel A.x why", LIST + "passed single A.x why"]:
            with self.assertRaises(ValueError):
                differences(RUN, listed=listed)
        with self.assertRaises(ValueError):
            differences(RUN, "cluster")

    def test_the_lists_of_the_repository_are_understood(self):
        for suite in ["suites", "system"]:
            listed = (Path(__file__).parents[1] / "cluster" / suite / "expected.list").read_text(encoding="utf-8")
            for kind in expected.KINDS:
                total, exceptions = expected.read_expected(listed, kind)
                self.assertLess(len(exceptions), total)
