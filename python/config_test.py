"""Python values become config text, and topologies matrices."""

import pathlib
import unittest

import numpy
import starling
from starling._base import _config


class Part:
    def _as_config(self):
        return {"name": "python", "config": {"make": "Part()"}}


class ConfigTest(unittest.TestCase):
    def test_values(self):
        for value, text in [
            (True, "true"),
            (numpy.bool_(False), "false"),
            (2**63 + 1, "9223372036854775809"),
            (numpy.float64(0.1) + 0.2, "0.30000000000000004"),
            (numpy.arange(2), "[0, 1]"),
            (pathlib.Path("ä/b"), '"ä/b"'),
            ('a"\\\n', r'"a\"\\\012"'),
            ({"a": ({"b": 1}, "c"), "absent": None}, '{ a: [{ b: 1 }, "c"] }'),
            (Part(), '{ name: "python" config: { make: "Part()" } }'),
        ]:
            self.assertEqual(_config.assignments({"x[0].y": value}), ["x[0].y=" + text])

    def test_mistakes_name_their_field(self):
        for config, message in [
            ({"train": {"lr": [1, object()]}}, r"train.lr\[1\]: expected a number.* got a object"),
            ({"algorithm": Part}, r"algorithm: .* write Part\(\)"),
            ({"train.epochs": 1}, "'train.epochs' is not the name of a field; nest dicts"),
            (5, "a config is a dict"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, message):
                _config.source(config)
        for overrides in (["seed=1"], {"seed=1": 2}, {"seed": None}):
            with self.assertRaisesRegex(starling.ConfigError, "seed"):
                _config.assignments(overrides)


class TopologyTest(unittest.TestCase):
    def test_a_ring(self):
        ring = sum(numpy.roll(numpy.eye(7), k, 1) for k in (-1, 0, 1)) / 3
        numpy.testing.assert_allclose(starling.topology("ring", 7), [ring], atol=1e-15)

    def test_a_period_averages(self):
        rounds = starling.topology("one_peer_exp", 8)
        self.assertEqual(len(rounds), 3)
        numpy.testing.assert_array_equal(numpy.linalg.multi_dot(rounds), numpy.full((8, 8), 1 / 8))
        again = starling.topology({"name": "one_peer_exp"}, 8, rounds=4)
        numpy.testing.assert_array_equal(again[3], rounds[0])

    def test_rows_are_receivers_and_the_seed_counts(self):
        push = starling.topology("random_push", 6)
        self.assertEqual(push.shape, (16, 6, 6))
        numpy.testing.assert_allclose(push.sum(axis=1), 1)
        self.assertFalse(numpy.allclose(push.sum(axis=2), 1))
        self.assertFalse(numpy.array_equal(push, starling.topology("random_push", 6, seed=2)))

    def test_nodes_count(self):
        first = starling.topology("alternating_exp_ring", 8, workers_per_node=4)[0]
        other = starling.topology("alternating_exp_ring", 8, workers_per_node=2)[0]
        self.assertFalse(numpy.array_equal(first, other))

    def test_mistakes_are_the_engines(self):
        for which, workers, options, message in [
            ("rign", 4, {}, '^no topology "rign".*did you mean "ring"'),
            ("hypercube", 6, {}, "6"),
            ("ring", 0, {}, "workers is 0"),
            ("ring", 4, {"workers_per_node": 0}, "workers_per_node is 0"),
            ("ring", 4, {"rounds": 0}, "rounds is 0"),
            ("ring", 4, {"rounds": 10**12}, "ask for fewer"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, message):
                starling.topology(which, workers, **options)


if __name__ == "__main__":
    unittest.main(verbosity=2)
