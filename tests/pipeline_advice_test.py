"""Predictions describe the run that the config describes, or say what they leave aside."""

import json
import os
import random
import unittest

from tests import starling
from tools.test_sample import repetitions

METHODS = (
    'algorithm { name: "allreduce" } mixing { %s }',
    'algorithm { name: "allreduce" } mixing { compressor { name: "top_k" } }',
    'algorithm { name: "local_sgd" } mixing { every_steps: {every} %s }',
    'algorithm { name: "local_sgd" } mixing { every_steps: {every} compressor { name: "top_k" } }',
    'algorithm { name: "diloco" config { delay: 1 } } mixing { every_steps: {every} }',
    'algorithm { name: "diloco" config { eager: true } } mixing { every_steps: {every} }',
    'algorithm { name: "gossip" } topology { name: "ring" } mixing { %s }',
    'algorithm { name: "gossip" } topology { name: "complete" } mixing { staleness: 1 gamma: 0.3 }',
    'algorithm { name: "gossip" config { order: ATC } } topology { name: "one_peer_exp" } '
    "mixing { every_steps: {every} rounds: 2 }",
    'algorithm { name: "gradient_tracking" } topology { name: "ring" }',
)
FRAGMENTS = (
    'algorithm { name: "diloco" config { fragments: 3 } } mixing { every_steps: {every} %s }',
    'algorithm { name: "diloco" config { fragments: 4 delay: 1 split_tensors: true } } '
    "mixing { every_steps: {every} %s }",
    'algorithm { name: "diloco" config { fragments: 2 delay: 1 } } '
    'mixing { every_steps: {every} compressor { name: "top_k" } }',
)


def run(*args):
    result = starling.run(*args, binary=starling.LIGHT_BINARY)
    assert result.code == 0, result.err
    return result


def config_for(cluster, profile, rest, mode="TIME_ONLY"):
    return f"""name: "advised" model {{ name: "paced" config {{ forward_ms: 0 backward_ms: 0 }} }}
        dataset {{ name: "no_data" }} {rest}
        backend {{ name: "sim" config {{
            mode: {mode} cluster: "{starling.write(cluster, "cluster.textproto")}"
            model_profile: "{starling.write(profile, "profile.textproto")}" }} }}"""


def draw(rng, method, stages=(2, 3, 4), steps=(13, 60)):
    """Returns a config, its placement and its schedule."""
    stages, replicas = rng.choice(stages), rng.choice((2, 4))
    per_node, parts = rng.choice((1, 1, 2)), rng.choice((1, 2, 6))
    cluster = f"workers_per_node: {per_node} nic_gbps: {rng.choice((0.5, 2, 20))} " + rng.choice(
        (
            "",
            "half_duplex: true",
            "collective: RING hop_latency_us: 300",
            "payload_share: 0.9",
            "jitter { distribution: LOGNORMAL relative: 0.1 }",
            "slow_worker { worker: 1 factor: 2 }",
            "sum_gbps: 1 sum_window_mb: 1 tcp_window_mb: 2",
        )
    )
    if rng.random() < 0.5:
        near = max(1, stages * replicas // per_node // 2)
        cluster += (
            f' site {{ name: "a" nodes: {near} }} site {{ name: "b" nodes: {near + 1} }}'
            ' site_link { a: "a" b: "b" gbps: 0.3 latency_us: 20000 }'
        )
    profile = f"update_ms: {rng.choice((0, 20))} activation_mb: {rng.choice((0.5, 8))} "
    if rng.random() < 0.3:
        profile += "fixed_ms: 100 scaled_ms: 800 bucket { mb: 30 } bucket { mb: 10 }"
    else:
        for _ in range(stages + 2):
            profile += (
                f"layer {{ ms: {rng.uniform(10, 80)} mb: {rng.uniform(1, 20)} "
                f"activation_mb: {rng.uniform(0.2, 6)} }} "
            )
    flush = rng.choice((1, 1, 4, 6))
    schedule = rng.choice(("ONE_F_ONE_B", "GPIPE")) if flush == 1 else "ONE_F_ONE_B"
    placement = rng.choice(("in_order", "by_stage", "random"))
    method = method.replace("{every}", str(rng.choice((2, 5, 12)))).replace(
        "%s", rng.choice(("", "overlap: false", "precision: BF16"))
    )
    pipeline = (
        f"""pipeline {{ stages: {stages} schedule: {schedule} flush_every_steps: {flush}
                              placement {{ name: "{placement}" }} }}"""
        if stages > 1
        else ""
    )
    return (
        config_for(
            cluster,
            profile,
            f"""
        workers: {stages * replicas} workers_per_node: {per_node} {method} {pipeline}
        train {{ local_batch_size: 6 micro_batches: {parts} max_steps: {rng.choice(steps)} }}
        """,
        ),
        placement,
        schedule,
    )


def without_stages(config):
    """Returns the step time that a run predicts for itself, and the simulated one."""
    result, directory = starling.train(config, binary=starling.LIGHT_BINARY)
    assert result.code == 0, result.err
    with open(os.path.join(directory, "prediction.json"), encoding="utf-8") as file:
        return json.load(file)["step_ms"]["mean"], starling.summary(directory)["sim_step_ms"]


class PipelineAdviceTest(unittest.TestCase):
    def agrees(self, config, placement="in_order", schedule="ONE_F_ONE_B"):
        """Returns the simulated step time, which advice and the run's own prediction must meet."""
        advice = json.loads(run("advise", "--json", "--config=" + starling.write(config)).out)
        (row,) = (row for row in advice if row["placement"] == placement)
        result, directory = starling.train(config, binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        simulated = starling.summary(directory)["sim_step_ms"]
        advised = row[schedule.lower() + "_ms"]
        self.assertAlmostEqual(advised / simulated, 1, delta=0.05)
        with open(os.path.join(directory, "prediction.json"), encoding="utf-8") as file:
            self.assertAlmostEqual(json.load(file)["step_ms"]["mean"], advised)
        return simulated

    def test_advice_is_within_five_percent_of_the_simulator(self):
        for seed, method in enumerate(repetitions(4) * METHODS + repetitions(4) * FRAGMENTS):
            config, placement, schedule = draw(random.Random(seed), method)
            with self.subTest(seed=seed, config=config):
                self.agrees(config, placement, schedule)

    def test_so_are_predictions_of_long_runs_without_stages(self):
        for seed, method in enumerate(2 * METHODS + 2 * FRAGMENTS):
            config, _, _ = draw(random.Random(seed), method, stages=(1,), steps=(240,))
            with self.subTest(seed=seed, config=config):
                predicted, simulated = without_stages(config)
                self.assertAlmostEqual(predicted / simulated, 1, delta=0.05)

    def test_real_training_with_clipping(self):
        self.agrees(
            config_for(
                "nic_gbps: 0.5",
                "fixed_ms: 50 bucket { mb: 4 }",
                """
            workers: 4 workers_per_node: 1 pipeline { stages: 2 } algorithm { name: "allreduce" }
            train { local_batch_size: 2 micro_batches: 2 max_steps: 5 grad_clip_norm: 1 }""",
                mode="NUMERIC",
            )
        )

    def test_stages_take_the_times_of_their_layers(self):
        # The slow stage makes its four passes of 75 ms, and the other one adds one of 25 ms.
        profile = (
            "activation_mb: 1e-4 layer { ms: 50 mb: 1 count: 2 } layer { ms: 150 mb: 1 count: 2 }"
        )
        simulated = self.agrees(
            config_for(
                "nic_gbps: 100",
                profile,
                """
            workers: 2 workers_per_node: 1 pipeline { stages: 2 } algorithm { name: "allreduce" }
            train { local_batch_size: 4 micro_batches: 4 max_steps: 2 }""",
            )
        )
        self.assertAlmostEqual(simulated, 325, delta=0.01)

    def test_replicas_and_not_workers_share_the_batch(self):
        def step_ms(switch):
            profile = "scaled_ms: 800 activation_mb: 0 bucket { mb: 0 }"
            config = config_for(
                "nic_gbps: 100",
                profile,
                """
                workers: 4 workers_per_node: 1 algorithm { name: "allreduce" }
                pipeline { stages: 2 } train { local_batch_size: 1 max_steps: 2 }""",
            )
            return self.agrees(config.replace("mode:", switch + " mode:"))

        self.assertAlmostEqual(step_ms(""), 400, delta=1)
        self.assertAlmostEqual(step_ms("batch_per_worker: true"), 200, delta=1)

    def test_the_search_knows_how_rarely_and_how_little_replicas_mix(self):
        cluster = (
            'site { name: "a" nodes: 2 } site { name: "b" nodes: 2 } '
            'site_link { a: "a" b: "b" gbps: 0.1 latency_us: 20000 }'
        )

        def keeps_replicas_at_one_site(mixing, switch=""):
            config = config_for(
                cluster,
                "fixed_ms: 200 activation_mb: 20 bucket { mb: 200 }",
                f"""
                workers: 4 workers_per_node: 1 algorithm {{ name: "local_sgd" }}
                pipeline {{ stages: 2 placement {{ name: "dtfm" }} {switch} }} mixing {{ {mixing} }}
                train {{ local_batch_size: 4 micro_batches: 4 max_steps: 50 }}""",
            )
            return self.agrees(config, "dtfm") < 1000

        self.assertTrue(keeps_replicas_at_one_site("every_steps: 50"))
        self.assertTrue(keeps_replicas_at_one_site('compressor { name: "sign" }'))
        self.assertFalse(keeps_replicas_at_one_site("every_steps: 50", "place_by_gradients: true"))

    def test_local_parameters_are_not_sent(self):
        for method in "", "config { fragments: 2 }":
            predicted, simulated = without_stages(
                config_for(
                    "nic_gbps: 0.1",
                    "fixed_ms: 5 bucket { mb: 1 }",
                    f"""
                workers: 4 workers_per_node: 1 algorithm {{ name: "diloco" {method} }}
                local_parameters: "x0" mixing {{ every_steps: 2 }}
                train {{ local_batch_size: 1 max_steps: 4 }}""",
                    mode="NUMERIC",
                )
            )
            self.assertAlmostEqual(predicted / simulated, 1, delta=0.05)

    def test_slow_start_costs_the_same_in_the_simulator(self):
        def step_ms(window):
            return self.agrees(
                config_for(
                    'nic_gbps: 8 site { name: "a" nodes: 2 latency_us: 50000 } ' + window,
                    "fixed_ms: 4000 activation_mb: 100 bucket { mb: 1 }",
                    """
                workers: 2 workers_per_node: 1 algorithm { name: "allreduce" }
                pipeline { stages: 2 } train { local_batch_size: 1 max_steps: 3 }""",
                )
            )

        # In each direction, windows of 10, 20 and 40 MB leave the rest of their 100 ms unused.
        self.assertAlmostEqual(
            step_ms("tcp_initial_window_mb: 10") - step_ms(""), 2 * (90 + 80 + 60), delta=1
        )

    def test_what_is_left_aside_is_told(self):
        config = config_for(
            "nic_gbps: 1",
            "fixed_ms: 5 bucket { mb: 1 }",
            """
            workers: 4 workers_per_node: 1 algorithm { name: "local_sgd" }
            conditions { sampled_workers: 2 } mixing { every_steps: 2 }
            train { local_batch_size: 1 max_steps: 4 }""",
            mode="NUMERIC",
        )
        note = "the prediction leaves conditions aside"
        flag = "--config=" + starling.write(config)
        self.assertIn(note, run("predict", flag).out)
        self.assertIn(note, run("advise", flag, "--json").err)
        _, directory = starling.train(config, binary=starling.LIGHT_BINARY)
        with open(os.path.join(directory, "prediction.json"), encoding="utf-8") as file:
            self.assertIn(note, json.load(file)["notes"][0])


if __name__ == "__main__":
    unittest.main(verbosity=2)
