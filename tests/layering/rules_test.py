"""Each rule, on small trees made up for it: one that keeps it and one that breaks it."""

import os
import tempfile
import unittest

from tests.layering import engine, rules


class RulesTest(unittest.TestCase):
    def tree(self, files):
        root = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))
        for path, text in files.items():
            full = os.path.join(root, path)
            os.makedirs(os.path.dirname(full), exist_ok=True)
            with open(full, "w", encoding="utf-8") as file:
                file.write(text)
        return rules.Tree(root)

    def expect(self, rule, files, *problems):
        self.assertEqual(rule(self.tree(files)), list(problems))

    def test_directions_downwards_are_fine(self):
        self.expect(rules.include_directions, {
            "core/a.cc": '#include "core/a.h"\n#include <vector>\n',
            "optim/a.cc": '#include "core/a.h"\n#include "topology/t.h"\n#include "comm/c.h"\n',
            "comm/backends/sim/a.cc": '#include "cluster/c.h"\n',
            "experiments/a.cc": '#include "models/model.h"\n',
            "tests/a.cc": '#include "experiments/driver.h"\n',
        })

    def test_directions_upwards_are_named(self):
        self.expect(
            rules.include_directions, {
                "core/a.cc": '// A comment.\n#include "topology/t.h"\n',
                "comm/backends/threads/a.cc": '#include "cluster/c.h"\n',
                "experiments/a.cc": '#include "tests/t.h"\n',
            },
            "comm/backends/threads/a.cc:1: comm/ may not include cluster/c.h; it may include comm, core, "
            "topology",
            "core/a.cc:2: core/ may not include topology/t.h; it may include core",
            "experiments/a.cc:1: experiments/ may not include tests/t.h; it may include cluster, "
            "comm, core, data, experiments, models, optim, topology")

    def test_rooms_are_built_on_those_below(self):
        self.expect(
            rules.room_directions, {
                "experiments/driver.cc": '#include "experiments/commands/commands.h"\n',
                "experiments/record/a.cc": '#include "experiments/plan/p.h"\n#include "core/a.h"\n',
                "experiments/plan/a.cc": '#include "experiments/record/r.h"\n',
                "experiments/attic/a.cc": "",
            },
            "experiments/attic/a.cc:1: experiments/attic is no room of rules.py (ROOMS)",
            "experiments/plan/a.cc:1: experiments/plan may not include experiments/record/r.h; it may "
            "include output, plan")

    def test_the_engine_reaches_no_monitor_by_any_path(self):
        files = {
            "python/engine/BUILD": 'f(name = "engine", deps = [":a"])\n'
                                   'f(name = "a", deps = ["//experiments/plan:mixing_plan", "//comm/r"])',
            "comm/r/BUILD": 'f(name = "r")\nf(name = "r_test", deps = ["//data:dataset"])',
            "optim/p/BUILD": 'plugin_library(name = "p", test_deps = ["//models:model"])',
        }
        self.expect(engine.stands_alone, files)
        files["comm/r/BUILD"] = 'f(name = "r", deps = ["//experiments/monitor"])'
        files["optim/p/BUILD"] = 'plugin_library(name = "p", deps = ["//data/parts:open"])'
        self.expect(
            engine.stands_alone, files,
            "optim/p/BUILD:1: the engine may not link //data/parts:open: //optim/p:p -> "
            "//data/parts:open",
            "comm/r/BUILD:1: the engine may not link //experiments/monitor:monitor: "
            "//python/engine:engine -> //python/engine:a -> //comm/r:r -> //experiments/monitor:monitor")
        self.expect(engine.stands_alone, {}, "python/engine/BUILD:1: there is no //python/engine:engine")

    def test_the_tour_leads_from_file_to_file(self):
        files = {
            "docs/architecture.md":
                "1. `core/a` begins\n2. `core/b` goes on\n3. `comm/x/x` is a plug-in\n"
                "4. `core/c` stands alone\n5. `core/d` is gone\n",
            "core/a.cc": '#include "core/b.h"\n#include "comm/backend.h"\n',
            "core/b.h": "",
            "comm/x/x.cc": '#include "comm/backend.h"\n',
            "core/c.h": "",
        }
        self.expect(rules.tour, files, "docs/architecture.md:4: nothing before it leads to core/c",
                    "docs/architecture.md:5: there is no core/d.h")

    def test_only_the_deployment_knows_a_site(self):
        advice = " tells a site from a shared directory; ask the Deployment"
        self.expect(
            rules.deployment_decided_once, {
                "experiments/commands/train_command.cc": "BecomeSite(folder);",
                "experiments/fault_tolerance/deployment.cc": "SiteFolder site;",
                "experiments/fault_tolerance/session.cc": "if (launcher == kSiteLauncher) {}",
                "experiments/launch/a.h": "const SiteFolder* OwnSite();",
            },
            "experiments/fault_tolerance/session.cc:1: kSiteLauncher" + advice,
            "experiments/launch/a.h:1: SiteFolder" + advice)

    def test_torch_outside_models(self):
        self.expect(
            rules.torch_only_in_models, {
                "models/a.cc": "#include <torch/torch.h>\n",
                "optim/a.cc": "#include <ATen/Parallel.h>\n",
            },
            "optim/a.cc:1: only models/ may include LibTorch (ATen/Parallel.h); go through "
            "models/model.h")

    def test_branch_on_wording(self):
        self.expect(
            rules.no_branch_on_wording, {
                "core/a.cc": '\nif (absl::StrContains(\n    made.status().message(), "no")) {}',
                "core/a_test.cc": 'if (status.message() == "no") {}',
                "core/b.cc": 'if (absl::StrContains(status.message(), "Invalid job id")) {}',
            },
            "core/a.cc:2: depends on the wording of a message; use a status code or a payload")

    def test_debug_text(self):
        self.expect(
            rules.no_debug_text, {
                "core/a.cc": "return origin.ShortDebugString();",
                "core/a_test.cc": 'SCOPED_TRACE(a.DebugString());\nEXPECT_EQ(a.DebugString(), "");',
            },
            "core/a.cc:1: DebugString differs between versions of protobuf; use TextFormat",
            "core/a_test.cc:2: DebugString differs between versions of protobuf; use TextFormat")

    def test_external_labels(self):
        self.expect(
            rules.external_labels, {
                "third_party/x/BUILD": 'alias(actual = "@x//:x")',
                "core/BUILD": '\nf(deps = ["@com_google_protobuf//:any_proto", "@glog//:glog"])',
                "core/p.bzl": 'load("@starling//core:plugin.bzl", "f")',
                "WORKSPACE": 'load("@x//:x.bzl", "x")',
            },
            "core/BUILD:2: @glog//:glog belongs behind a target of //third_party")

    def test_third_party_deps_are_per_target(self):
        build = '''
cc_library(name = "a", srcs = ["a.cc"], deps = ["//third_party/absl"])
cc_library(name = "b", srcs = ["b.cc"], deps = ["//third_party/glog"])
'''
        source = '#include "absl/strings/str_cat.h"\n#include "glog/logging.h"\n'
        self.expect(
            rules.third_party_deps, {
                "core/BUILD": build,
                "core/a.cc": source,
                "core/b.cc": source,
                "core/c.cc": source,
            },
            'core/a.cc:2: glog/logging.h needs "//third_party/glog" in the deps of its target in '
            "core/BUILD",
            'core/b.cc:1: absl/strings/str_cat.h needs "//third_party/absl" in the deps of its '
            "target in core/BUILD",
            "core/c.cc:1: no target in core/BUILD has this file")

    def test_third_party_deps_of_a_plugin(self):
        build = ('plugin_library(name = "p", srcs = ["p.cc"], interface = "//optim:algorithm",\n'
                 '    deps = ["//third_party/hwy"], test_deps = ["//third_party/glog"])')
        self.expect(
            rules.third_party_deps, {
                "optim/p/BUILD": build,
                "optim/p/p.cc": '#include "hwy/highway.h"\n#include "glog/logging.h"\n',
                "optim/p/p_test.cc": '#include "gtest/gtest.h"\n#include "glog/logging.h"\n',
            },
            'optim/p/p.cc:2: glog/logging.h needs "//third_party/glog" in the deps of its target '
            "in optim/p/BUILD")

    def test_plugins_keep_their_headers(self):
        plugin = 'plugin_library(name = "%s")'
        self.expect(
            rules.plugins_stand_alone, {
                "optim/a/BUILD": plugin % "a",
                "optim/b/BUILD": plugin % "b",
                "optim/a/a.cc": '#include "optim/a/a.h"\n#include "optim/algorithm.h"\n',
                "optim/b/b.cc": '#include "optim/a/a.h"\n',
                "tests/t.cc": '#include "optim/a/a.h"\n',
            },
            "optim/b/b.cc:1: optim/a/a.h belongs to a plug-in; include its interface")

    def test_plugin_folders(self):
        self.expect(
            rules.plugin_folders_complete, {
                "optim/a/BUILD": 'plugin_library(name = "a")',
                "optim/a/a_test.cc": "",
                "optim/b/BUILD": 'plugin_library(name = "b")',
                "optim/b/README.md": "",
            },
            "optim/a/BUILD:1: a plug-in's folder needs README.md",
            "optim/b/BUILD:1: a plug-in's folder needs b_test.cc")

    def test_packages_listed(self):
        self.expect(
            rules.packages_listed, {
                "third_party/debian-packages.txt": "# Libraries.\nliba-dev\n",
                "third_party/r.bzl": 'f(\n    package = "liba-dev libb-dev",\n)\n',
            },
            "third_party/r.bzl:2: libb-dev is not in third_party/debian-packages.txt")

    def test_build_output_is_not_looked_at(self):
        tree = self.tree({"bazel-bin/core/a.cc": "", "core/a.cc": "", "third_party/x/x.cc": ""})
        self.assertEqual(tree.sources(), ["core/a.cc"])


if __name__ == "__main__":
    unittest.main()
