"""A peer's state is read as data, on any version of torch."""

import argparse
import collections
import io
import os
import pickle
import unittest
import zipfile
from unittest import mock

import torch
from starling._base._torch_internals import load_from_peer


def saved(state, **options):
    file = io.BytesIO()
    torch.save(state, file, **options)
    return file.getvalue()


class PeerStateTest(unittest.TestCase):
    def test_tensors_and_plain_values_arrive(self):
        plain = [0.5, 2**70, None, b"a", {1}, collections.Counter([3]), torch.bfloat16]
        self.assertEqual(load_from_peer(saved(plain)), plain)
        one = torch.ones(2)
        tensors = [one, one.bfloat16(), one.bool(), one.to_sparse(), torch.nn.Parameter(one)]
        torch.testing.assert_close(load_from_peer(saved(tensors)), tensors)

    def test_other_objects_need_the_option(self):
        state = argparse.Namespace(a=1)
        self.assertRaisesRegex(pickle.UnpicklingError, "Namespace", load_from_peer, saved(state))
        with mock.patch.dict(os.environ, STARLING_TRUST_PEERS="1"):
            self.assertEqual(load_from_peer(saved(state)), state)

    def test_other_formats_are_refused(self):
        script, legacy = io.BytesIO(saved(1)), saved(1, _use_new_zipfile_serialization=False)
        with zipfile.ZipFile(script, "a") as archive:
            archive.writestr("archive/constants.pkl", b"")  # the mark of TorchScript
        for data in b"", saved(1)[:50], legacy, script.getvalue():
            self.assertRaises(pickle.UnpicklingError, load_from_peer, data)


if __name__ == "__main__":
    unittest.main(verbosity=2)
