"""The recipes of methods send what their methods promise, and warn of settings that do not work."""

import unittest

from tests import starling

BOWL = (
    'model={name: "quadratic" config {dimension: 10000}}',
    'dataset={name: "no_data"}',
    'partition={name: "iid"}',
    'schedule={name: "constant"}',
    "train={local_batch_size: 1 max_steps: 20}",
)


def train(recipe, *sets):
    """Returns the bytes that a worker has sent, and the run's notes."""
    directory = starling.scratch() + "/run"
    flags = [f"--set={assignment}" for assignment in (*BOWL, *sets)]
    words = ("train", f"--config=methods/{recipe}", f"--run_dir={directory}", *flags)
    result = starling.run(*words)
    assert result.code == 0, result.err
    return starling.summary(directory)["bytes_sent_per_worker"], result.out + result.err


class TrafficTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.one_all_reduce = train("allreduce")[0] / 20

    def test_sparta_sends_its_share_of_an_all_reduce_as_exo_gym_does(self):
        self.assertAlmostEqual(train("sparta")[0] / (20 * self.one_all_reduce), 0.01, delta=1e-4)

    def test_every_fragment_of_streaming_diloco_has_its_share(self):
        before = 0
        for fragments in range(1, 5):
            sent, notes = train("streaming_diloco", f"train.max_steps={4 * fragments}")
            self.assertAlmostEqual((sent - before) / self.one_all_reduce, 0.25, delta=0.01)
            self.assertNotIn("uneven", notes)
            before = sent
        _, notes = train("streaming_diloco", "algorithm.config.split_tensors=false")
        self.assertIn("the 4 fragments are uneven", notes)

    def test_post_local_sgd_begins_its_intervals_at_start_step(self):
        sent, _ = train("post_local_sgd", "algorithm.config.start_step=5", "mixing.every_steps=4")
        self.assertEqual(sent, (5 + 3) * self.one_all_reduce)
        sent, notes = train("post_local_sgd")
        self.assertEqual(sent, 20 * self.one_all_reduce)
        self.assertIn("there are no local steps", notes)

    def test_eager_updates_warn_where_they_are_unstable(self):
        self.assertNotIn("unstable", train("eager_diloco")[1])
        self.assertIn("outer_momentum 0.5 is stable", train("eager_diloco", "workers=4")[1])

    def test_compressing_every_step_needs_no_advice(self):
        self.assertNotRegex(train("ef_sign_sgd")[1], r"\bevery_steps")


if __name__ == "__main__":
    unittest.main(verbosity=2)
