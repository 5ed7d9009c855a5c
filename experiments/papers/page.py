"""Makes docs/reproductions.md and its figures of what the sweeps have measured."""

import math
import re
import textwrap

from experiments.output import figure
from experiments.papers import verdict
from experiments.papers.rows import PAPERS

PASSING_COLOUR = "#59a14f"

HEAD = """# Paper reproductions

    ./bazelw run //experiments:papers                 # tests all claims
    ./bazelw run //experiments:papers -- mc_dsgt      # tests one paper's
    ./bazelw run //experiments:papers -- --list       # lists the papers

Small sweeps test the claims of ten papers. The command runs or resumes them, and generates this page. The
tasks are far smaller than the papers', so they can refute no paper, and a claim that holds here may fail at scale.
%s
Each claim has one criterion, and a control that must fail it. Tasks, controls and criteria were committed before
the runs shown here. They were chosen with pilot runs of references and controls, and knowing how the methods did on
similar tasks. Some were [changed after results were seen](#changes-after-results-were-seen). Results are means over paired seeds, geometric for ratios, with 95 %% Student's t
intervals that are not corrected for the number of claims.

| verdict | meaning |
|---|---|
| yes, no | The whole interval meets the criterion, or none of it does. A method that diverges with any seed gets "no". |
| undecided | The interval contains the criterion's bound. |
| no verdict | The test shows nothing, for instance because the control's interval is not wholly outside the criterion. |
| not tried, not run | No sweep can test the claim, or its sweep has no results yet. |

AER is the alternating exponential ring, AWC the order adapt-while-communicating, and ATC adapt-then-combine.
The separate NumPy simulations that some sections mention are not in this repository.

## Verdicts
"""


CHANGES = """## Changes after results were seen

These tests are not blind. The table lists what was decided with results in view; the Git history of
`experiments/papers` and `experiments/recipes/claims` has the details. Results without a unit are ratios of test loss.

| claims | what had been seen | what changed |
|---|---|---|
| all | A first set of tests had no controls, and criteria that were chosen after its numbers. It called every claim reproduced, wholly or in part. | Tasks, controls and seeds were replaced. Three thresholds are still those of that set: three quarters for linear speedup, 1.01 for AccumAdam, and 1.05 for consensus control. |
| AccumAdam | It fell behind all-reduce in short runs. | The claim is tested at three lengths. |
| DT-FM | The search was no faster than workers in rank order. | The workers are listed in a random order. |
| linear speedup, D-Adam | Most methods missed the criterion. | The remark on the transient was added. The criterion stayed. |
| AD-PSGD | It missed the criterion while it did less than half of the published averaging. | The algorithm was corrected, and the sweep repeated with the same seeds. |
| AD-PSGD, D-PSGD | The corrected AD-PSGD stayed far behind D-PSGD. | D-PSGD with AWC was added, which decides no verdict. |
| MC-DSGT | It missed linear speedup with 1.088, and a NumPy simulation of the sequential form did not. | That form was added to both sweeps, beside the first. |
| CD-Adam, D-Adam | CD-Adam had 2.043 with an untuned gamma of 0.2, and D-Adam 0.956. | Gamma is tuned, and every arm has 12 trials in place of 5. The seeds are the same. |
| RandomTMA | It won at node classification, and came last at link prediction on Cora with one seed. | Both sweeps of link prediction were added, with the criterion and control of node classification. |
| RandomTMA on a denser graph | A graph of 16 communities was too easy for a verdict: min-cut had an MRR of 0.53, and all other arms 0.55, the control included. | It has 64 communities. No third graph was tried. |"""


def _numbers(result):
    return {name: arm["values"] for name, arm in result["arms"].items()}


def verdicts(paper, result):
    """Returns the verdict on each claim of a paper. Raises NoNumber if the result lacks an arm."""
    if result is None:
        return ["not run"] * len(paper.claims)
    found = [verdict.verdict(claim, _numbers(result), paper.ratio) for claim in paper.claims]
    for comparison in paper.beside:
        verdict.interval(comparison, _numbers(result), paper.ratio)
    return ["no verdict: the task was changed by --set"] * len(found) if result["overrides"] else found


def _anchor(method):
    """Returns what GitHub calls the place of a heading."""
    return "#" + re.sub(r"[^\w-]", "", method.lower().replace(" ", "-"))


def _table(head, rows):
    return "\n".join(["| %s |" % " | ".join(head), "|---" * len(head) + "|",
                      *("| %s |" % " | ".join(row) for row in rows)])


def _criterion(claim):
    if claim.low == -math.inf:
        return "at most %g" % claim.high
    return "at least %g" % claim.low if claim.high == math.inf else "%g to %g" % (claim.low, claim.high)


def _compared(paper):
    return "%s of %s" % ("ratio" if paper.ratio else "difference", paper.measure)


def _comparisons(paper):
    """Returns {comparison: its claim, or None}. A control follows the last claim that it serves."""
    found = {}
    for claim in paper.claims:
        found.pop(claim.control, None)
        found.update({claim.tested: claim, claim.control: claim})
    return {**found, **dict.fromkeys(paper.beside)}


def _interval(paper, comparison, result):
    if result is None:
        return "not run"
    found = verdict.interval(comparison, _numbers(result), paper.ratio)
    if found is None:
        return "diverged"
    number = "%.3f" if paper.ratio else "%+.3f"
    return "%s (%s to %s)" % (number % found.mean, number % found.low, number % found.high)


def _comparisons_table(paper, result):
    said = dict(zip(paper.claims, verdicts(paper, result)))
    rows = []
    for comparison, claim in _comparisons(paper).items():
        role = ["", ""]
        if claim:
            role = [_criterion(claim), "**%s**" % said[claim] if comparison == claim.tested else "control"]
        rows.append([comparison.label, _interval(paper, comparison, result), *role])
    return _table(["comparison", _compared(paper), "criterion", "verdict"], rows)


def _arms_table(paper, arms):
    def mean(arm):
        values = arm["values"]
        if None in values:
            return "diverged with %d of %d seeds" % (values.count(None), len(values))
        value = sum(values) / len(values)
        return f"{value:,.0f}" if value >= 1000 else "%#.4g" % value

    columns = {"mean " + paper.measure: mean}
    if paper.bytes_matter:
        columns["MB sent per worker"] = lambda arm: "%.3g" % (arm["bytes"] / 1e6)
    if all("lr" in arm for arm in arms.values()):
        columns["tuned learning rate"] = lambda arm: "%.2g%s" % (
            arm["lr"], ", at the edge of the search" if arm["at_edge"] else "")
        if any("gamma" in arm for arm in arms.values()):
            columns["tuned gamma"] = lambda arm: "%.2g" % arm["gamma"] if "gamma" in arm else ""
        columns["trials"] = lambda arm: str(arm["trials"])
    return _table(["arm", *columns], [[name, *(cell(arm) for cell in columns.values())]
                                      for name, arm in arms.items()])


def _figure(paper, result):
    """Returns the intervals of a paper's comparisons, each over the range that its criterion accepts."""
    comparisons = _comparisons(paper)
    labels = [comparison.label for comparison in comparisons]
    margin = 0.3 + 0.068 * max(map(len, labels))
    with figure.canvas(margin + 3.6, 0.7 + 0.28 * len(labels), left=margin) as drawing:
        axes = drawing.add_subplot(xlabel=_compared(paper))
        axes.axvline(1 if paper.ratio else 0, color=figure.GREY, linewidth=0.8)
        for row, (comparison, claim) in enumerate(comparisons.items()):
            found = verdict.interval(comparison, _numbers(result), paper.ratio)
            colour = figure.COLOURS[0] if claim and comparison == claim.tested else figure.GREY
            if found:
                axes.plot(found.mean, row, "o", color=colour, markersize=4)
            if found and found.high < math.inf:
                axes.plot([found.low, found.high], [row, row], color=colour)
        axes.margins(x=0.1)
        if paper.ratio and axes.dataLim.x1 > 5 * axes.dataLim.x0:
            axes.set_xscale("log")
            figure.plain_ticks(axes.xaxis)
        left, right = axes.get_xlim()
        for row, claim in enumerate(comparisons.values()):
            if claim and claim.low < right and claim.high > left:
                axes.fill_between([max(claim.low, left), min(claim.high, right)], row - 0.4, row + 0.4,
                                  color=PASSING_COLOUR, alpha=0.2, linewidth=0)
        axes.set(xlim=(left, right), ylim=(len(comparisons) - 0.5, -0.5))
        axes.set_yticks(range(len(labels)), labels)
        return figure.svg(drawing)


def _section(paper, result, image):
    """Returns what the page says about one paper."""
    texts = [*('**Not tried:** "%s" %s' % untried for untried in paper.untried), "**Task:** " + paper.task]
    if paper.limits:
        texts.append("**Limits:** " + paper.limits)
    parts = ["## " + paper.method, paper.source,
             *(textwrap.fill(text, 110, break_on_hyphens=False, break_long_words=False) for text in texts),
             _comparisons_table(paper, result)]
    origin = "`%s` runs [this sweep](../experiments/%s)" % (paper.name, paper.sweep)
    if result:
        parts += ["![%s: intervals, over the ranges that the criteria accept](%s)" % (paper.method, image),
                  _arms_table(paper, result["arms"])]
        seeds = len(result["seeds"])
        origin += ", with %d seed%s" % (seeds, "s" * (seeds > 1))
        origin += "".join(" and `%s`" % flag for flag in result["overrides"])
    return "\n\n".join([*parts, origin + "."])


def files(results):
    """Returns the page and its figures as {path: text}. Papers without results are shown as not run."""
    written, rows, sections = {}, [], []
    for paper in PAPERS:
        result, image = results.get(paper.name), "figures/papers_%s.svg" % paper.name
        if result:
            written["docs/" + image] = _figure(paper, result)
        link = "[%s](%s)" % (paper.method, _anchor(paper.method))
        rows += [[link, claim, "", "not tried"] for claim, _ in paper.untried]
        rows += [[link, claim.statement, paper.kind, said]
                 for claim, said in zip(paper.claims, verdicts(paper, result))]
        sections.append(_section(paper, result, image))
    machines = " or ".join(sorted({result["machine"] for result in results.values()}))
    head = HEAD % ("They ran on an %s.\n" % machines if machines else "")
    table = _table(["paper", "claim", "task", "verdict"], rows)
    written["docs/reproductions.md"] = "\n\n".join([head + "\n" + table, *sections, CHANGES]) + "\n"
    return written
