"""Redraws a report's SVG figures with matplotlib, as PDF with embedded fonts or as PNG.

It knows the few elements that experiments/output/svg.h and the charts use. `starling report --pdf`
carries this text and runs it on the figures' files, so it imports nothing of Starling.
"""

import io
import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any
from xml.etree import ElementTree

if TYPE_CHECKING:
    from matplotlib.artist import Artist

# The fonts are TrueType, because publishers refuse Type 3. A report knows its PDF files by their
# creator (experiments/report/report.cc).
_STYLE = {"pdf.fonttype": 42, "font.family": "DejaVu Sans"}
_PDF_METADATA = {"Creator": "Starling report", "Producer": None, "CreationDate": None}
_ALIGNMENT = {"start": "left", "middle": "center", "end": "right"}
_UPWARDS = re.compile(r"translate\((\S+) (\S+)\) rotate\(-90\)")


def redraw(svg: str, kind: str) -> bytes:
    """Returns the figure as a file of `kind`, "pdf" or "png". One unit of the SVG is one point.

    Raises:
        ImportError: matplotlib is not installed.
        ValueError: `svg` is no figure of a report.
    """
    try:
        import matplotlib.style
        from matplotlib.figure import Figure
        from matplotlib.transforms import Affine2D
    except ImportError as error:
        raise ImportError(f"{error}; install it with `pip install matplotlib`") from None

    with matplotlib.style.context(["default", _STYLE]):
        try:
            root = ElementTree.fromstring(svg)
            width = float(root.attrib["width"])
            height = float(root.attrib["height"])
            figure = Figure((width / 72, height / 72))
            flipped = Affine2D().scale(1 / width, -1 / height).translate(0, 1) + figure.transFigure
            for order, element in enumerate(root):
                if element.get("width") != "100%":  # The background is white anyway.
                    artist = _artist(element, root.get("fill", "black"))
                    artist.set(transform=flipped, zorder=order)
                    figure.add_artist(artist)
        except (ElementTree.ParseError, KeyError) as error:
            raise ValueError(f"this is no figure of a report: {error!r}") from None
        file = io.BytesIO()
        figure.savefig(file, format=kind, dpi=200, metadata=_PDF_METADATA if kind == "pdf" else {})
    return file.getvalue()


def _artist(element: ElementTree.Element, text_colour: str) -> "Artist":
    from matplotlib import patches
    from matplotlib.text import Text

    def numbers(*names: str) -> list[float]:
        return [float(element.attrib[name]) for name in names]

    tag = element.tag.rpartition("}")[2]
    if tag == "text":
        upwards = _UPWARDS.fullmatch(element.get("transform", ""))
        x, y = map(float, upwards.groups()) if upwards else numbers("x", "y")
        return Text(
            x,
            y,
            (element.text or "").replace("\n", " ").replace("$", r"\$"),
            color=text_colour,
            fontsize=float(element.attrib["font-size"]),
            horizontalalignment=_ALIGNMENT[element.attrib["text-anchor"]],
            rotation=90 if upwards else 0,
            rotation_mode="anchor",
        )
    thickness = float(element.get("stroke-width", 1))
    dashes = [float(length) / thickness for length in element.get("stroke-dasharray", "").split()]
    style: dict[str, Any] = {
        "facecolor": element.get("fill", "none"),
        "edgecolor": element.get("stroke", "none"),
        "alpha": float(element.attrib["fill-opacity"]) if element.get("fill-opacity") else None,
        "linewidth": thickness,
        "linestyle": (0, dashes) if dashes else "solid",
        "joinstyle": "round",
    }
    if tag == "line":
        x1, y1, x2, y2 = numbers("x1", "y1", "x2", "y2")
        return patches.Polygon([(x1, y1), (x2, y2)], closed=False, **style)
    if tag in ("polyline", "polygon"):
        points = [tuple(map(float, point.split(","))) for point in element.attrib["points"].split()]
        return patches.Polygon(points, closed=tag == "polygon", **style)
    if tag == "circle":
        x, y, radius = numbers("cx", "cy", "r")
        return patches.Circle((x, y), radius, **style)
    if tag == "rect":
        x, y, width, height = numbers("x", "y", "width", "height")
        return patches.Rectangle((x, y), width, height, **style)
    raise ValueError(f"this is no figure of a report: it has the element <{tag}>")


if __name__ == "__main__":
    try:
        for path in map(Path, sys.argv[1:]):
            path.with_suffix(".pdf").write_bytes(redraw(path.read_text(encoding="utf-8"), "pdf"))
    except (ImportError, OSError, ValueError) as problem:
        sys.exit(str(problem))
