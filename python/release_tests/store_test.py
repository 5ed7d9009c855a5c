"""Starling's access to torch.distributed's store, in a single process."""

import datetime
import threading
import types
import unittest
from unittest import mock

import torch.distributed as dist
from starling._comm import _store


class JobStoreTest(unittest.TestCase):
    def setUp(self):
        self.backend = dist.HashStore()
        self.backend.set_timeout(datetime.timedelta(seconds=1))  # A read that blocks then raises.
        self.store = _store.JobStore("job", self.backend)

    def test_a_missing_key_is_neither_awaited_nor_created(self):
        self.assertIsNone(self.store.get("key"))
        self.assertFalse(self.backend.check(["job/key"]))

    def test_get_returns_the_latest_value_even_if_it_is_empty(self):
        for value in "first", "", "third":
            self.store.set("key", value)
            self.assertEqual(self.store.get("key"), value)
            self.assertEqual(self.backend.get("job/key"), value.encode())

    def test_prefixes_keep_keys_apart(self):
        self.store.scoped("a").set("key", "value")
        self.assertEqual(self.store.get("a/key"), "value")
        self.assertIsNone(self.store.scoped("b").get("key"))
        torch_store = _store.JobStore("job/a", self.backend).as_torch_store()
        self.assertEqual(torch_store.get("key"), b"value")

    def test_counters_start_at_zero(self):
        self.assertEqual(self.store.count("key"), 0)
        self.assertEqual(self.store.add("key"), 1)
        self.assertEqual(self.store.add("key", 2), 3)
        self.assertEqual(self.store.count("key"), 3)

    def test_the_first_writer_wins_and_the_last_leaves_no_key(self):
        for value in "first", "second", "third":
            self.assertEqual(self.store.first_of("key", value, callers=3), "first")
        self.assertEqual(self.backend.num_keys(), 0)

    def test_a_first_writer_that_dies_blocks_nobody(self):
        with mock.patch.object(self.store, "set"):
            self.store.first_of("key", "first", callers=2)
        with mock.patch.object(_store, "TIMEOUT_SECONDS", 0):
            with self.assertRaisesRegex(RuntimeError, "first writer of job/key"):
                self.store.first_of("key", "second", callers=2)


class WithoutCheckTest(JobStoreTest):
    """The same cases with only the calls that torch 1.13 has and that are safe there."""

    def setUp(self):
        super().setUp()
        names = "set", "get", "add", "delete_key"
        methods = {name: getattr(self.backend, name) for name in names}
        self.store = _store.JobStore("job", types.SimpleNamespace(**methods))


class PollTest(unittest.TestCase):
    def poll(self, answers, **options):
        """Returns the result and the pauses, on a clock that only the pauses advance."""
        pauses = []
        clock = types.SimpleNamespace(sleep=pauses.append, monotonic=lambda: sum(pauses))
        with mock.patch.object(_store, "time", clock):
            return _store.poll(mock.Mock(side_effect=answers), **options), pauses

    def test_the_pause_doubles_up_to_its_limit(self):
        answers = [False, False, False, False, True]
        self.assertEqual(self.poll(answers, pause=1, max_pause=5), (True, [1, 2, 4, 5]))

    def test_it_gives_up_after_the_timeout(self):
        self.assertEqual(self.poll([False] * 9, timeout=2.5, pause=1), (False, [1, 1, 1]))

    def test_it_checks_once_even_if_no_time_is_left(self):
        self.assertEqual(self.poll([True], timeout=-1), (True, []))


class WithTimeoutTest(unittest.TestCase):
    def test_it_returns_the_result(self):
        self.assertEqual(_store.with_timeout(lambda: 7, 60), 7)

    def test_a_store_that_is_gone_raises_nothing(self):
        with mock.patch.object(threading, "excepthook") as uncaught:
            self.assertIsNone(_store.with_timeout(mock.Mock(side_effect=RuntimeError), 60))
        uncaught.assert_not_called()

    def test_it_makes_the_call_while_an_exiting_python_starts_no_thread(self):
        refusal = RuntimeError("can't create new thread at interpreter shutdown")
        with mock.patch.object(threading.Thread, "start", side_effect=refusal):
            self.assertEqual(_store.with_timeout(lambda: 7, 60), 7)

    def test_a_call_that_hangs_is_abandoned(self):
        released = threading.Event()
        self.addCleanup(released.set)
        self.assertIsNone(_store.with_timeout(lambda: released.wait(60), 0.01))


if __name__ == "__main__":
    unittest.main()
