"""Draws the figures that pages below docs/ show, as SVG, with matplotlib.

`scatter` draws how good methods are against what they cost, `bars` compares a few numbers, and `lines`
shows how a number changes. The same numbers give the same bytes.
"""

import contextlib
import importlib.util
import io
import math

AVAILABLE = importlib.util.find_spec("matplotlib") is not None
# Those of svg.cc, so that all figures look alike.
COLOURS = ["#3f90da", "#ffa90e", "#bd1f01", "#94a4a2", "#832db6", "#a96b59", "#e76300", "#b9ac70",
           "#717581", "#92dadd"]
GREY = "#8a93a1"
STYLE = {"svg.fonttype": "none", "svg.hashsalt": "starling", "font.size": 9, "axes.axisbelow": True,
         "font.sans-serif": ["DejaVu Sans"],
         "axes.spines.top": False, "axes.spines.right": False, "axes.edgecolor": GREY,
         "grid.color": "#e3e7ed", "legend.frameon": False}
# Where a label may stand: its offset from its point in points, and its alignment.
PLACES = ((-6, 4, "right"), (-7, -3, "right"), (0, 7, "center"), (7, -3, "left"), (6, -12, "left"),
          (6, 4, "left"), (0, -14, "center"), (-6, -12, "right"), (0, 18, "center"), (0, -25, "center"))


@contextlib.contextmanager
def canvas(width, height, left=0.7, bottom=0.5, right=0.15, top=0.15):
    """Yields an empty figure. Sizes are inches; fixed margins keep its bytes reproducible."""
    if not AVAILABLE:
        raise SystemExit("Figures need matplotlib: apt-get install python3-matplotlib")
    # Imported here, so that commands that draw nothing work without it.
    import matplotlib.style
    from matplotlib.backends.backend_svg import FigureCanvasSVG
    from matplotlib.figure import Figure

    with matplotlib.style.context(["default", STYLE]):
        drawing = Figure((width, height), dpi=72)
        FigureCanvasSVG(drawing)
        drawing.subplots_adjust(left / width, bottom / height, 1 - right / width, 1 - top / height)
        yield drawing


def svg(drawing):
    """Returns the text of a figure. Call it while its `canvas` is open."""
    text = io.StringIO()
    drawing.savefig(text, format="svg", metadata=dict.fromkeys(("Date", "Creator", "Format", "Type")))
    return text.getvalue()


def plain_ticks(axis, ticks=None):
    """Labels a logarithmic axis with plain numbers: `ticks`, or round ones."""
    from matplotlib import ticker

    low, high = sorted(axis.get_view_interval())
    axis.set_major_locator(ticker.FixedLocator(ticks) if ticks else
                           ticker.LogLocator(subs=(1,) if high / low > 300 else (1, 2, 5)))
    axis.set_major_formatter("{x:g}")
    axis.set_minor_locator(ticker.NullLocator())


def frontier(points):
    """Returns the names of the points that no other one beats, the cheapest first.

    Points are (name, cost, score). One beats another if its score is higher and its cost no higher,
    or its cost lower and its score as high.
    """
    best, names = -math.inf, []
    for name, _, score in sorted(points, key=lambda point: (point[1], -point[2])):
        if score > best:
            best = score
            names.append(name)
    return names


def _label(axes, dots, names, line):
    """Writes each name where it hides no other, and little of the dots and of `line`."""
    taken, pixels = [], axes.transData.transform(list(dots.values()))
    path = axes.transData.transform_path(line.get_path())
    for name in names:
        label = axes.annotate(name, dots[name], (0, 0), textcoords="offset points")

        def move(place):
            label.set(position=place[:2], horizontalalignment=place[2])
            return label.get_window_extent()

        def hidden(place):
            box = move(place)
            outside = box.x0 < axes.bbox.x0 or box.x1 > axes.bbox.x1
            return (100 * (outside + box.count_overlaps(taken)) + box.padded(3).count_contains(pixels)
                    + 2 * path.intersects_bbox(box, filled=False))

        taken.append(move(min(PLACES, key=hidden)))


def scatter(points, cost, result, lower_is_better=False, known=()):
    """Returns a figure in which the better methods are further up, and the cheaper ones to the left.

    Args:
      points: (name, cost, result) of each method. Those that cost nothing have no place here.
      cost, result: what the axes are called.
      lower_is_better: whether small results are good ones.
      known: names of methods that are written beside their points, too, as those of the best are.
    """
    dots = {name: (x, y) for name, x, y in points if x}
    best = frontier([(name, x, -y if lower_is_better else y) for name, (x, y) in dots.items()])
    with canvas(5.6, 4, right=0.3) as drawing:
        axes = drawing.add_subplot(xscale="log", xlabel=cost, ylabel=result)
        axes.plot(*zip(*dots.values()), "o", color=GREY, markersize=4, gid="all")
        front, = axes.plot(*zip(*(dots[name] for name in best)), "o-", color=COLOURS[0])
        axes.margins(0.08)
        axes.set_ylim(sorted(axes.get_ylim(), reverse=lower_is_better))
        axes.grid()
        plain_ticks(axes.xaxis)
        others = [name for name in known if name in dots and name not in best]
        _label(axes, dots, best + others, front)
        return svg(drawing)


def bars(what, values, shown="%.3g"):
    """Returns horizontal bars that begin at zero.

    `what` is what they measure, with its unit. `values` are pairs of a label and a number, which stands
    behind its bar as `shown` says.
    """
    labels, numbers = zip(*values)
    with canvas(5, 0.65 + 0.28 * len(values), left=1.55) as drawing:
        axes = drawing.add_subplot(xlabel=what)
        axes.bar_label(axes.barh(labels, numbers, color=COLOURS[0]), fmt=shown, padding=3)
        axes.margins(x=0.2)
        axes.invert_yaxis()
        return svg(drawing)


def lines(x_label, y_label, series):
    """Returns lines on logarithmic axes, so that halving looks the same everywhere.

    `series` maps a label to its points (x, y), all of them positive. The one that is called "linear" is
    dashed, because it is what others are compared with.
    """
    with canvas(5.6, 3, right=1.8) as drawing:
        axes = drawing.add_subplot(xscale="log", yscale="log", xlabel=x_label, ylabel=y_label)
        axes.set_prop_cycle(color=COLOURS)
        for label, line in series.items():
            look = {"linestyle": "--", "color": GREY} if label == "linear" else {"marker": "."}
            axes.plot(*zip(*line), label=label, gid=label.replace(" ", "_"), **look)
        axes.grid(axis="y")
        plain_ticks(axes.xaxis, sorted({x for line in series.values() for x, _ in line}))
        plain_ticks(axes.yaxis)
        axes.legend(loc="upper left", bbox_to_anchor=(1, 1))
        return svg(drawing)
