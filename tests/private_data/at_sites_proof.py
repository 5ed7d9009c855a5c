"""Private data on three emulated machines, of which none sees another's disk."""

import json
import shutil
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

CONFIG = """
workers: 3
min_workers: 2
topology { name: "ring" }
algorithm { name: "gossip" config { order: ATC } }
optimizer { name: "sgd" config { lr: 0.01 } }
model { name: "mlp" config { hidden: 8 } }
dataset { name: "libsvm" config { path: "data{worker}" } }
train { local_batch_size: 4 max_steps: 1000000 log_every_steps: 1 }
checkpoint { every_steps: 10 }
"""


def write_data(folder, site, more=0):
    """Only site 0 has class 0 and feature 3, so the others must remember them in its absence."""
    classes, last = ((0, 1), 3) if site == 0 else ((1, 2), 2)
    rows = [f"{classes[k % 2]} 1:{k % 2} {last}:0.{k}\n" for k in range(50 * (site + 1) + more)]
    Path(folder, f"data{site}").write_text("".join(rows))


class AtSitesTest(unittest.TestCase):
    def test_a_wiped_site_returns_only_with_its_data(self):
        if shutil.which("etcd") is None:
            self.skipTest("etcd is not installed")
        net = self.enterContext(sites.Sites(3, sites.Link()))
        run, everywhere = site_run.SiteRun(net, CONFIG, starling.BINARY), starling.scratch()
        for site in range(3):
            write_data(net.disk(site), site)
            write_data(everywhere, site)
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        with run.undisturbed([1, 2]):
            net.kill(0)
            net.wipe(0)
            run.await_checkpoint([1, 2])

            run.install(0)
            run.start_store(0)
            write_data(net.disk(0), 0, more=1)
            run.start(0)
            self.assertNotEqual(run.processes[0].wait(240), 0)
            self.assertIn("the data of worker 0", net.log(0))
            run.await_checkpoint([1, 2])

            write_data(net.disk(0), 0)
            run.start(0)
            run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        run.check_record(f"--set=dataset.config.path={everywhere}/data{{worker}}")
        summary = json.loads(run.text(1, "summary.json"))
        self.assertEqual(summary["private_data"]["classes"], ["0", "1", "2"])


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
