"""`starling fit` on known links, and with measured computing times."""

import json
import os
import unittest

from tests import starling

PIPELINES = "stages,replicas,layers_per_stage,micro_batches,gbps,delay_ms,ms\n"


def run(*args):
    return starling.run(*args, binary=starling.LIGHT_BINARY)


def answer(*args):
    result = run(*args, "--json")
    assert result.code == 0, result.err
    return json.loads(result.out)


def fit(table, *flags):
    return answer("fit", "--measurements=" + starling.write(table, "times.csv"), *flags)


class KnownLinksTest(unittest.TestCase):
    def test_finds_what_a_library_adds_to_sums(self):
        table = "library,machines,mb,gbps,delay_ms,ms\n"
        for library, window in ("narrow", 2), ("wide", 1e9):
            for n in 4, 16:
                for gbps, delay in (20, 0.05), (4, 1), (4, 8), (1, 30):
                    per_mb = max(8 / gbps, 2 * delay / window) + 8 / 16
                    ms = 2 * (n - 1) / n * 100 * per_mb + 2 * delay
                    table += f"{library},{n},100,{gbps},{delay},{ms}\n"
        found = fit(table, "--fit_to=machines:4", "--payload_share=1")
        self.assertEqual({row["row"]["machines"] for row in found["holdout"]}, {"16"})
        for figures in found["fitted"].values():
            self.assertAlmostEqual(figures["sum_gbps"], 16, delta=0.2)
            self.assertLess(figures["mean_error"], 0.005)
        self.assertAlmostEqual(found["fitted"]["narrow"]["sum_window_mb"], 2, delta=0.02)
        self.assertNotIn("sum_window_mb", found["fitted"]["wide"])

    def test_tells_computing_from_summing_and_advise_agrees(self):
        # A layer takes 30 ms. Two stages of one layer make 3 + 1 passes, and the first one then
        # sums its 200 MB at 1 ms per MB on the link and 0.5 ms in the library.
        model = starling.write(
            "activation_mb: 1e-6 layer { ms: 1 mb: 200 } layer { ms: 1 mb: 10 count: 5 }",
            "layers.textproto",
        )
        out = os.path.join(starling.scratch(), "clusters")
        found = fit(
            PIPELINES + "2,2,1,3,8,0,420\n2,1,1,3,8,0,120\n2,4,1,7,8,0,690\n",
            "--model=" + model,
            "--payload_share=1",
            "--holdout=replicas:4",
            "--out=" + out,
        )
        self.assertAlmostEqual(found["fitted"]["links"]["compute_factor"], 30, delta=0.01)
        self.assertAlmostEqual(found["fitted"]["links"]["sum_gbps"], 16, delta=0.01)
        self.assertAlmostEqual(found["holdout"][0]["predicted_ms"], 690, delta=0.1)
        config = starling.write(
            'workers: 4 pipeline { stages: 2 } algorithm { name: "allreduce" } '
            "train { micro_batches: 3 }"
        )
        cluster = os.path.join(out, "links.textproto")
        advice = answer("advise", "--config=" + config, "--cluster=" + cluster)
        self.assertAlmostEqual(advice[0]["gpipe_ms"], 420, delta=0.1)

    def test_tells_the_update_from_the_passes(self):
        # A layer takes 30 ms, and its update 50 ms. The first stage ends last.
        layers = "activation_mb: 1e-6 layer { ms: 1 mb: 100 count: 2 }"
        table = PIPELINES + "2,1,1,3,8,0,170\n2,1,1,7,8,0,290\n2,1,2,15,8,0,1060\n"
        flags = ["--model=" + starling.write(layers, "layers.textproto")]
        found = fit(table, *flags, "--holdout=micro_batches:15")
        self.assertAlmostEqual(found["fitted"]["links"]["compute_factor"], 30, delta=0.01)
        self.assertAlmostEqual(found["fitted"]["links"]["update_ms_per_mb"], 0.5, delta=0.001)
        self.assertAlmostEqual(found["holdout"][0]["predicted_ms"], 1060, delta=0.1)
        # One batch size does not show it, and it is never negative.
        self.assertNotIn(
            "update_ms_per_mb", fit(table, *flags, "--fit_to=micro_batches:3")["fitted"]["links"]
        )
        steeper = fit(PIPELINES + "2,1,1,3,8,0,100\n2,1,1,7,8,0,250\n", *flags)["fitted"]["links"]
        self.assertNotIn("update_ms_per_mb", steeper)
        self.assertAlmostEqual(steeper["compute_factor"], 27.44, delta=0.01)
        given = "--model=" + starling.write(layers + " update_ms: 20", "given.textproto")
        self.assertNotIn("update_ms_per_mb", fit(table, given)["fitted"]["links"])

    def test_slow_start_is_given(self):
        # A message of 30 MB takes 30 + 50 ms, and waits 90 ms after its first 10 MB. Each direction
        # pauses long enough to start again.
        model = starling.write("activation_mb: 30 layer { ms: 1 mb: 1 count: 2 }")
        found = fit(
            PIPELINES + "2,1,1,1,8,0,2060\n2,1,1,1,8,50,2340\n",
            "--model=" + model,
            "--payload_share=1",
            "--tcp_initial_window_mb=10",
            "--fit_to=delay_ms:0",
        )
        self.assertAlmostEqual(found["holdout"][0]["predicted_ms"], 2340, delta=0.1)

    def test_mistakes_are_named(self):
        sums = "machines,mb,gbps,delay_ms,ms\n"
        for table, flags, message in (
            (sums + "1,5,1,1,9\n", [], ':2: machines is "1"; it must be a whole number from 2'),
            (sums + "2,5,0,1,9\n", [], ':2: gbps is "0"'),
            ("machines,mb,gbps,ms\n2,5,1,9\n", [], "there is no column delay_ms"),
            (sums, [], "no measurements"),
            (sums + "2,5,1,1,9\n", ["--fit_to=machines:4"], "--fit_to=machines:4: no row of"),
            (sums + "2,5,1,1,9\n", ["--holdout=machines:2"], "no row is left to fit to"),
            (sums + "2,5,1,1,9\n", ["--payload_share=2"], "at most 1"),
            (sums + "2,5,1,1,9\n", ["--tcp_initial_window_mb=1"], "this has all-reduces"),
            (PIPELINES + "2,1,1,3,8,0,120\n", ["--tcp_initial_window_mb=0"], "more than 0"),
            (PIPELINES + "2,1,1,3,8,0,120\n", [], "pipelines need --model=FILE"),
        ):
            result = run("fit", "--measurements=" + starling.write(table, "times.csv"), *flags)
            self.assertEqual(result.code, 2, result.err)
            self.assertIn(message, result.err)


class MeasuredComputeTest(unittest.TestCase):
    def test_takes_the_place_of_the_formula(self):
        # The time hardly falls from 8 to 16 workers, which the smaller sizes do not show.
        table = "cluster,gpus,workers_per_node,method,ms\n"
        for gpus, ms in (4, 400), (8, 200), (16, 190):
            table += f"ours,{gpus},2,compute,{ms}\nours,{gpus},2,aer,{ms + 5}\n"
        (row,) = fit(table, "--holdout=gpus:16")["holdout"]
        self.assertAlmostEqual(row["predicted_ms"] / 195, 1, delta=0.02)


class PublishedTest(unittest.TestCase):
    def errors(self, file, *flags):
        path = os.path.join(os.environ.get("STARLING_DATA", ""), "step_times", file)
        if not os.path.exists(path):
            self.skipTest("looked for step_times in $STARLING_DATA")
        fitted = answer("fit", "--measurements=" + path, *flags)["fitted"]
        return {name: figures["mean_error"] for name, figures in fitted.items()}

    def test_all_reduce_from_four_machines(self):
        errors = self.errors("allreduce_shaped_links.csv", "--fit_to=machines:4")
        self.assertLessEqual(errors["gloo"], 0.10)
        self.assertLessEqual(errors["nccl"], 0.10)

    def test_dtfm_from_unshaped_links(self):
        model = os.path.abspath("cluster/gpt3_xl.textproto")
        errors = self.errors("dtfm_uniform_links.csv", "--fit_to=shaped:no", "--model=" + model)
        self.assertLessEqual(errors["A"], 0.08)


if __name__ == "__main__":
    unittest.main(verbosity=2)
