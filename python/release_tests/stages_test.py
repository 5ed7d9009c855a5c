"""The tracing behind pipeline stages, with torch.export and Hugging Face's own models."""

import copy
import importlib
import pathlib
import sys
import types
import unittest

import torch
import transformers

ROOT = pathlib.Path(__file__).resolve().parents[2]

# The program embeds these folders as packages.
for name, folder in ("starling_interpreter", "core/python"), ("starling_model", "models/python"):
    sys.modules[name] = types.ModuleType(name)
    sys.modules[name].__path__ = [str(ROOT / folder)]
stages = importlib.import_module("starling_model.stages")


def loss_in_stages(layers, net, batch, ends):
    """Runs the layers between `ends` one after the other, as the workers of a replica do."""
    rows, losses, examples = None, [], len(batch["labels"])
    for span in zip(ends, ends[1:], strict=False):
        rows = layers.run(
            lambda: losses.append(net(**batch).loss), net.training, span, rows, examples, 0
        )
    return losses[0]


class StagesTest(unittest.TestCase):
    def assert_stages_change_nothing(self, net, batch):
        def first(count):
            return {key: value[:count] for key, value in batch.items()}

        state = copy.deepcopy(net.state_dict())
        layers = stages.Layers(net.train(), lambda n: net(**first(n)), self.id(), 4, False)
        net.load_state_dict(state)
        whole = copy.deepcopy(net)
        ends = [layers.count * stage // 4 for stage in range(5)]
        loss_in_stages(layers, net, batch, ends).backward()
        whole(**batch).loss.backward()
        gradients = [{n: p.grad for n, p in one.named_parameters()} for one in (net, whole)]
        torch.testing.assert_close(*gradients)
        torch.testing.assert_close(net.state_dict(), whole.state_dict())
        with torch.no_grad():
            for count in 1, 5:
                loss = loss_in_stages(layers, net.eval(), first(count), ends)
                torch.testing.assert_close(loss, whole.eval()(**first(count)).loss)

    def test_bert(self):
        torch.manual_seed(0)
        config = transformers.BertConfig(
            vocab_size=20,
            hidden_size=8,
            num_hidden_layers=2,
            num_attention_heads=2,
            intermediate_size=16,
            hidden_dropout_prob=0,
            attention_probs_dropout_prob=0,
        )
        tokens = torch.randint(20, (7, 6))
        mask = (torch.arange(6) < torch.tensor([6, 6, 6, 2, 3, 4, 5])[:, None]).long()
        labels = tokens.masked_fill(mask == 0, -100)
        batch = {"input_ids": tokens, "attention_mask": mask, "labels": labels}
        self.assert_stages_change_nothing(transformers.BertForMaskedLM(config), batch)

    def test_resnet(self):
        torch.manual_seed(0)
        config = transformers.ResNetConfig(
            embedding_size=4, hidden_sizes=[4, 8], depths=[1, 1], layer_type="basic", num_labels=3
        )
        batch = {"pixel_values": torch.randn(7, 3, 16, 16), "labels": torch.randint(3, (7,))}
        self.assert_stages_change_nothing(transformers.ResNetForImageClassification(config), batch)


if __name__ == "__main__":
    unittest.main(verbosity=2)
