"""The map and the search over nested containers."""

import collections
import copy
import unittest

from starling._base import _nested


def numbers_in(value):
    return list(_nested.search(value, lambda item: isinstance(item, int)))


def shallow_copy(value):
    return copy.copy(value) if isinstance(value, dict | list | tuple) else None


class SearchTest(unittest.TestCase):
    def test_finds_each_occurrence_in_order_at_any_depth(self):
        deep = 2
        for _ in range(20):
            deep = {0: [deep]}
        self.assertEqual(numbers_in([1, deep, ("text", 3), deep]), [1, 2, 3, 2])

    def test_does_not_look_inside_a_match(self):
        found = _nested.search([{"a": {}}], lambda item: isinstance(item, dict))
        self.assertEqual(list(found), [{"a": {}}])

    def test_does_not_follow_a_cycle(self):
        state = [1]
        state += [{"parent": state}, 2]
        self.assertEqual(numbers_in(state), [1, 2])


class MapTest(unittest.TestCase):
    def test_keeps_types_and_attributes_and_the_original(self):
        state = collections.OrderedDict(a=[1, (2,)], b={})
        state.metadata = "kept"
        result = _nested.map_leaves(state, str, shallow_copy)
        self.assertEqual(result, {"a": ["1", ("2",)], "b": {}})
        self.assertEqual(result.metadata, "kept")
        self.assertEqual(state, {"a": [1, (2,)], "b": {}})

    def test_the_caller_says_what_a_leaf_is(self):
        self.assertEqual(_nested.map_leaves([1], str, lambda _: None), "[1]")

    def test_copies_each_occurrence(self):
        shared = [1]
        first, second = _nested.map_leaves([shared, shared], str, shallow_copy)
        self.assertEqual(second, ["1"])
        self.assertIsNot(first, second)

    def test_copies_a_cycle(self):
        state = {"a": 1}
        state["parents"] = (state,)
        result = _nested.map_leaves(state, str, shallow_copy)
        self.assertEqual(result["a"], "1")
        self.assertIs(result["parents"][0], result)


if __name__ == "__main__":
    unittest.main(verbosity=2)
