"""`starling verify`, and trainings that it refuses."""

import json
import os
import unittest

from tests import starling

ARMS = starling.QUADRATIC + """
arm { name: "gossip" }
arm { name: "centre" set: "algorithm.name=allreduce" }
"""


# Over a ring of four, values that are one mixing old drive workers apart.
STALE = starling.QUADRATIC + "mixing { staleness: 1 }"


def verify(config, *flags, **kwargs):
    return starling.run("verify", "--config=" + starling.write(config), *flags,
                        binary=starling.LIGHT_BINARY, **kwargs)


def over_edges(edges):
    """The config of four workers over an undirected graph."""
    path = starling.write(edges, "edges.txt")
    return starling.QUADRATIC.replace('"ring"', '"from_file" config { path: "%s" }' % path)


class VerifyTest(unittest.TestCase):

    def check_refused(self, config, *words):
        """Verifying and training both refuse, in the same words; returns them."""
        verified = verify(config)
        self.assertEqual(verified.code, 2, verified.out)
        self.assertEqual(verified.out, "")
        trained, directory = starling.train(config, binary=starling.LIGHT_BINARY)
        self.assertEqual(trained.code, 2, trained.out)
        self.assertFalse(os.path.exists(directory), "a run directory was made")
        for result in (verified, trained):
            self.assertEqual(len(result.err.splitlines()), 1, result.err)
            for word in words:
                self.assertIn(word, result.err)

    def test_a_good_plan_is_told_what_was_checked(self):
        home = starling.scratch()
        result = verify(starling.QUADRATIC, env={"BUILD_WORKING_DIRECTORY": home})
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(result.err, "")
        lines = result.out.splitlines()
        self.assertEqual(lines[0], "bowl")
        self.assertIn("  topology ring: 1 round", lines)
        # In each step three buckets, from four workers to two neighbours each.
        self.assertIn("  algorithm gossip: 5 steps in a dry run, 120 messages", lines)
        for line in lines:
            self.assertLessEqual(len(line), 80, line)
        self.assertEqual(os.listdir(home), [])

    def test_it_says_the_same_again(self):
        config = starling.CONFIG.replace('"mlp" config { hidden: [24, 16] }', '"quadratic"')
        self.assertEqual(verify(config).out, verify(config).out)

    def test_every_arm_is_verified(self):
        out = verify(ARMS).out
        self.assertIn("bowl, arm gossip\n", out)
        self.assertIn("bowl, arm centre\n  algorithm allreduce", out)
        broken = ARMS.replace('"algorithm.name=allreduce"', '"workers_per_node=5"')
        result = verify(broken)
        self.assertEqual(result.code, 2)
        self.assertIn('arm "centre": workers_per_node=5: ', result.err)

    def test_all_mistakes_in_arms_are_told_at_their_places(self):
        config = starling.QUADRATIC + """arm { name: "a/b" }
arm { set: "seed=2" }
arm { name: "c" set: "seed" }
arm { name: "c" }"""
        told = verify(config).err
        for line, mistake in enumerate((
                ':13: arm[0].name is "a/b"; it names a directory: letters, digits, _ - .',
                ":1: arm[1] has no name",
                ':1: arm[2].set is "seed"; it must be path=value',
                ':1: arm[3].name is "c", as that of an arm before it'), config.count("\n") - 2):
            self.assertIn(".textproto:%d%s\n" % (line, mistake), told)

    def test_set_changes_what_is_verified(self):
        result = verify(starling.QUADRATIC, "--set", "workers=3", "--set", "mixing.overlap=false")
        self.assertEqual(result.code, 0, result.err)
        result = verify(starling.QUADRATIC, "--set", "topology.name=hypercube", "--set", "workers=7")
        self.assertEqual(result.code, 2)
        self.assertIn("needs a power of two workers, not 7; nearest: 4 or 8", result.err)

    def test_groups_that_never_exchange(self):
        connected = verify(over_edges("0 1\n1 2\n2 3\n"))
        self.assertEqual(connected.code, 0, connected.err)
        self.check_refused(over_edges("0 1\n2 3\n"), "config.textproto:4:",
                           'topology "from_file": workers 0-1 and workers 2-3 exchange nothing in '
                           "its round, so they never agree")

    def test_more_workers_per_machine_than_workers(self):
        self.check_refused(starling.QUADRATIC + "workers_per_node: 5", "config.textproto:9:19: ",
                           "workers_per_node is 5, but workers is only 4; it must be at most 4")

    def test_simulated_clusters_hold_the_workers(self):
        config = (starling.QUADRATIC.replace("workers: 4", "workers: 12")
                  + 'backend { name: "sim" config { cluster: "%s" } }')
        self.check_refused(config % "laptop", 'backend "sim": workers_per_node is 12, but a machine '
                           'of cluster "laptop" has 8; set workers_per_node: 8')
        self.check_refused(config % "laptob", 'backend "sim": ', '"laptop"')

    def test_workers_that_never_come_together(self):
        self.check_refused(STALE, 'algorithm "gossip": without gradients, over "ring" each mixing '
                           "multiplies the differences between workers by 1.1547, so they never "
                           "reach consensus; use mixing { gamma: 0.5 }")

    def test_what_is_refused_really_diverges(self):
        runs = []
        for change in ("mixing.allow_divergence=true", "mixing.gamma=0.5"):
            result, directory = starling.train(STALE, "--set=train.max_steps=100", "--set=" + change,
                                               binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, 0, result.err)
            runs.append(starling.summary(directory))
        self.assertAlmostEqual(runs[0]["disagreement_growth"], (4 / 3) ** 0.5, places=4)
        self.assertGreater(runs[0]["consensus_distance"], 1e4)
        self.assertLess(runs[1]["disagreement_growth"], 1)
        self.assertLess(runs[1]["consensus_distance"], 10)

    def test_programs_get_json(self):
        good = json.loads(verify(starling.QUADRATIC, "--json").out)
        self.assertTrue(good["ok"])
        self.assertAlmostEqual(good["disagreement_growth"], 1 / 3, places=4)
        arms = json.loads(verify(ARMS, "--json").out)["disagreement_growth"]
        self.assertAlmostEqual(arms["gossip"], 1 / 3, places=4)
        self.assertEqual(arms["centre"], 0)
        refused = verify(STALE, "--json")
        self.assertEqual(refused.code, 2)
        told = json.loads(refused.out)
        self.assertFalse(told["ok"])
        self.assertAlmostEqual(told["disagreement_growth"], (4 / 3) ** 0.5, places=4)
        self.assertIn("so they never reach consensus", told["message"])
        wrong = json.loads(verify(starling.QUADRATIC + "workers_per_node: 5", "--json").out)
        self.assertEqual((wrong["ok"], wrong["disagreement_growth"]), (False, None))

    def test_wrong_usage(self):
        for args in (["verify"], ["verify", "--config=/nowhere/x.textproto"],
                     ["verify", "--config=" + starling.write(starling.QUADRATIC), "all"],
                     ["verify", "--dry_run"]):
            result = starling.run(*args, binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, 2, args)
            self.assertIn("starling: ", result.err)


if __name__ == "__main__":
    unittest.main()
