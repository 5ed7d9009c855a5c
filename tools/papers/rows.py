"""The papers behind Starling: each claim with its task, its control and its criterion.

Commit a change to these, or to a sweep, before running it. Stored results stop counting once their
task or criteria change (results.py).
"""

import dataclasses

from tools.papers.verdict import Claim, Comparison


@dataclasses.dataclass(frozen=True)
class Paper:
    name: str  # for the command line
    method: str
    source: str  # in Markdown
    sweep: str  # file below experiments/
    kind: str  # of the task, in a few words
    task: str
    claims: tuple[Claim, ...]
    metric: str = "eval_loss"  # of summary.json
    measure: str = "test loss"  # what the page calls it
    ratio: bool = True  # whether arms are compared by ratios, or by differences
    beside: tuple[Comparison, ...] = ()  # comparisons that are shown, but decide nothing
    untried: tuple[tuple[str, str], ...] = ()  # a claim, and the reason why no sweep tests it
    bytes_matter: bool = False
    limits: str = ""  # what else a reader needs to judge the verdicts


def versus(arm: str, reference: str) -> Comparison:
    return Comparison(f"{arm} vs. {reference}", (arm,), (reference,))


def _source(title: str, arxiv: str, year: str) -> str:
    return f"[{title}](https://arxiv.org/abs/{arxiv}), {year}."


def _sweep(name: str) -> str:
    return f"recipes/claims/{name}.sweep.textproto"


def _at(method: str, steps: int) -> str:
    return f"{method}, {steps:,} steps"


def _matches_all_reduce(steps: int) -> Claim:
    reference = _at("all-reduce", steps)
    return Claim(
        f"AccumAdam over AER matches all-reduce Adam after {steps:,} steps.",
        Comparison(
            f"AccumAdam vs. all-reduce, {steps:,} steps", (_at("AccumAdam", steps),), (reference,)
        ),
        Comparison(
            f"all-reduce, {steps // 2:,} vs. {steps:,} steps",
            (_at("all-reduce", steps // 2),),
            (reference,),
        ),
        high=1.01,
    )


def _gap_change(short: int, long: int) -> Comparison:
    return Comparison(
        f"AccumAdam's ratio, {long:,} vs. {short:,} steps",
        (_at("AccumAdam", long), _at("all-reduce", short)),
        (_at("all-reduce", long), _at("AccumAdam", short)),
    )


def _linear_speedup(method: str) -> Claim:
    return Claim(
        f"With 16 workers, {method} needs at most a twelfth of the steps of one.",
        versus(method, "1 worker"),
        versus("no mixing", "1 worker"),
        high=1,
    )


def _suffers_less(label: str, arm: str) -> Comparison:
    return Comparison(label, ("min-cut", arm), ("min-cut, 1 fails", "RandomTMA"))


def _beats_min_cut(task: str) -> tuple[Claim, ...]:
    return tuple(
        Claim(
            f"{task}, a random partition of {parts} beats min-cut.",
            versus(arm, "min-cut"),
            versus("RandomTMA, 3 fail", "min-cut"),
            low=0.01,
        )
        for arm, parts in (("RandomTMA", "nodes"), ("SuperTMA", "clusters"))
    )


RANDOM_TMA = _source(
    "Simplifying distributed neural network training on massive graphs", "2305.09887", "2023"
)
PRACTICE = _source("From promise to practice", "2410.11998", "ICLR 2025")
UNREAD = "The implementation is not checked against the paper's text."
SMALL_MLP = "An MLP learns 64 Gaussian classes."
SPEEDUP = (
    "One worker takes 3,840 steps, and 16 workers take 320, with one example each per step. So "
    "three quarters of the ideal speedup count as linear. All-reduce shows whether the task "
    "allows that. The theorems promise the speedup only after a transient, which may outlast "
    "these runs."
)

PAPERS = [
    Paper(
        "practice",
        "AER",
        PRACTICE,
        _sweep("practice"),
        "simulator",
        "Four simulated nodes of four workers on gigabit Ethernet exchange a model of the size of "
        "Transformer base, with 100 ms of compute per step. The control gossips over the complete "
        "graph, which has all-reduce's traffic.",
        (
            Claim(
                "In Starling's model of time, steps over AER are faster on a slow network.",
                versus("AER", "all-reduce"),
                versus("complete graph", "all-reduce"),
                high=0.9,
            ),
        ),
        metric="sim_step_ms",
        measure="simulated ms per step",
        beside=(versus("one-peer exponential graph", "all-reduce"),),
        untried=(
            (
                "On GPU clusters, steps over AER are faster than with all-reduce.",
                "No GPU cluster was used, and Starling's own model of time cannot confirm a "
                "measurement. [Emulated networks](../tests/netcluster/README.md) show how far "
                "that model errs.",
            ),
        ),
    ),
    Paper(
        "accum_adam",
        "AccumAdam",
        PRACTICE,
        _sweep("accum_adam_length"),
        "MLP, synthetic",
        "An MLP with two hidden layers learns 512 Gaussian classes in one pass over fresh "
        "examples. Four nodes of two workers, with batches of 4, gossip in the paper's order AWC. "
        "The authors' configs give the betas of both methods, 0.9 and 0.999, and the window of 4. "
        "All-reduce is computed as one worker on the same global batches, which differs only by "
        "rounding. The control is all-reduce with half the steps: it fails only where the task "
        "has not saturated.",
        tuple(_matches_all_reduce(steps) for steps in (400, 3200, 25600)),
        beside=(_gap_change(400, 3200), _gap_change(3200, 25600)),
        limits="In a separate NumPy simulation, the window causes most of the gap after 400 "
        "steps: one worker without gossip shows it too. [Tuning "
        "AccumAdam](choosing.md#tuning-accumadam) explains why.",
    ),
    Paper(
        "ravnest",
        "Ravnest",
        _source(
            "Decentralized asynchronous training on heterogeneous devices", "2401.01728", "2024"
        ),
        _sweep("ravnest"),
        "MLP, Fashion-MNIST",
        "Eight simulated machines train an MLP of eight layers on Fashion-MNIST, in pipelines "
        "with stale gradients and batches of 4. As one cluster they take 1,152 steps, and as four "
        "clusters 384, averaging every 16. So three quarters of the ideal speedup count as "
        "linear. Four clusters also have shorter pipelines, and so fresher gradients. All-reduce "
        "without pipelines, with the same steps, shows whether the task allows the speedup.",
        (
            Claim(
                "Four asynchronous pipelines need at most a third of the steps of one.",
                versus("4 clusters", "1 cluster"),
                versus("4 clusters, never averaged", "1 cluster"),
                high=1,
            ),
        ),
        beside=(versus("all-reduce of 4 workers", "1 worker"),),
        limits="The authors' code can also average the optimizer's state, which Starling does "
        "not. Their examples are ResNet-50, Inception-V3 and BERT, none of which is tested here.",
    ),
    Paper(
        "ist",
        "Independent subnetwork training",
        _source(
            "Towards a better theoretical understanding of independent subnetwork training",
            "2306.16484",
            "2023",
        ),
        _sweep("ist_bias"),
        "quadratic",
        "Ten workers have different quadratics, as in the paper's theorem. The step size falls "
        "tenfold, and the run is ten times as long. The control is gossip on a ring, whose bias "
        "vanishes with the step size.",
        (
            Claim(
                "Training a subnetwork per worker (IST) has a bias that smaller steps do not "
                "remove.",
                Comparison(
                    "IST, small vs. large steps",
                    ("IST, step size 0.005",),
                    ("IST, step size 0.05",),
                ),
                Comparison(
                    "gossip, small vs. large steps",
                    ("gossip, step size 0.005",),
                    ("gossip, step size 0.05",),
                ),
                low=0.5,
            ),
        ),
        measure="loss above the optimum",
        limits="This tests the theory, not the method's use on wide networks. `ist` takes no "
        "Python model, and its [row in the leaderboard](leaderboard.md#iid-data) has far fewer "
        "neurons than it is meant for.",
    ),
    Paper(
        "random_tma",
        "RandomTMA and SuperTMA",
        RANDOM_TMA,
        _sweep("random_tma"),
        "GCN, Cora",
        "Four workers train a GCN on their parts of Cora for 200 steps, and average every 10. The "
        "paper predicts links on far larger graphs, and this classifies nodes; [its own "
        "task](#randomtma-on-link-prediction) follows. The cost of a failure is the accuracy lost "
        "when a worker's part is missing. In the control, three of four random parts are missing.",
        (
            *(
                Claim(
                    f"{label} beats a min-cut partition.",
                    versus(arm, "min-cut"),
                    versus("RandomTMA, 3 fail", "min-cut"),
                    low=0.01,
                )
                for arm, label in (
                    ("RandomTMA", "A random partition of nodes"),
                    ("SuperTMA", "A random partition of clusters"),
                )
            ),
            Claim(
                "A random partition of nodes suffers less from a worker failure.",
                _suffers_less("cost of 1 failure, min-cut vs. RandomTMA", "RandomTMA, 1 fails"),
                _suffers_less("the same vs. RandomTMA's cost of 3", "RandomTMA, 3 fail"),
                low=0.01,
            ),
        ),
        metric="eval_accuracy",
        measure="test accuracy",
        ratio=False,
    ),
    Paper(
        "random_tma_links",
        "RandomTMA on link prediction",
        RANDOM_TMA,
        _sweep("random_tma_links"),
        "GCN, Cora",
        "This is the paper's own task. Four workers train a GCN for 400 steps and average every "
        "10, all with the untuned learning rate 0.01. Each test edge is ranked among 100 negative "
        "samples. A node of Cora has four neighbours, and a random partition keeps a quarter of "
        "the training edges. In the control, three of four random parts are missing.",
        _beats_min_cut("At link prediction"),
        metric="eval_mrr",
        measure="test MRR",
        ratio=False,
        limits="The authors' encoders have LayerNorm and PReLU, which `gcn` lacks. Starling has "
        "neither RGCN for typed edges nor the baseline LLCG.",
    ),
    Paper(
        "random_tma_dense",
        "RandomTMA on a denser graph",
        RANDOM_TMA,
        _sweep("random_tma_dense"),
        "GCN, synthetic graph",
        "Link prediction as above, on a stochastic block model of 2,048 nodes in 64 communities, "
        "with 35 neighbours per node. The graph is synthetic, and its edges depend on nothing but "
        "the communities.",
        _beats_min_cut("At link prediction on a denser graph"),
        metric="eval_mrr",
        measure="test MRR",
        ratio=False,
    ),
    Paper(
        "mc_dsgt",
        "MC-DSGT",
        _source(
            "Optimal complexity in non-convex decentralized learning over time-varying networks",
            "2211.00533",
            "2022",
        ),
        _sweep("mc_dsgt"),
        "MLP, synthetic",
        SMALL_MLP
        + " Sixteen workers have non-IID data, and mix over a star whose center moves. Plain "
        "gradient tracking takes 512 steps of one round. MC-DSGT takes 128 steps of four rounds, "
        "with batches four times as large. The control has these steps and batches, but one round "
        "per step. The paper's claim is about worst-case bounds.",
        tuple(
            Claim(
                f"For the same rounds and gradients, {form} beats plain gradient tracking.",
                versus(form, "plain tracking"),
                versus("accumulation alone", "plain tracking"),
                high=0.99,
            )
            for form in ("MC-DSGT", "sequential MC-DSGT")
        ),
        limits="Neither form is checked against the paper's text. MC-DSGT is reconstructed from "
        "the abstract, and mixes the tracker before the new gradient is added. [The sequential "
        "form](../optim/algorithms/gradient_tracking/README.md#sequential-exchanges) is meant to "
        "be the published one, and mixes the tracker afterwards.",
        untried=(
            (
                "With contraction factor beta, any method needs on the order of 1 / (1 - beta) "
                "rounds.",
                "No experiment can show a lower bound.",
            ),
        ),
    ),
    Paper(
        "dtfm",
        "DT-FM",
        _source(
            "Decentralized training of foundation models in heterogeneous environments",
            "2206.01288",
            "NeurIPS 2022",
        ),
        _sweep("dtfm"),
        "simulator",
        "On the paper's worldwide network, 64 simulated workers train GPT-3 XL in eight stages. "
        "They are listed in one random order, so that ranks say nothing about regions. The "
        "control places them in that order. A pipeline per region is what one would choose by "
        "hand.",
        (
            Claim(
                "In Starling's model of time, the search finds a faster placement than chance.",
                versus("search", "random placement"),
                versus("listed order", "random placement"),
                high=0.9,
            ),
        ),
        metric="sim_step_ms",
        measure="simulated ms per step",
        beside=(versus("search", "a pipeline per region"),),
        untried=(
            (
                "Worldwide training is 4.8 times as fast as with Megatron.",
                "Starling has no tensor parallelism, and does not simulate Megatron.",
            ),
        ),
        limits="These times are simulated, with an assumed compute time. Between regions the "
        "authors measured much longer steps than Starling predicts. Its model of time is [checked "
        "against their measurements](benchmarks.md#accuracy) only on uniform links, and the "
        "search [on emulated networks](benchmarks.md#pipeline-parallelism). The search gains "
        "nothing over a pipeline per region here. It minimizes a communication cost, so [another "
        "placement can be faster](../cluster/pipeline/placements/dtfm/README.md).",
    ),
    Paper(
        "consensus_control",
        "Consensus control",
        _source("Consensus control for decentralized deep learning", "2102.04828", "ICML 2021"),
        _sweep("consensus_control"),
        "quadratic",
        "Sixteen workers on a ring have different noisy quadratics, for which the paper's "
        "critical distance can be computed: 0.39. This checks its theorem, and not its results on "
        "deep networks. The control is gossip with one round per step.",
        (
            Claim(
                "Below the critical consensus distance, gossip converges like all-reduce.",
                versus("distance at most 0.39", "all-reduce"),
                versus("gossip", "all-reduce"),
                high=1.05,
            ),
        ),
        measure="loss above the optimum",
        beside=(versus("distance at most 4", "all-reduce"),),
        limits=UNREAD,
    ),
    Paper(
        "consensus_phases",
        "Consensus control by phase",
        _source("Consensus control for decentralized deep learning", "2102.04828", "ICML 2021"),
        _sweep("consensus_phases"),
        "MLP, synthetic",
        "Sixteen workers on a ring learn 64 Gaussian classes with label skew, for 256 steps. The "
        "first phase ends halfway, where the learning rate first drops. Each arm mixes 16 times "
        "per step in the phases that it names, and otherwise once. The control spends the same "
        "rounds on the later phases.",
        (
            Claim(
                "Only the first phase of training needs a small consensus distance.",
                versus("first phase", "all phases"),
                versus("later phases", "all phases"),
                high=1.05,
            ),
        ),
        beside=(versus("no phase", "all phases"),),
        limits=UNREAD
        + " The claim is about deep networks, and this one has two hidden layers. The number of "
        "rounds is fixed in place of the distance, and the learning rate is not tuned.",
    ),
    Paper(
        "dssfn",
        "dSSFN",
        _source(
            "A low complexity decentralized neural net with centralized equivalence",
            "2009.13982",
            "2020",
        ),
        _sweep("dssfn"),
        "SSFN, synthetic",
        "A network with three hidden layers learns 10 Gaussian classes, layer by layer, from 256 "
        "examples per worker. Starling [tracks the averages](../optim/algorithms/dssfn/README.md) "
        "of ADMM, where the paper restarts them in each iteration.",
        (
            Claim(
                "Decentralized layer-wise training reaches the centralized solution's loss.",
                versus("ring of 8", "1 worker with all data"),
                versus("8 workers that barely mix", "1 worker with all data"),
                low=0.995,
                high=1.005,
            ),
        ),
        limits=UNREAD
        + " The network has a fixed size here. It can also choose its size, and both ways have "
        "[results on Satimage](../optim/algorithms/dssfn/README.md#satimage). Growth is compared "
        "there with the authors' centralized code, which reaches its best accuracy only where its "
        "solver leaves the norm's bound unenforced. `predict` does not cover the method.",
    ),
    Paper(
        "d_adam",
        "D-Adam and CD-Adam",
        _source("Adaptive serverless learning", "2008.10422", "2020"),
        _sweep("d_adam"),
        "MLP, synthetic",
        f"{SMALL_MLP} {SPEEDUP} The topology is a ring. CD-Adam sends a tenth of the entries, and "
        "its consensus step size gamma is tuned together with the learning rate.",
        (_linear_speedup("D-Adam"), _linear_speedup("CD-Adam")),
        beside=(versus("all-reduce", "1 worker"),),
        bytes_matter=True,
        limits="Both rules are reconstructed from the paper's abstract. No code of the authors "
        "was found. The search skips values of gamma that the check before a run finds divergent, "
        "so it tried none above 0.46. In a separate NumPy simulation, a gamma of 0.5 has a ratio "
        "of 1.34, which also misses the criterion. D-Adam mixes in the order ATC and CD-Adam in "
        "AWC, so their gap is not that of compression alone: [the order matters](#linear-speedup) "
        "on this task. Both mix in every step, and their recipes in every second.",
    ),
    Paper(
        "quantized_push_sum",
        "Quantized push-sum",
        _source(
            "Quantized decentralized stochastic learning over directed graphs",
            "2002.09964",
            "ICML 2020",
        ),
        _sweep("quantized_push_sum"),
        "MLP, Fashion-MNIST",
        "Eight workers on a directed graph train an MLP on Fashion-MNIST with label skew, for 400 "
        "steps with learning rate 0.1. The paper sends five to ten times fewer bits, as 4 bits "
        "with their scales do.",
        (
            Claim(
                "On a directed graph, push-sum with 4 bits matches 32 bits.",
                versus("4 bits", "32 bits"),
                versus("2 bits, no error feedback", "32 bits"),
                high=1.01,
            ),
        ),
        bytes_matter=True,
        limits=UNREAD + " No code of the authors was found.",
    ),
    Paper(
        "more_workers",
        "Linear speedup",
        "D-PSGD and AD-PSGD (Lian et al., 2017 and 2018), MC-DSGT and quantized push-sum all "
        "claim it.",
        _sweep("more_workers"),
        "MLP, synthetic",
        f"{SMALL_MLP} {SPEEDUP} D-PSGD and AD-PSGD use a ring, and the others exponential graphs. "
        "AD-PSGD runs on backend `sim`, with equally fast workers and one average per gradient.",
        tuple(
            map(
                _linear_speedup,
                ("D-PSGD", "AD-PSGD", "MC-DSGT", "sequential MC-DSGT", "quantized push-sum"),
            )
        ),
        beside=(
            versus("all-reduce", "1 worker"),
            versus("D-PSGD with AWC", "1 worker"),
            versus("AD-PSGD", "D-PSGD with AWC"),
        ),
        limits="[MC-DSGT's two forms](#mc-dsgt) send the same bytes. In the sequential one a "
        "gradient passes four rounds in its step, which average exactly on this graph. The graph "
        "of quantized push-sum is doubly stochastic, so its weights stay 1. AD-PSGD's gap comes "
        "from stale gradients. It never waits, so each gradient is taken before the worker's last "
        "update is averaged, which the published recursion allows. Synchronous gossip does the "
        "same in the order AWC, and has about the same loss and learning rate. The verdict on "
        "D-PSGD is that of the better order, ATC. A separate NumPy simulation agrees on "
        "all-reduce and D-PSGD, whose ratio there falls from 1.28 to 1.09 with four times the "
        "steps. In another, with two seeds and three rates, AD-PSGD has 1.94 with stale gradients "
        "and 1.26 with fresh ones.",
    ),
]
