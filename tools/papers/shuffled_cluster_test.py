import re
import unittest

from tools.papers.shuffled_cluster import shuffled

CLUSTER = """nic_gbps: 2
site { name: "east" nodes: 4 gbps: 2 latency_us: 5 }
site { name: "west" nodes: 4 gbps: 3 latency_us: 6 }
site_link { a: "east" b: "west" gbps: 1 latency_us: 70 }
"""


class ShuffledClusterTest(unittest.TestCase):
    def test_machines_keep_their_links_and_lose_their_order(self):
        text = shuffled(CLUSTER)
        self.assertIn("\nnic_gbps: 2\n", text)
        regions = re.findall(r'site \{ name: "(\D+)\d" \}', text)
        self.assertCountEqual(regions, ["east"] * 4 + ["west"] * 4)
        self.assertEqual(len(set(regions[:4])), 2)
        links = re.findall(r'site_link \{ a: "(\D+)\d" b: "(\D+)\d" (.*) \}', text)
        self.assertEqual(len(links), 8 * 7 // 2)
        inside = {"east": "gbps: 2 latency_us: 5", "west": "gbps: 3 latency_us: 6"}
        for a, b, link in links:
            self.assertEqual(link, inside[a] if a == b else "gbps: 1 latency_us: 70")


if __name__ == "__main__":
    unittest.main(verbosity=2)
