"""One worker, and four with micro-batches, give what PyTorch gives for the whole batch."""

import unittest

from tests import starling
from tests.modules.plain_loop import Case, Habit, config
from tools.test_sample import repetitions

ONE, FOUR = (), ("workers=4", "train.micro_batches=2")


def of_tokens(loss, data="padded(%d, %d)", **options):
    return Habit("bigrams()", data, loss, **options)


LOSSES = {
    "shifted": of_tokens("shifted"),
    "unreduced": of_tokens(
        "lambda *a: shifted(*a, reduction='none')", plain="shifted(net, *batch)"
    ),
    "other_index": of_tokens("lambda *a: shifted(*a, ignore_index=-1)", "padded(%d, %d, -1)"),
    "masked_mean": of_tokens("masked_mean"),
    "normalized": of_tokens("normalized"),
    "ratio_of_means": of_tokens("ratio_of_means"),
    "counted": of_tokens("over_counted_tokens"),
    "selected": of_tokens("selected"),
    "by_sentence": of_tokens("by_sentence"),
    "regularized": of_tokens("regularized"),
    "no_targets": of_tokens("masked_mean", "mostly_padding(%d, %d)"),
    "last_ignored": Habit(data="last_ignored(%d, %d)"),
    "class_weights": Habit(
        loss="nn.CrossEntropyLoss(torch.tensor([0.1, 1, 7]))",
        plain="F.cross_entropy(net(batch[0]), batch[1], torch.tensor([0.1, 1, 7]))",
    ),
    "sum": Habit(loss="lambda net, x, y: (net(x) - x[:, :3]).square().sum() / 20"),
    "sum_by_examples": Habit(loss="lambda net, x, y: net(x).square().sum() / len(x)"),
    "sum_of_means": Habit(loss="lambda net, x, y: net(x).square().mean(0).sum()"),
}
BY_NAME = "F.cross_entropy(net(batch['ids'], batch['mask']), batch['label'])"
BATCHES = {
    "keys": Habit("Pooling()", "rows(%d, %d)", plain=BY_NAME),
    "packed": Habit("Packed()", "rows(%d, %d)", plain=BY_NAME),
    "text": Habit("Reading()", "rows(%d, %d)", plain="F.cross_entropy(net(batch), batch['label'])"),
    "whole_batch": Habit(
        "Pooling()", "rows(%d, %d)", "lambda net, batch: " + BY_NAME, plain=BY_NAME
    ),
    "collated": Habit(
        "Causal()", "sentences(%d, %d)", collate="pad_batch", plain="net(**batch)['loss']"
    ),
    "loader": Habit("Causal()", "loader(%d, %d)", plain="net(**batch)['loss']"),
    "bytes": Habit(
        "Wrapping(5, 3)", "pixels(%d, %d)", plain="F.cross_entropy(net(batch[0]), batch[1].long())"
    ),
    "doubles": Habit(
        data="[(x.double().numpy(), y) for x, y in points(%d, %d)]",
        plain="cross_entropy(net, batch[0].float(), batch[1])",
    ),
}
MODULES = {
    "hooked": Habit("hooked()"),
    "tuple_between": Habit(
        "nn.Sequential(nn.Embedding(WORDS, 4), nn.GRU(4, 4, batch_first=True), "
        "Last(), nn.Linear(4, WORDS))",
        "padded(%d, %d)",
    ),
    "complex": Habit("Fourier()"),
    "adapted": Habit("Adapted()"),
    "lazy": Habit("nn.Sequential(nn.Linear(5, 4), nn.LazyLinear(3))"),
}
# These depend on the whole batch, or count their passes.
STATEFUL = {
    "counting": Habit("Counting()"),
    "act_norm": Habit("ActNorm()"),
    "centering": Habit("Centering()"),
    "carrying": Habit("Carrying()"),
    "scheduled": Habit("Scheduled()"),
    "teacher": Habit("Teacher()"),
    "shared_norm": Habit("nn.Sequential(shared_norm, nn.Linear(5, 3))"),
}


def composed(seed):
    return Habit(
        f"Composed({seed})",
        f"composed_data({seed}, %d, %d)",
        "composed_loss",
        f"composed_collate({seed})",
        "composed_loss(net, **batch) if isinstance(batch, dict) else composed_loss(net, *batch)",
    )


class HabitsTest(Case):
    def test_losses_batches_and_modules(self):
        self.assert_as_in_pytorch(LOSSES | BATCHES | MODULES, ONE, FOUR)

    def test_the_first_pass_leaves_no_trace(self):
        self.assert_as_in_pytorch(STATEFUL, ("train.evaluate_each_worker=false",))

    def test_random_combinations(self):
        habits = {f"seed_{seed}": composed(seed) for seed in range(repetitions(16))}
        self.assert_as_in_pytorch(habits, ONE, FOUR)

    def test_stages(self):
        habits = {
            name: Habit("bigrams()", data)
            for name, data in [
                ("padded", "padded(%d, %d)"),
                ("few_targets", "mostly_padding(%d, %d)"),
            ]
        }
        habits["hooked"] = MODULES["hooked"]
        self.assert_as_in_pytorch(habits, (*FOUR, "pipeline.stages=2"))
        norm = "nn.Sequential(*mlp(), nn.BatchNorm1d(3, affine=False))"
        self.assert_as_in_pytorch({"norm": Habit(norm)}, ("workers=2", "pipeline.stages=2"))

    def verify(self, habits):
        return starling.run(
            "verify", "--against_pytorch", "--config=" + starling.write(config(habits))
        )

    def test_the_oracle_agrees(self):
        habits = LOSSES | BATCHES | MODULES | STATEFUL
        del habits["lazy"]
        habits["dropout"] = Habit("nn.Sequential(nn.Dropout(), *mlp(), nn.Dropout(0.2))")
        habits["late_dropout"] = Habit("Growing(F.dropout)")
        habits["own_loss"] = Habit("Causal(0.2)", "sentences(%d, %d)", collate="pad_batch")
        habits["quantized"] = Habit("quantized()")
        habits["bfloat16"] = Habit("mlp().bfloat16()")
        result = self.verify(habits)
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(result.out.count("agree with plain PyTorch"), len(habits))

    def test_the_oracle_names_the_first_tensor_that_differs(self):
        result = self.verify({"odd": Habit("Unrepeatable(5, 3)")})
        self.assertEqual(result.code, 2)
        self.assertIn(
            'arm odd: --against_pytorch: step 1: the gradient of "bias" differs', result.err
        )


if __name__ == "__main__":
    unittest.main()
