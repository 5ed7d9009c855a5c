"""Makes docs/papers.md and its figures of what the sweeps have measured."""

import re
import textwrap

from experiments.papers.rows import PAPERS, SHARED, Numbers

HEAD = """# Paper reproductions

    ./bazelw run //experiments:papers                 # tests all claims
    ./bazelw run //experiments:papers -- mc_dsgt      # tests one
    ./bazelw run //experiments:papers -- --list       # lists them

Small sweeps test the claims of ten papers. The command runs or resumes them, and generates this page. The
experiments are much smaller than the papers', so a claim that is not reproduced may still hold at scale. They
ran on %s.

AER is the alternating exponential ring, and Exp the one-peer exponential graph. AWC is adapt-while-communicating,
and ATC adapt-then-combine.
"""


def judge(paper, results):
    """Returns the figure of a paper, whether its claim was seen, and sentences with the numbers."""
    figure, findings = paper.look(Numbers([
        row for name in (paper.name, *paper.beside) if name in results for row in results[name]["rows"]]))
    agree = sum(holds for holds, _ in findings)
    verdict = "yes" if agree == len(findings) else "partly" if agree else "no"
    return figure, verdict, " ".join(sentence for _, sentence in findings if sentence)


def _anchor(method):
    """Returns what GitHub calls the place of a heading."""
    return "#" + re.sub(r"[^\w-]", "", method.lower().replace(" ", "-"))


def _section(paper, result, sentences, image):
    """Returns what the page says about one paper."""
    source = "[%s](https://arxiv.org/abs/%s), %s." % (paper.title, paper.arxiv, paper.year)
    origin = "`%s` runs [this sweep](../experiments/%s), with %s." % (
        paper.name, paper.sweep,
        "1 seed" if result["seeds"] == 1 else "%d seeds" % result["seeds"])
    return "\n\n".join([
        "## " + paper.method, *([source] if paper.title else []),
        textwrap.fill(sentences, 100, break_on_hyphens=False), "![%s](%s)" % (paper.method, image), origin])


def files(results):
    """Returns the page and its figures as {path: text}. Papers without results are left out."""
    written, table, sections = {}, ["| paper | claim | reproduced |", "|---|---|---|"], []
    for paper in PAPERS + [SHARED]:
        if paper.name not in results:
            continue
        figure, verdict, sentences = judge(paper, results)
        image = "figures/papers_%s.svg" % paper.name
        written["docs/" + image] = figure
        table.append("| [%s](%s) | %s | %s |" % (
            paper.method, _anchor(paper.method), paper.claim, verdict))
        sections.append(_section(paper, results[paper.name], sentences, image))
    head = HEAD % " or ".join(sorted({result["machine"] for result in results.values()}))
    written["docs/papers.md"] = "\n\n".join([head + "\n" + "\n".join(table), *sections]) + "\n"
    return written
