"""What the README and the pages of docs/ show is what the tree and the program hold."""

import difflib
import functools
import glob
import os
import pathlib
import re
import shlex
import textwrap
import unittest

from tests import starling
from tools.manual import reference
from tools.packages import needs

# The real folder of the tree: this file in the runfiles is a link to it.
ROOT = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
TRAINING = ("train", "verify", "sweep")  # verbs that need the model of mine.textproto
ROOMS = "cluster|comm|core|data|docs|experiments|models|optim|python|tests|third_party|tools|topology"
TARGET = r"(?<![\w:/])//([\w/]*)(?:/\.\.\.|:([\w.]+))?"
SENT = "bytes_sent_per_worker"  # in a summary
# The plug-in that docs/plugins.md has its readers write: only the finished example is there.
UNWRITTEN = re.compile(r"(?<!docs/example/)late_gossip\b")
# To stay below it, cut what is repeated or no longer true. Do not squeeze sentences.
MOST_WORDS = 45_000
MOST_WORDS_OF_README = 800
# Programs write most of these pages.
GENERATED = ("cli", "compatibility", "fields", "leaderboard", "python_reference", "reproductions")


def find(pattern):
    return sorted(os.path.relpath(path, ROOT)
                  for path in glob.glob(os.path.join(ROOT, pattern), recursive=True))


PAGES = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"] + find("docs/*.md")
READMES = [page for room in ROOMS.split("|") if room != "tools"  # which has templates of pages
           for page in find(room + "/**/README.md")]


@functools.lru_cache(maxsize=None)
def read(path):
    """Returns a file, without the generated part of a page."""
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read().partition(reference.MARK)[0]


def blocks(page):
    """Returns the indented blocks of a page, without their indentation."""
    found = re.findall(r"(?:^    .*\n)+", read(page), re.MULTILINE)
    return [textwrap.dedent(block) for block in found]


def code(page):
    """Returns the lines of a page's blocks, with continued ones joined, and pieces in backticks."""
    lines = "".join(blocks(page)).replace("\\\n", " ").splitlines()
    prose = re.sub(r"^```.*?^```|^    .*?$", "", read(page), flags=re.MULTILINE | re.DOTALL)
    return lines + re.findall(r"`([^`]+)`", prose)


def commands(pages):
    """Returns (page, verb, arguments) of every command of `starling` that the pages show."""
    found = []
    for page in pages:
        for line in code(page):
            command = re.search(r"(?:^|\s)(?:[\w.-]+/)*starling ([a-z]+\b.*)", line, re.DOTALL)
            if command and not UNWRITTEN.search(line):
                verb, *arguments = shlex.split(command.group(1), comments=True)
                found.append((page, verb, arguments))
    return found


def block_starting(page, start):
    return next(block for block in blocks(page) if block.startswith(start))


class DocsTest(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.config = block_starting("docs/quickstart.md", 'name: "mine"')
        cls.folder = starling.scratch()
        sweep = block_starting("docs/sweeps.md", 'name: "mine"')
        topologies = block_starting("docs/quickstart.md", 'name: "topologies"')
        for name, text in (("mine.textproto", cls.config), ("mine.sweep.textproto", sweep),
                           ("topologies.sweep.textproto", topologies)):
            with open(os.path.join(cls.folder, name), "w", encoding="utf-8") as file:
                file.write(text)

    def run_here(self, verb, *args):
        """Runs `starling VERB ARGS` where mine.textproto lies. Without its data the test skips."""
        binary = starling.BINARY if verb in TRAINING else starling.LIGHT_BINARY
        result = starling.run(verb, *args, binary=binary,
                              env={"BUILD_WORKING_DIRECTORY": self.folder, "STARLING_DATA": ""})
        if "dataset-fashion-mnist" in result.err:
            self.skipTest("Fashion-MNIST is not installed")
        return result

    @needs.packages("python3-protobuf")
    def test_generated_pages_are_current(self):
        def output(*arguments):
            result = starling.run(*arguments)
            self.assertEqual(result.code, 0, result.err)
            return result.out

        differences = []
        for page, text in reference.changes(pathlib.Path(ROOT), output).items():
            path = pathlib.Path(ROOT, page)
            old = path.read_text(encoding="utf-8") if path.exists() else ""
            differences += difflib.unified_diff(old.splitlines(True), (text or "").splitlines(True),
                                                page, "generated", n=0)
        if differences:
            self.fail("run %s\n%s" % (reference.COMMAND, "".join(differences[:40])))

    def trained_arms(self, page, name):
        """Trains the config `name` of a page. Returns the summary of each arm."""
        config = block_starting(page, 'name: "%s"' % name)
        result, directory = starling.train(config)
        self.assertEqual(result.code, 0, result.err)
        return {arm: starling.summary(os.path.join(directory, arm))
                for arm in re.findall(r'^arm \{ name: "(\w+)"', config, re.MULTILINE)}

    def test_local_steps_save_what_their_page_says(self):
        arms = self.trained_arms("docs/local_sgd.md", "diloco")
        for arm in "diloco", "local_sgd":
            self.assertAlmostEqual(arms["allreduce"][SENT] / arms[arm][SENT], 30, delta=0.1)

    def test_four_bits_save_what_their_page_says(self):
        arms = self.trained_arms("docs/compression.md", "compressed")
        self.assertAlmostEqual(arms["four_bits"][SENT] / arms["dense"][SENT], 0.25, delta=0.02)

    def test_the_config_of_the_sites_guide_learns(self):
        """tests/sites shows that sites end as threads do."""
        config = block_starting("docs/across_sites.md", 'name: "sites"')
        self.assertGreater(starling.trained_summary(config)["eval_accuracy"], 0.8)

    def test_links_lead_somewhere(self):
        for page in PAGES + READMES:
            prose = re.sub(r"^```(?s:.*?)^```|^    .*$", "", read(page), flags=re.MULTILINE)
            for link in re.findall(r"\]\(([^):#]+)\)", prose):
                with self.subTest(page, link=link):
                    self.assertTrue(os.path.exists(os.path.join(ROOT, os.path.dirname(page), link)))

    def test_the_manual_stays_short(self):
        words = sum(len(read(page).split()) for page in find("docs/*.md")
                    if pathlib.Path(page).stem not in GENERATED)
        self.assertLessEqual(words, MOST_WORDS)
        self.assertLessEqual(len(read("README.md").split()), MOST_WORDS_OF_README)

    def test_files_and_folders_exist(self):
        for page in PAGES:
            text = "\n".join(code(page))
            for path in re.findall(r"(?:^|[\s={,])((?:%s)/[\w./-]*\w)" % ROOMS, text):
                if page == "docs/data.md" and path.startswith("data/"):
                    continue  # of the projects that the data come from
                if UNWRITTEN.search(path):
                    continue
                with self.subTest(page, path=path):
                    self.assertTrue(glob.glob(os.path.join(ROOT, path) + "*"))

    def test_tree_is_the_one_that_is_there(self):
        shown, room = set(), ""
        for line in block_starting("docs/architecture.md", "core/").splitlines():
            names = re.match(r" *(?:\w+/ *)+", line).group(0).split()
            if not line.startswith(" "):
                room = ""
            shown |= {os.path.join(room, name) for name in names}
            room = room or names[0]
        for folder in shown:
            with self.subTest(folder):
                self.assertTrue(os.path.isdir(os.path.join(ROOT, folder)))
        self.assertEqual({folder for folder in shown if folder.count("/") == 1},
                         {room + "/" for room in ROOMS.split("|")})

    def test_targets_exist(self):
        for page in PAGES:
            for package, name in re.findall(TARGET, read(page)):
                if UNWRITTEN.search(package):
                    continue
                with self.subTest(page, package=package, name=name):
                    self.assertTrue(os.path.isdir(os.path.join(ROOT, package)))
                    is_file = os.path.exists(os.path.join(ROOT, package, name))
                    if name != "all" and not is_file:
                        # A macro may add _test to the name that stands in the file.
                        self.assertRegex(read(os.path.join(package, "BUILD")),
                                         '"%s(_test)?"' % re.sub("_test$", "", name))

    def test_verbs_and_flags_exist(self):
        helps = {}
        for page, verb, arguments in commands(PAGES + READMES):
            # Only an installation has these (tools/wheel/wheel_test.py).
            if verb in ("build", "examples", "run"):
                continue
            with self.subTest(page, verb=verb, arguments=arguments):
                if verb not in helps:
                    helps[verb] = starling.run(verb, "--help", binary=starling.LIGHT_BINARY).out
                flags = re.findall(r"--(?!help\b)\w+", " ".join(arguments))
                for flag in ["usage: starling " + verb] + flags:
                    self.assertRegex(helps[verb], flag + r"\b")
        self.assertGreater(len(helps), 12)

    def test_components_named_in_the_concepts_exist(self):
        listed = set(re.findall(r"^  (\S+)", starling.run("list").out, re.MULTILINE))
        table = re.search(r"^\| component \|(?:.*\n)+?\n", read("docs/concepts.md"),
                          re.MULTILINE).group(0)
        names = set(re.findall(r"`(\w+)`", table)) - {"nccl"}  # in programs with CUDA only
        self.assertGreater(len(names), 20)
        self.assertLessEqual(names, listed)

    def test_the_concepts_count_the_method_recipes(self):
        count = len(find("experiments/recipes/methods/*.textproto"))
        self.assertIn("There are %d method recipes" % count, read("docs/concepts.md"))

    def test_commands_run(self):
        """Trainings are only planned. What needs files of a run or of a cluster is left out."""
        planned = set()
        for page, verb, arguments in commands(PAGES):
            line = " ".join(arguments)
            config = re.search(r"--config=(mine|topologies)\.\S+", line)
            if verb in TRAINING and config and not re.search("cuda|nccl", line):
                settings = ["--set=" + value for flag, value in zip(arguments, arguments[1:])
                            if flag == "--set"]
                planned.add((verb, config.group(0), *settings,
                             *([] if verb == "verify" else ["--dry_run"])))
            elif "--site=" in line:
                continue
            elif verb in ("list", "describe", "doctor", "advise", "predict") and "." not in line:
                planned.add((verb, *arguments))
        self.assertGreater(len(planned), 10)
        for command in sorted(planned):
            with self.subTest(shlex.join(command)):
                result = self.run_here(*command)
                if "$STARLING_DATA" in result.err:
                    self.skipTest(result.err)
                if "--gpu" in command:  # python/release_tests runs it from a wheel.
                    self.assertIn("--gpu needs the Python package", result.err)
                    continue
                self.assertEqual(result.code, 0, result.err)

    def test_launchers_start_a_process_per_worker(self):
        workers = re.search(r"workers: (\d+)", self.config).group(1)
        for page in PAGES:
            for line in code(page):
                started = re.match(r"(?:mpirun|srun) .*?-np? (\d+) .*mine.textproto", line)
                if started:
                    self.assertEqual(started.group(1), workers, page)

    def test_pieces_of_configs_fit_into_one(self):
        pieces = [block for page in PAGES for block in blocks(page) if re.match(r"\w+ +\{", block)]
        self.assertGreater(len(pieces), 2)
        for piece in pieces:
            field = piece.split()[0]
            config = re.sub(r"^%s .*\n" % field, "", self.config, flags=re.MULTILINE) + piece
            result = self.run_here("train", "--config=" + starling.write(config), "--dry_run")
            self.assertEqual(result.code, 0, piece + result.err)

    def test_mistakes_shown_are_answered_like_that(self):
        shown = re.findall(r"^    (mine.textproto:\d+:\d+: [^;]*)", read("docs/train.md"),
                           re.MULTILINE)
        mistakes = [("one_peer_exp", "one_per_exp"), ("batch_size: 256", "batch_size: 250")]
        self.assertEqual(len(shown), len(mistakes))
        for line, (right, wrong) in zip(shown, mistakes):
            path = starling.write(self.config.replace(right, wrong), "mine.textproto")
            self.assertIn(line, self.run_here("train", "--config=" + path, "--dry_run").err)


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
