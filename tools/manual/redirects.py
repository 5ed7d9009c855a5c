"""Makes the pages that send readers from a page's old address to its new one."""

import html
import json
from pathlib import Path

from tools.manual.pages import ManualError

LIST = "docs/redirects.txt"
# The links serve browsers without JavaScript, and let check.py find a target that is gone.
PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="robots" content="noindex">
<title>This page has moved</title>
<script>
const moved = {moved};
location.replace(moved[location.hash] || moved[""].split("#")[0] + location.hash);
</script>
<p>This page has moved to:</p>
<ul>{links}</ul>
</html>
"""


def _read(root: Path) -> dict[str, dict[str, str]]:
    """Returns {old page: {"" or "#anchor": new address}}."""
    moved: dict[str, dict[str, str]] = {}
    text = (root / LIST).read_text(encoding="utf-8") if (root / LIST).exists() else ""
    for number, line in enumerate(text.splitlines(), 1):
        words = line.split()
        if not words or line.startswith("#"):
            continue
        if len(words) != 2:
            raise ManualError(f"{LIST}:{number}: expected an old address and a new one")
        page, mark, anchor = words[0].partition("#")
        if (root / "docs" / page).exists():
            raise ManualError(f"{LIST}:{number}: docs/{page} still exists")
        if mark and page not in moved:
            raise ManualError(f"{LIST}:{number}: the line for the whole of {page} must come first")
        moved.setdefault(page, {})[mark + anchor] = words[1].replace(".md", ".html")
    return moved


def files(root: Path) -> dict[str, str]:
    """Returns the redirecting pages by their path in the site."""
    found = {}
    for page, moved in _read(root).items():
        links = "".join(
            f'<li><a href="{to}">{to}</a></li>'
            for to in map(html.escape, dict.fromkeys(moved.values()))
        )
        found[f"docs/{Path(page).stem}.html"] = PAGE.format(moved=json.dumps(moved), links=links)
    return found
