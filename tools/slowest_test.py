import json
import unittest

from tools import slowest


def ran(label, milliseconds, **more):
    return (
        json.dumps(
            {
                "id": {"testResult": {"label": label}},
                "testResult": {"testAttemptDurationMillis": str(milliseconds), **more},
            }
        )
        + "\n"
    )


class SlowestTest(unittest.TestCase):
    def test_adds_shards_and_leaves_out_cached_results(self):
        tests = (
            ran("//a:t", 1500)
            + ran("//a:t", 1000)
            + ran("//b:t", 9000, cachedLocally=True)
            + ran("//c:t", 9000, executionInfo={"cachedRemotely": True})
            + '{"id": {"cut'
        )
        self.assertEqual(
            slowest.table({"tests": tests, "threads": ran("//a:t", 4000)}),
            ["   4.0 s  //a:t (threads)", "   2.5 s  //a:t (tests)"],
        )

    def test_shows_the_twenty_slowest(self):
        lines = slowest.table({"tests": "".join(ran(f"//a:t{n}", 1000 * n) for n in range(30))})
        self.assertEqual(
            [line.split()[2] for line in lines], [f"//a:t{n}" for n in range(29, 9, -1)]
        )


if __name__ == "__main__":
    unittest.main(verbosity=2)
