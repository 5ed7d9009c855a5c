"""The papers behind Starling: what each claims, which sweep tries that, and what its numbers say.

A claim is tried by one or more findings. A finding is a sentence with numbers, and whether they agree
with the claim. The sentence is true in either case.
"""

import dataclasses
import typing

from experiments.output import figure


class NoNumber(Exception):
    """A sweep has not measured what a claim is judged by."""


class Numbers:
    """What a sweep has measured: means over its seeds."""

    def __init__(self, rows):
        self.rows = rows  # {"labels": what was varied, and a number by the name of each metric}

    def __call__(self, metric, *labels):
        """Returns the number of the combination whose labels begin with these."""
        wanted = [str(label) for label in labels]
        for row in self.rows:
            if row["labels"][:len(wanted)] == wanted and metric in row:
                return row[metric]
        raise NoNumber("there is no %s of %s" % (metric, ", ".join(wanted)))

    def line(self, metric, labels):
        """Returns the points (x, number) of a line, without those that have no number.

        `labels` maps x to the labels of its combination. The line has at least two points.
        """
        points = []
        for x, label in labels.items():
            try:
                points.append((x, self(metric, *label)))
            except NoNumber as missing:
                last = missing
        if len(points) < 2:
            raise last
        return points


@dataclasses.dataclass(frozen=True)
class Paper:
    name: str  # for the command line
    method: str
    title: str  # of the paper, shortened
    year: str  # and where it appeared, if that is known
    arxiv: str
    claim: str
    sweep: str  # file below experiments/
    metrics: tuple  # what of the sweep's numbers is kept
    look: typing.Callable  # Numbers -> (figure, findings)
    beside: tuple = ()  # names of papers whose numbers `look` gets as well


WORKERS = (1, 2, 4, 8, 16)


def falls(steps):
    """Returns how many times fewer steps the most workers need than one, and whether that is linear.

    `steps` are points (workers, steps). It counts as linear from three quarters of the workers on.
    """
    (least, first), (most, last) = steps[0], steps[-1]
    return first / last, first / last >= 0.75 * most / least


def _linear(points):
    """Returns a line that begins where the highest of the lines does, and falls as claimed."""
    x, y = max(points, key=lambda point: point[1])
    return [(other, y * x / other) for other in sorted({other for other, _ in points})]


def _practice(numbers):
    arms = ("All-Reduce", "Exp", "AER")
    slow = {arm: numbers("sim_step_ms", arm, "laptop") for arm in arms}
    fast = {arm: numbers("sim_step_ms", arm, "a100_infiniband") for arm in arms}
    return figure.bars("ms per step on gigabit Ethernet", list(slow.items()), "%.0f"), [
        (slow["AER"] < 0.99 * slow["All-Reduce"],
         "On gigabit Ethernet a simulated step takes %.0f ms over AER, %.0f ms with all-reduce "
         "and %.0f ms over Exp." % (slow["AER"], slow["All-Reduce"], slow["Exp"])),
        (fast["AER"] < 0.99 * fast["All-Reduce"],
         "On InfiniBand it takes %.0f, %.0f and %.0f ms." % (
             fast["AER"], fast["All-Reduce"], fast["Exp"]))]


def _accum_adam(numbers):
    arms = {"All-Reduce": "All-Reduce", "AER, AWC": "AccumAdam, beta1 0.69",
            "AER, ATC": "AccumAdam, beta1 0.69, ATC", "AER, beta1 0.9": "AccumAdam"}
    losses = [(name, numbers("eval_loss", arm)) for name, arm in arms.items()]
    reduce, awc, atc, usual = (loss for _, loss in losses)
    return figure.bars("test loss after 400 steps", losses, "%.3f"), [
        (awc < 1.01 * reduce,
         "After 400 steps, AccumAdam's test loss differs from all-reduce's by %+.3f in the "
         "paper's order AWC, and by %+.3f with the usual beta1." % (awc - reduce, usual - reduce)),
        (atc < 1.01 * reduce,
         "In the order ATC it differs by %+.3f. [Tuning AccumAdam](accum_adam.md) explains why." % (atc - reduce))]


def _ravnest(numbers):
    names = {1: "1 cluster", 2: "2 clusters", 4: "4 clusters"}
    waits = numbers.line("steps_to_target", {x: (name, 1) for x, name in names.items()})
    flows = numbers.line("steps_to_target", {x: (name, 16) for x, name in names.items()})
    faster = numbers("sim_step_ms", "1 cluster", 1) / numbers("sim_step_ms", "1 cluster", 16)
    fewer, linear = falls(flows)
    return figure.lines("clusters", "steps to the target", {
        "rare flushes": flows, "flush in each step": waits, "linear": _linear(flows + waits)}), [
            (faster > 1.1, "With rare flushes, a pipeline takes %.1f times as many steps per second." % faster),
            (linear, "Four clusters need %.1f times fewer steps than one." % fewer)]


def _ist(numbers):
    parts = numbers("eval_loss", "ist")
    whole = numbers("eval_loss", "allreduce, random_k")
    return figure.bars("loss above the optimum", [("subnetworks", parts), ("whole model", whole)],
                       "%.2f"), [
                           (parts > 0.1 > 100 * whole,
                            "Subnetwork training ends %.2f above the optimal loss, and training "
                            "the whole model %.2f above it." % (parts, whole))]


def _random_tma(numbers):
    systems = {"random": "RandomTMA", "super": "SuperTMA", "pa": "PSGD-PA", "global": "whole graph"}
    trained = {"random": "random_tma", "super": "super_tma", "pa": "psgd_pa", "global": "global"}
    whole = {name: numbers("eval_accuracy", arm) for name, arm in trained.items()}
    lost = {name: numbers("eval_accuracy", name + "_lost") for name in systems}
    values = [(systems[name], whole[name]) for name in systems]
    values += [(systems[name] + ", one fails", lost[name]) for name in systems]
    worst = min(whole["random"], whole["super"])
    costs = {name: whole[name] - lost[name] for name in systems}
    return figure.bars("test accuracy", values, "%.2f"), [
        (worst > whole["pa"], "Test accuracy is %.2f with random nodes, %.2f with random clusters"
                              " and %.2f with a min-cut partition." % (whole["random"], whole["super"], whole["pa"])),
        (max(costs["random"], costs["super"]) < costs["pa"],
         "A worker failure costs %.2f, %.2f and %.2f." % (
             costs["random"], costs["super"], costs["pa"]))]


def _mc_dsgt(numbers):
    centers = {2: "8 centers", 4: "4 centers", 8: "2 centers", 16: "1 center"}  # by 1 / (1 - beta)

    def steps(label):
        return numbers.line("steps_to_target", {
            x: (label.format(centers=name, rounds=x),) for x, name in centers.items()})

    # Each step of MC-DSGT has as many rounds as 1 / (1 - beta) says, and of the others one.
    best = [(x, x * number) for x, number in steps("MC-DSGT, {centers}, {rounds} rounds")]
    tracking, gossip = steps("tracking, {centers}"), steps("gossip, {centers}")
    (least, fewest), (most, highest) = best[0], best[-1]
    ideal = [(x, fewest * x / least) for x in (least, most)]
    return figure.lines("1 / (1 - beta)", "rounds to the target", {
        "MC-DSGT": best, "one round per step": tracking, "gossip": gossip, "linear": ideal}), [
            (highest / fewest < 1.25 * most / least,
             "While 1 / (1 - beta) grows by a factor of %d, the rounds of MC-DSGT grow by %.1f, from %.0f to "
             "%.0f." % (most / least, highest / fewest, fewest, highest)),
            (all(number <= dict(other).get(x, number) for x, number in best for other in (tracking, gossip)),
             "Gossip needs %.0f to %.0f where all its runs reach the target." % (
                 gossip[0][1], gossip[-1][1]))]


def _dtfm(numbers):
    placements = {"dtfm": "DT-FM's search", "in_order": "in order", "by_stage": "stage by stage",
                  "random": "random"}
    seconds = {name: numbers("sim_step_ms", "worldwide", name) / 1000 for name in placements}
    chance = seconds["random"] / seconds["dtfm"]
    order = seconds["in_order"] / seconds["dtfm"]
    return figure.bars("seconds per step, worldwide", [
        (label, seconds[name]) for name, label in placements.items()], "%.0f"), [
            (chance > 1.1, "With the search, steps are %.1f times as fast as with random "
                           "placement." % chance),
            (order > 1.1, "They are %.1f times as fast as with workers in rank order. Megatron is"
                          " not simulated." % order)]


def _consensus_control(numbers):
    arms = {"allreduce": "All-Reduce", "distance at most 0.39": "at most 0.39",
            "distance at most 4": "at most 4", "gossip": "not controlled"}
    loss = {arm: numbers("eval_loss", arm) for arm in arms}
    near = loss["distance at most 0.39"]
    return figure.bars("loss above the optimum, by consensus distance", [
        (label, loss[arm]) for arm, label in arms.items()], "%.3f"), [
            (near < 1.05 * loss["allreduce"], "With distances up to the critical 0.39, the loss "
                                              "ends %.3f above its optimum, and with all-reduce "
                                              "%.3f." % (near, loss["allreduce"])),
            (loss["gossip"] > 1.5 * near, "Without control it is %.3f." % loss["gossip"])]


def _dssfn(numbers):
    arms = {"one worker with all data": "one worker", "2 neighbours": "2 neighbours",
            "4 neighbours": "4 neighbours", "6 neighbours": "6 neighbours"}
    accuracy = {arm: numbers("eval_accuracy", arm) for arm in arms}
    alone, *others = accuracy.values()
    apart = max(abs(other - alone) for other in others)
    return figure.bars("test accuracy", [(label, accuracy[arm]) for arm, label in arms.items()],
                       "%.4f"), [
                           (apart <= 0.002, "Test accuracy is %.4f with one worker, and within "
                                            "%.4f of that with eight." % (alone, apart))]


def _d_adam(numbers):
    lines = {arm: numbers.line("steps_to_target", {count: (arm, count) for count in WORKERS})
             for arm in ("D-Adam", "CD-Adam")}
    findings = []
    for arm, steps in lines.items():
        fewer, linear = falls(steps)
        findings.append((linear, "With 16 workers %s needs %.1f times fewer steps than with one." % (
            arm, fewer)))
    sent = {arm: numbers("bytes_to_target", arm, 16) for arm in lines}
    less = sent["D-Adam"] / sent["CD-Adam"]
    findings.append((less > 1.5, "CD-Adam sends %.1f times fewer bytes until then." % less))
    lines["linear"] = _linear(lines["D-Adam"] + lines["CD-Adam"])
    return figure.lines("workers", "steps to the target", lines), findings


def _quantized_push_sum(numbers):
    arms = ("32 bits", "8 bits", "4 bits")
    accuracy = {arm: numbers("eval_accuracy", arm) for arm in arms}
    sent = {arm: numbers("bytes_sent_per_worker", arm) / 1e6 for arm in arms}
    less = sent["32 bits"] / sent["4 bits"]
    return figure.bars("MB sent per worker", [(arm, sent[arm]) for arm in arms], "%.0f"), [
        (accuracy["4 bits"] > accuracy["32 bits"] - 0.005, "Test accuracy is %.3f with 4 bits, and %.3f "
         "with 32." % (accuracy["4 bits"], accuracy["32 bits"])),
        (less >= 5, "Workers send %.1f times fewer bytes." % less)]


def _more_workers(numbers):
    lines, findings, factors = {}, [], []
    for arm in dict.fromkeys(row["labels"][0] for row in numbers.rows):
        # What counts for Ravnest is the number of clusters, each of which has two workers.
        each = 2 if arm == "Ravnest" else 1
        steps = numbers.line("steps_to_target", {
            count // each: (arm, count) for count in WORKERS if count >= each})
        most = steps[-1][0]
        fewer, linear = falls(steps)
        lines[arm] = steps
        findings.append((linear, ""))
        factors.append("%.1f (%s%s)" % (fewer, arm, "" if most == 16 else ", with %d clusters" % most))
    lines["linear"] = _linear([point for line in lines.values() for point in line])
    findings.append((all(linear for linear, _ in findings),
                     "With 16 workers in place of one, steps fall by a factor of %s." % ", ".join(factors)))
    return figure.lines("workers", "steps to the target", lines), findings


PAPERS = [
    Paper("practice", "AER", "From promise to practice", "ICLR 2025", "2410.11998",
          "Steps over AER are faster than with all-reduce, most of all on slow networks.",
          "recipes/claims/practice.sweep.textproto", ("sim_step_ms",), _practice),
    Paper("accum_adam", "AccumAdam", "From promise to practice", "ICLR 2025", "2410.11998",
          "AccumAdam over AER matches the quality of all-reduce Adam.",
          "recipes/claims/accum_adam.sweep.textproto", ("eval_loss",), _accum_adam),
    Paper("ravnest", "Ravnest", "Decentralized asynchronous training on heterogeneous devices", "2024",
          "2401.01728",
          "Asynchronous pipelines have linear speedup in the number of clusters.",
          "recipes/claims/ravnest.sweep.textproto", ("steps_to_target", "sim_step_ms"), _ravnest),
    Paper("ist", "Independent subnetwork training",
          "Towards a better theoretical understanding of independent subnetwork training", "2023",
          "2306.16484",
          "Training a different subnetwork on each worker has a bias that does not vanish with "
          "the step size.",
          "recipes/claims/ist_bias.sweep.textproto", ("eval_loss",), _ist),
    Paper("random_tma", "RandomTMA and SuperTMA",
          "Simplifying distributed neural network training on massive graphs", "2023", "2305.09887",
          "Random graph partitions beat min-cut partitions, and suffer less from a worker "
          "failure.",
          "recipes/graphs/cora.sweep.textproto", ("eval_accuracy",), _random_tma),
    Paper("mc_dsgt", "MC-DSGT",
          "Optimal complexity in non-convex decentralized learning over time-varying networks", "2022",
          "2211.00533",
          "With a contraction factor of beta, any method needs on the order of 1 / (1 - beta) "
          "rounds, and this one nearly attains that.",
          "recipes/claims/mc_dsgt.sweep.textproto", ("steps_to_target",), _mc_dsgt),
    Paper("dtfm", "DT-FM",
          "Decentralized training of foundation models in heterogeneous environments", "NeurIPS 2022",
          "2206.01288",
          "An optimized placement of pipeline stages makes worldwide training 4.8 times as fast "
          "as Megatron.",
          "recipes/claims/dtfm.sweep.textproto", ("sim_step_ms",), _dtfm),
    Paper("consensus_control", "Consensus control",
          "Consensus control for decentralized deep learning", "ICML 2021", "2102.04828",
          "Below a critical consensus distance, gossip converges like all-reduce.",
          "recipes/claims/consensus_control.sweep.textproto", ("eval_loss",), _consensus_control),
    Paper("dssfn", "dSSFN", "A low complexity decentralized neural net with centralized equivalence",
          "2020", "2009.13982",
          "Decentralized layer-wise training finds the centralized solution.",
          "recipes/claims/dssfn.sweep.textproto", ("eval_accuracy",), _dssfn),
    Paper("d_adam", "D-Adam and CD-Adam", "Adaptive serverless learning", "2020", "2008.10422",
          "Decentralized Adam has linear speedup, also with compressed differences.",
          "recipes/claims/d_adam.sweep.textproto", ("steps_to_target", "bytes_to_target"), _d_adam),
    Paper("quantized_push_sum", "Quantized push-sum",
          "Quantized decentralized stochastic learning over directed graphs", "ICML 2020", "2002.09964",
          "On directed graphs, five to ten times fewer bits cost no accuracy.",
          "recipes/claims/quantized_push_sum.sweep.textproto",
          ("eval_accuracy", "bytes_sent_per_worker"), _quantized_push_sum),
]

# All that claim it, in one figure.
SHARED = Paper("more_workers", "Linear speedup", "", "", "",
               "Twice as many workers need half as many steps.",
               "recipes/claims/more_workers.sweep.textproto", ("steps_to_target",), _more_workers,
               beside=("d_adam",))
