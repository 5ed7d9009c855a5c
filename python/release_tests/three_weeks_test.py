"""One short seed of three_weeks.py."""

import os
import unittest

import three_weeks
import unreliable_relay


class ThreeWeeksTest(unittest.TestCase):
    @unittest.skipUnless(os.path.exists(unreliable_relay.SSHD), "it needs openssh-server")
    def test_two_labs_end_with_one_model_that_beats_a_lab_without_mishaps(self):
        # With equal data, the gain of so short a run would depend on how busy the machine is.
        scenario = three_weeks.Scenario(
            0, steps=900, rounds=1, step_seconds=0.02, window_seconds=0.3, private_features=4
        )
        outcome = three_weeks.run(scenario)
        self.assertLess(outcome.loss, outcome.loss_alone)


if __name__ == "__main__":
    unittest.main()
