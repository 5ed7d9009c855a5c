"""What is refused, and that docs/plugins.md links to what is written."""

import os
import unittest

from tools import update_plugins
from tools.new_plugin import new_plugin


class NewPluginTest(unittest.TestCase):

    def complaint(self, kind, name):
        return new_plugin.complaint(new_plugin.STARLING, kind, name)

    def test_every_kind_has_a_template(self):
        folders = [entry.name for entry in os.scandir(new_plugin.TEMPLATES) if entry.is_dir()]
        self.assertEqual(sorted(set(folders) - {"__pycache__"}), sorted(update_plugins.KINDS))

    def test_a_new_name_is_taken(self):
        self.assertIsNone(self.complaint("algorithm", "late_gossip"))
        self.assertIsNone(self.complaint("algorithm", "ad_psgd2"))

    def test_kinds_are_spelt_right(self):
        self.assertEqual(self.complaint("algoritm", "late_gossip"),
                         'there is no kind of plug-in "algoritm"; did you mean "algorithm"?')
        self.assertIn("; there are algorithm, backend, ", self.complaint("xyz", "late_gossip"))

    def test_names_are_in_snake_case(self):
        for wrong in ("LateGossip", "late-gossip", "Late_Gossip", "late__gossip", "2late_gossip"):
            self.assertEqual(
                self.complaint("algorithm", wrong),
                '"%s" is no name for a plug-in; write it in snake_case, as "late_gossip"' % wrong)

    def test_names_are_new(self):
        gossip = "optim/algorithms/gossip/gossip.cc"
        for name, where in (("gossip", gossip), ("dpsgd", gossip)):  # a name and an alias
            self.assertEqual(self.complaint("algorithm", name),
                             'the name "%s" is taken by %s; choose another' % (name, where))
        # Two config messages RingConfig cannot be in one program.
        self.assertEqual(self.complaint("schedule", "ring"),
                         'the name "ring" is taken by topology/ring/ring.proto; choose another')

    def test_the_example_is_what_is_written_and_the_page_links_to_it(self):
        docs = os.path.join(new_plugin.STARLING, "docs")
        with open(os.path.join(docs, "plugins.md"), encoding="utf-8") as file:
            page = file.read()
        example = os.path.join(docs, "example", "late_gossip")
        files = new_plugin.render(
            "algorithm", "late_gossip", "docs/example/late_gossip", own_workspace=True)
        self.assertEqual(sorted(files), sorted(os.listdir(example)))
        for name, text in files.items():
            with open(os.path.join(example, name), encoding="utf-8") as file:
                self.assertEqual(file.read(), text, name)
            self.assertIn("(example/late_gossip/%s)" % name, page, name + " on docs/plugins.md")


if __name__ == "__main__":
    unittest.main()
