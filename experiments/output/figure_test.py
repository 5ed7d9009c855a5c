"""The figures of the pages."""

import re
import unittest
from xml.etree import ElementTree

from experiments.output import figure


def words(svg):
    return [text.text for text in ElementTree.fromstring(svg).findall(".//{*}text")]


def group(svg, name):
    return ElementTree.fromstring(svg).find(".//*[@id='%s']" % name)


def dots(svg, name):
    return [(float(dot.get("x")), float(dot.get("y"))) for dot in group(svg, name).findall(".//{*}use")]


class FrontierTest(unittest.TestCase):

    def test_frontier_has_what_nothing_beats(self):
        points = [("dear", 9, 5), ("best", 5, 5), ("cheap", 1, 1), ("beaten", 3, 1), ("twin", 1, 0)]
        self.assertEqual(figure.frontier(points), ["cheap", "best"])


@unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
class FigureTest(unittest.TestCase):

    def test_better_methods_are_further_up(self):
        for lower_is_better in (False, True):
            svg = figure.scatter([("a", 1, 0.5), ("b", 10, 0.9), ("free", 0, 0.7)], "cost", "result",
                                 lower_is_better)
            (_, a), (_, b) = dots(svg, "all")
            self.assertEqual(b < a, not lower_is_better)

    def test_names_the_best_and_the_known_methods(self):
        svg = figure.scatter([("best", 1, 0.9), ("known", 9, 0.5), ("other", 5, 0.4)], "cost", "result",
                             known=["known"])
        self.assertEqual({"best", "known", "other"} & set(words(svg)), {"best", "known"})

    def test_bars_are_as_long_as_their_numbers_say(self):
        svg = figure.bars("loss & co", [("a", 1.0), ("b", 0.375)], "%.3f")
        first, second = [float(right) - float(left) for left, right in re.findall(
            r'd="M (\S+) \S+\s+L (\S+) [^>]*fill: ' + figure.COLOURS[0], svg)]
        self.assertAlmostEqual(second, first * 0.375, delta=0.1)
        self.assertLessEqual({"loss & co", "a", "1.000", "b", "0.375"}, set(words(svg)))

    def test_halving_is_a_straight_line(self):
        svg = figure.lines("workers", "steps", {
            "x": [(1, 80), (2, 40), (4, 20)], "linear": [(1, 80), (4, 20)]})
        (x1, y1), (x2, y2), (x3, y3) = dots(svg, "x")
        self.assertAlmostEqual(x2 * 2, x1 + x3, delta=0.2)
        self.assertAlmostEqual(y2 * 2, y1 + y3, delta=0.2)
        self.assertIn("stroke-dasharray", group(svg, "linear")[0].get("style"))


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
