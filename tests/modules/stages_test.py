"""Traced modules give in pipeline stages what plain PyTorch gives."""

import os
import unittest

from tests import starling
from tests.modules import plain_loop
from tests.modules.plain_loop import Case, Habit, config, flags

plain_loop.FILE = os.path.join(os.path.dirname(plain_loop.FILE), "traced.py")

IMAGES, MASKED = "images(%d, %d)", "masked(%d, %d)"
RESNET, GATED = Habit("ResNet()", IMAGES), Habit("Gated()", IMAGES)
BERT = Habit("Bert()", MASKED, plain='net(**batch)["loss"]')


def stages(count, replicas=1):
    return f"workers={count * replicas}", f"pipeline.stages={count}"


class StagesTest(Case):
    def test_resnet(self):
        # Six stages cut residual blocks too.
        self.assert_as_in_pytorch({"resnet": RESNET}, stages(2), stages(6))

    def test_what_crosses_cuts_and_how_micro_batches_are_weighted(self):
        habits = {"bert": BERT, "gated": GATED, "weighted": Habit("Gated()", IMAGES, "weighted")}
        self.assert_as_in_pytorch(
            habits,
            (*stages(2, replicas=2), "train.micro_batches=4"),
            (*stages(4), "train.micro_batches=2", "pipeline.schedule=GPIPE"),
        )

    def test_a_stage_gets_the_parameters_that_it_only_reads(self):
        habits = {
            "traced": Habit("Peeking()", IMAGES, "scaled"),
            "sequence": Habit("peeking_sequence()", IMAGES),
        }
        self.assert_as_in_pytorch(habits, (*stages(2, replicas=2), "train.micro_batches=2"))

    def test_integers_survive_sixteen_bits(self):
        run = self.train({"gated": GATED}, *stages(2), "pipeline.precision=BF16")[1]
        loss = starling.summary(os.path.join(run, "gated"))["eval_loss"]
        self.assertAlmostEqual(loss / GATED.trained()[1], 1, delta=0.01)

    def test_dropout_and_delayed_updates_resume(self):
        habits = {"bert": Habit("Bert(dropout=0.2)", MASKED), "resnet": RESNET}
        self.assert_resumes(habits, *stages(3), "pipeline.flush_every_steps=2")

    def refusal(self, habit, *settings):
        result, _ = starling.train(config({"refused": habit}), *flags(settings or stages(2)))
        self.assertEqual(result.code, 2, result.err)
        return " ".join(result.err.split())

    def test_a_tie_between_later_stages_is_seen(self):
        said = self.refusal(GATED, *stages(4), "mixing.compressor.name=quantize")
        self.assertIn('stages 1 and 2 share the tensor "second.weight"', said)

    def test_what_a_graph_would_get_wrong_is_refused(self):
        for net, loss, words in (
            ("With(branch)", "", "torch.fx: symbolically traced variables cannot be used"),
            ("With(coin)", "", "random numbers that the graph would have as constants"),
            ("With(Reversal.apply)", "", "must trace forward; torch.fx: "),
            ("Gated()", "lambda net, x, y: (net(x) * net(x)).mean()", "call net(...) once"),
        ):
            with self.subTest(net):
                self.assertIn(words, self.refusal(Habit(net, IMAGES, loss)))


if __name__ == "__main__":
    unittest.main(verbosity=2)
