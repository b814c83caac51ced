"""links.py finds each kind of broken link, and takes nothing else for one."""

import unittest

import links

OTHER = "# A `call()`, and more\n\n```sh\n# no heading\n```\n\n## Twice\n\n## Twice\n"


def broken(text):
    pages = {"docs/page.md": f"# Here\n{text}", "docs/other.md": OTHER, "README.md": "# Top\n"}
    return list(links.broken(pages, {*pages, "docs/img/a.svg"}))


class Links(unittest.TestCase):
    def test_links_that_lead_somewhere(self):
        for text in [
            "[a](other.md) [b](other.md#a-call-and-more) [c](other.md#twice-1) [d](#here)",
            '![a](img/a.svg "title") [b](img) [c](../README.md#top) [d](..#top)',
            "[a](https://example.org/missing.md#none)",
            "`[a](missing.md)`\n````\n```\n[b](missing.md)\n````",
        ]:
            self.assertEqual(broken(text), [], text)

    def test_links_that_lead_nowhere(self):
        for text, cause in [
            ("[a](other.md) [`b`](missing.md)", "there is no docs/missing.md"),
            ("[a text of\ntwo lines](README.md)", "there is no docs/README.md"),
            ("[a]: missing.md", "there is no"),
            ('<img src="img/b.svg">', "there is no"),
            ("```\n```\n[a](../../README.md)", "there is no"),
            ("[a](#twice)", "docs/page.md has no such heading"),
            ("[a](other.md#no-heading)", "no such heading"),
            ("[a](other.md#twice-2)", "no such heading"),
        ]:
            (fault,) = broken(text)
            self.assertIn(cause, fault)
