"""What a user types and sees when nothing is wrong."""

import json
import os
import re
import unittest

from tests import starling

QUICKSTART = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"],
                          "experiments", "configs", "quickstart.textproto")


def light(*args, **kwargs):
    """Runs the binary that starts in a moment."""
    return starling.run(*args, binary=starling.LIGHT_BINARY, **kwargs)


class UsageTest(unittest.TestCase):

    def test_help_fits_one_screen(self):
        for args in (["train", "--help"], ["list", "--help"],
                     ["verify", "--help"], ["describe", "--help"], ["doctor", "--help"]):
            result = light(*args)
            self.assertEqual(result.code, 0, args)
            lines = result.out.splitlines()
            self.assertLess(len(lines), 24, args)
            for line in lines:
                self.assertLessEqual(len(line), 80, line)

    def test_the_general_help_has_a_line_for_each_command_in_its_group(self):
        out = light("help").out
        self.assertEqual(light("--help").out, out)
        self.assertLessEqual(max(map(len, out.splitlines())), 80)
        _, *groups, _ = out.split("\n\n")
        for group in groups:
            self.assertRegex(group, r"\A[A-Z].*:(\n  \w+ +\w.*)+\Z")
        self.assertRegex(out, r"across sites:\n  sites .*\n  status .*\n  store ")
        for verb in re.findall(r"^  (\w+) ", out, re.MULTILINE):
            self.assertRegex(light("help", verb).out, r"\Ausage: starling %s\b" % verb)

    def test_a_directory_is_positional(self):
        home = starling.scratch()
        config = "--config=" + starling.write(starling.QUADRATIC)
        sweep = "--config=" + starling.write("base {%s}" % starling.QUADRATIC)
        elastic = ["--np=2", "--set=backend.name=tcp", "--set=min_workers=2"]
        for words, made in (
                (["train", "run", config], "run/summary.json"),
                (["train", config, "--resume", "run"], "run/summary.json"),
                (["train", "elastic", config, *elastic], "elastic/summary.json"),
                (["report", "run"], "run/report.html"),
                (["export", "run", "--out=model.safetensors"], "model.safetensors"),
                (["sweep", "sweep", sweep], "sweep/runs.csv")):
            result = light(*words, env={"BUILD_WORKING_DIRECTORY": home})
            self.assertEqual(result.code, 0, result.err)
            self.assertTrue(os.path.exists(os.path.join(home, made)), made)
        self.assertFalse(os.path.exists(os.path.join(home, "runs")))
        os.remove(os.path.join(home, "sweep/report.html"))
        self.assertEqual(light("report", os.path.join(home, "sweep")).code, 0)
        self.assertTrue(os.path.exists(os.path.join(home, "sweep/report.html")))
        for verb in "status", "store":
            self.assertEqual(light(verb, home).err, light(verb, "--site=" + home).err)
        self.assertIn("takes one directory", light("compare", "a", "--run_dir=b").err)

    def test_describe_finds_the_kind_of_a_name(self):
        for short, whole in (("diloco", "algorithm diloco"), ("cycle", "topology ring"),
                             ("laptop", "cluster laptop"), ("fedavg", "recipe federated/fedavg"),
                             ("methods/diloco", "recipe methods/diloco"),
                             ("method diloco", "recipe methods/diloco"),
                             ("sparseloco", "recipe methods/sparseloco")):
            result = light("describe", *short.split())
            self.assertEqual(result.code, 0, result.err)
            self.assertEqual(result.out, light("describe", *whole.split()).out)
        self.assertIn("describe recipe methods/diloco", light("describe", "diloco").err)
        self.assertEqual(light("describe", "topologies").out, light("list", "topology").out)

    def test_list_methods_prints_their_recipes(self):
        def names(word):
            return re.findall(r"^  (\S+)", light("list", word).out, re.MULTILINE)

        self.assertIn("methods/diloco", names("methods"))
        self.assertEqual(names("methods"),
                         [name for name in names("recipes") if name.startswith("methods/")])

    def test_a_name_that_is_nearly_right_gets_the_right_one(self):
        sweep = light("sweep", "--dry_run", "--config=" + starling.write('base_file: "diloco"'))
        self.assertIn('did you mean "methods/diloco"?', sweep.err)
        for words, advice in (
                (["train", "--config=diloco"], 'did you mean "methods/diloco"?'),
                (["verify", "--config=methods/fedavg"], 'did you mean "federated/fedavg"?'),
                (["sweep", "--config=diloco"], 'base_file: "methods/diloco"'),
                (["describe", "sparsloco"], 'did you mean "methods/sparseloco"?'),
                (["describe", "algorithm", "sparseloco"], "describe recipe methods/sparseloco"),
                (["describe", "python"], "describe algorithm python"),
                (["list", "metods"], 'did you mean "methods"?')):
            result = light(*words)
            self.assertEqual(result.code, 2, words)
            self.assertIn(advice, result.err)

    def test_no_verb_is_wrong_usage(self):
        result = light()
        self.assertEqual(result.code, 2)
        self.assertIn("usage: starling COMMAND", result.err)

    def test_list_names_every_kind(self):
        out = light("list").out
        for kind in ("algorithm", "backend", "cluster", "dataset", "metric_sink", "model", "optimizer",
                     "partition", "placement", "recipe", "schedule", "topology"):
            self.assertIn("\n" + kind + "\n", "\n" + out)
        self.assertEqual(light("list", "topologies").out, light("list", "topology").out)
        only = light("list", "topology").out
        self.assertIn("ring", only)
        self.assertNotIn("accum_adam", only)

    def test_list_says_what_a_cluster_is(self):
        out = " ".join(light("list", "cluster").out.split())
        self.assertIn("laptop Laptops with eight workers each, on an office's gigabit Ethernet.", out)
        self.assertIn("a hundred times as fast as across. Assumed, not measured. t4_infiniband", out)

    def test_describe_prints_fields_with_defaults(self):
        out = light("describe", "optimizer", "accum_adam").out
        self.assertIn("window", out)
        self.assertIn("default 4", out)

    def test_describe_cluster_prints_its_figures(self):
        out = light("describe", "cluster", "laptop").out
        self.assertIn("nic_gbps: 1\n", out)
        self.assertIn("assumed, not measured", out)
        self.assertIn("of a machine's NIC", out)

    def test_describe_experiment_prints_the_switches(self):
        out = light("describe", "experiment").out
        for field in ("workers_per_node", "global_batch_size", "every_steps", "at least 1",
                      "keep", "stages"):
            self.assertIn(field, out)
        for line in out.splitlines():
            self.assertLessEqual(len(line), 80, line)

    def test_describe_topology_as_json(self):
        result = light("describe", "topology", "alternating_exp_ring", "--workers=8",
                       "--workers_per_node=2", "--json")
        self.assertEqual(result.code, 0, result.err)
        described = json.loads(result.out)
        self.assertEqual(described["workers"], 8)
        self.assertEqual(described["period"], 4)
        self.assertEqual(len(described["rounds"]), 4)
        self.assertTrue(described["exact"])
        self.assertTrue(described["symmetric"])
        self.assertTrue(described["doubly_stochastic"])
        self.assertAlmostEqual(described["rho_period"], 0, places=9)
        for edges in described["rounds"]:
            received = [0.0] * 8
            for edge in edges:
                received[edge["to"]] += edge["weight"]
            for total in received:
                self.assertAlmostEqual(total, 1, places=12)

    def test_describe_topology_fits_the_terminal(self):
        for name in ("ring", "aer", "complete", "exp2", "torus", "base_graph"):
            result = light("describe", "topology", name, "--workers=8", "--workers_per_node=4")
            self.assertEqual(result.code, 0, result.err)
            for line in result.out.splitlines():
                self.assertLessEqual(len(line), 80, line)

    def test_describe_shows_the_config_of_a_topology_that_needs_one(self):
        for name, field in (("from_file", "directed"), ("sequence", "part")):
            result = light("describe", "topology", name)
            self.assertEqual(result.code, 2)
            self.assertIn('topology "%s" needs ' % name, result.err)
            self.assertRegex(result.out, r"\n  %s  +" % field)

    def test_doctor_says_what_is_there(self):
        result = starling.run("doctor")
        self.assertEqual(result.code, 0)
        for word in ("processor", "libtorch", "vector level", "CUDA", "fashion_mnist"):
            self.assertIn(word, result.out)

    def test_dry_run_of_the_quickstart_prints_plan_and_trains_nothing(self):
        directory = os.path.join(starling.scratch(), "run")
        result = starling.run("train", "--config=" + QUICKSTART, "--dry_run",
                              "--run_dir=" + directory)
        if "dataset-fashion-mnist" in result.err:
            self.skipTest("Fashion-MNIST is not installed")
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("# arm allreduce", result.out)
        self.assertIn("[type.googleapis.com/starling.AccumAdamConfig]", result.out)
        self.assertIn('takes no topology: "alternating_exp_ring" is dropped', result.out)
        self.assertFalse(os.path.exists(directory))

    def test_flags_accept_dashes_and_separate_values(self):
        directory = os.path.join(starling.scratch(), "run")
        result = light("train", "-config", starling.write(starling.QUADRATIC), "--run-dir",
                       directory, "--cores", "1", "--set", "seed=9")
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(starling.summary(directory)["status"], "done")

    def test_relative_paths_start_where_the_user_stands(self):
        home = starling.scratch()
        os.rename(starling.write(starling.QUADRATIC), os.path.join(home, "bowl.textproto"))
        result = light("train", "--config=bowl.textproto", env={"BUILD_WORKING_DIRECTORY": home})
        self.assertEqual(result.code, 0, result.err)
        path = result.out.strip().splitlines()[-1].split("results: ")[1]
        self.assertTrue(path.startswith(os.path.join(home, "runs", "bowl")), path)
        self.assertTrue(os.path.exists(os.path.join(path, "summary.json")))


if __name__ == "__main__":
    unittest.main()
