import itertools
import os
import unittest
from unittest import mock

from tools import test_sample

PRODUCT = [one for one in itertools.product("abcd", [0, 1, 2], [{}, {1: 2}]) if one[:2] != ("a", 0)]


def pairs_in(combinations):
    places = itertools.combinations(range(3), 2)
    return {repr((i, j, one[i], one[j])) for i, j in places for one in combinations}


class SampleTest(unittest.TestCase):
    @mock.patch.dict(os.environ, STARLING_SAMPLE_TESTS="1")
    def test_a_sample_has_every_pair_in_far_fewer_combinations(self):
        sample = test_sample.pairwise(PRODUCT)
        self.assertEqual(pairs_in(sample), pairs_in(PRODUCT))
        self.assertLessEqual(len(sample), 13)
        self.assertEqual(test_sample.pairwise(["a", "b"]), ["a", "b"])
        self.assertEqual([*map(test_sample.repetitions, [1, 4, 10])], [1, 1, 3])

    @mock.patch.dict(os.environ, STARLING_SAMPLE_TESTS="")
    def test_otherwise_nothing_is_left_out(self):
        self.assertEqual(test_sample.pairwise(iter(PRODUCT)), PRODUCT)
        self.assertEqual(test_sample.repetitions(10), 10)


if __name__ == "__main__":
    unittest.main(verbosity=2)
