"""The site of a small tree: its references, its refusals, and its search in a browser."""

import functools
import shutil
import tempfile
import threading
import unittest
from pathlib import Path

from tools.manual import check, manual, pages, reference, write_reference
from tools.manual.pages import ManualError

try:
    from selenium import webdriver
    from selenium.webdriver.common.by import By
    from selenium.webdriver.support.ui import WebDriverWait
except ImportError:
    webdriver = None

PROTO = 'syntax = "proto3"; package starling; import "core/config/options.proto";\n'
TREE = {
    "README.md": "# Tiny\n",
    "docs/README.md": "# Pages\n\n| part of the manual | pages |\n|---|---|\n"
    "| Start | [Guide](guide.md), [Flags](cli.md), "
    "[Fields](fields.md), [Python](python_reference.md) |\n",
    "docs/cli.md": "# Flags\n\n" + reference.MARK,
    "docs/fields.md": "# Fields\n\n" + reference.MARK,
    "docs/python_reference.md": "# Python\n\n" + reference.MARK,
    "python/starling/__init__.pyi": "",
    "docs/guide.md": "# Guide\n\n[A recipe](../optim/a.textproto) and `f[i](x)`.\n\n    g[i](x)\n\n"
    "## Recovery\n\nIt needs a quorum.\n\n| name | MB |\n|---|---|\n"
    "| a | 10 ± 1 |\n| b | – |\n| c | 9 |\n| d | 1,100 |\n",
    "optim/a.textproto": "workers: 8\n",
    "optim/sgd/README.md": "# Plain SGD\n",
    "optim/sgd/sgd.cc": "STARLING_REGISTER_PLUGIN(\n    MetricSink, Sgd, SgdConfig, "
    'Wrapped({"sgd", "what"}));',
    "optim/sgd/sgd.proto": PROTO.replace("starling;", "starling.inner;")
    + """
        message SgdConfig {
          optional double lr = 1 [(rules) = {default: "1e-3" min: 0 exclusive_min: true
                                             help: "a |step| of <size>"}];
        }""",
    "experiments/all.proto": PROTO
    + """
        message Experiment { Mixing mixing = 1; }
        message Mixing {
          optional int32 every_steps = 1 [(rules) = {default: "1" help: "interval"}];
          repeated Pause pause = 2;
        }
        message Pause {
          optional double seconds = 1 [(rules) = {unit: "s" max: 5}];  // from a comment
        }
        message Sweep { Experiment base = 1; }
        message ClusterSpec {}""",
    "starling": """#!/bin/sh
case "$1" in
  --help) printf 'usage: starling COMMAND\\n\\n  train      train it\\n' ;;
  list) printf 'metric_sink\\n  sgd    plain\\n         descent\\nrecipe\\n  a    one\\n' ;;
  train) printf 'usage: starling train [flags]\\n\\ntrain it.\\n\\n  --set PATH=VALUE   one\\n'
         printf '                     field\\n  --workers_per_node=NUMBER so many\\n' ;;
esac
""",
}


class TreeTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = "core/config/options.proto"
        for path, text in {**TREE, options: (manual.ROOT / options).read_text()}.items():
            self.write(path, text)
        (self.root / "starling").chmod(0o755)

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text, encoding="utf-8")


class PagesTest(TreeTest):
    def test_source_files_become_pages_and_code_stays(self):
        files = pages.collect(self.root)
        self.assertIn(
            b"(../optim/a.textproto.md) and `f[i](x)`.\n\n    g[i](x)", files["docs/guide.md"]
        )
        self.assertIn(b"workers: 8", files["optim/a.textproto.md"])

    def test_lists_are_indented_by_four_columns(self):
        self.assertEqual(
            pages.widen_lists("* a, ICML\n  2019. b\n  * c\n\n  d\n* e\n```\n* f\n  g\n```"),
            "* a, ICML\n    2019\\. b\n    * c\n\n    d\n\n* e\n```\n* f\n  g\n```",
        )

    def test_a_broken_link_is_refused(self):
        self.write("docs/guide.md", "[gone](gone.md)")
        with self.assertRaisesRegex(ManualError, "^docs/guide.md links to gone.md, which is not"):
            pages.collect(self.root)

    def test_a_page_outside_the_navigation_is_refused(self):
        self.write("docs/new.md", "# New\n")
        with self.assertRaisesRegex(ManualError, "^docs/new.md is missing from the table"):
            pages.navigation(pages.collect(self.root))

    def test_missing_headings_and_foreign_assets_are_found(self):
        self.write("out/a.html", '<h2 id="x"></h2><a href="https://example.org">fine</a>')
        self.write(
            "out/b.html",
            '<a href="a.html#x"></a><a href="a.html#y"></a><a href="c.html">'
            '</a><script src="//example.org/a.js"></script>',
        )
        self.assertEqual(
            check.problems(self.root / "out"),
            [
                "b.html loads //example.org/a.js from another host",
                "b.html links to a.html#y, but there is no such heading",
                "b.html links to c.html, which is not in the site",
            ],
        )

    def test_a_folder_of_the_user_is_not_emptied(self):
        with self.assertRaisesRegex(ManualError, "is not a site of this command"):
            manual.build(self.root, self.root / "optim")
        self.assertTrue((self.root / "optim/a.textproto").exists())


@unittest.skipUnless(manual.has_packages(), "needs third_party/debian-packages-docs.txt")
class SiteTest(TreeTest):
    def rewrite(self):
        """Returns the pages that have changed and are still there, with their text."""
        program = functools.partial(write_reference.output, self.root / "starling")
        return {
            page: (self.root / page).read_text(encoding="utf-8")
            for page in reference.rewrite(self.root, program)
            if (self.root / page).exists()
        }

    def test_references_have_what_the_program_and_the_protos_say(self):
        generated = self.rewrite()
        self.assertIn(
            "| `--set PATH=VALUE` | one field |\n| `--workers_per_node=NUMBER` | so many |",
            generated["docs/cli.md"],
        )
        for row in (
            "| `mixing.every_steps` | integer | `1` | interval |",
            "| `mixing.pause[i].seconds` | number (s), ≤\u00a05 |  | from a comment |",
        ):
            self.assertIn(row, generated["docs/fields.md"])
        for text in (
            "plain descent",
            "| `lr` | number, >\u00a00 | `1e-3` | a \\|step\\| of &lt;size> |",
        ):
            self.assertIn(text, generated["docs/fields/metric_sink.md"])

    def test_only_what_is_generated_and_out_of_date_is_rewritten(self):
        self.assertTrue(self.rewrite()["docs/cli.md"].startswith(TREE["docs/cli.md"]))
        self.assertEqual(self.rewrite(), {})
        self.write("optim/sgd/sgd.proto", TREE["optim/sgd/sgd.proto"].replace("1e-3", "1e-2"))
        self.write("docs/fields/gone.md", reference.MARK)
        self.write("docs/fields/mine.md", "# Mine\n")
        self.assertEqual(list(self.rewrite()), ["docs/fields/metric_sink.md"])
        self.assertEqual(
            sorted(path.name for path in self.root.glob("docs/fields/*")),
            ["metric_sink.md", "mine.md"],
        )
        self.write("docs/cli.md", "# By hand\n")
        with self.assertRaisesRegex(ManualError, "^docs/cli.md lacks the line <!--"):
            self.rewrite()

    def test_a_build_with_cuda_gives_the_same_pages(self):
        self.write(
            "comm/nccl/nccl.cc",
            'STARLING_REGISTER_PLUGIN(Backend, Nccl, SgdConfig, Facts{"nccl", "on GPUs"});',
        )
        self.write(
            "comm/tcp/tcp.cc",
            'STARLING_REGISTER_PLUGIN(Backend, Tcp, SgdConfig, Facts{"tcp", "sockets"});',
        )
        script = TREE["starling"].replace("recipe", "backend\\n  tcp  sockets\\nrecipe")
        self.write("starling", script)
        self.assertIn("## nccl\n\non GPUs", self.rewrite()["docs/fields/backend.md"])
        self.write("starling", script.replace("  tcp", "  nccl  on GPUs\\n  tcp"))
        self.assertEqual(self.rewrite(), {})

    def test_a_missing_heading_fails_the_build(self):
        self.write("docs/cli.md", "# Flags\n\n[there](guide.md#gone)\n")
        with self.assertRaisesRegex(ManualError, "guide.html#gone, but there is no such heading"):
            manual.build(self.root, self.root / "site")

    @unittest.skipUnless(
        webdriver and shutil.which("chromedriver"), "needs chromium-driver and python3-selenium"
    )
    def test_search_and_sorting_work_in_a_browser(self):
        self.rewrite()
        manual.build(self.root, self.root / "site")
        server = self.enterContext(manual.server(self.root / "site", 0))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        options = webdriver.ChromeOptions()
        for flag in (
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--no-proxy-server",
            "--disable-dev-shm-usage",
            f"--user-data-dir={self.root}/profile",
            "--window-size=1400,900",
        ):
            options.add_argument(flag)
        service = webdriver.chrome.service.Service(shutil.which("chromedriver"))
        browser = self.enterContext(webdriver.Chrome(service=service, options=options))
        docs = f"http://127.0.0.1:{server.server_port}/docs/"
        browser.get(docs + "guide.html")

        for order in ("cadb", "dacb"):
            browser.find_elements(By.CSS_SELECTOR, "th button")[1].click()
            cells = browser.find_elements(By.CSS_SELECTOR, "td:first-child")
            self.assertEqual("".join(cell.text for cell in cells), order)

        for query, page in (
            ("quorum", "guide.html"),
            ("mixing.every_steps", "fields.html"),
            ("--set", "cli.html"),
            ("tiny", "index.html"),
        ):
            box = browser.find_element(By.NAME, "query")
            box.clear()
            box.send_keys(query)
            WebDriverWait(browser, 60).until(
                lambda _, page=page: browser.find_elements(
                    By.CSS_SELECTOR, f".md-search-result__link[href*='{page}']"
                )
            )


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
