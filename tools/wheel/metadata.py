"""Turns the table [project] of pyproject.toml into the metadata of the wheel and the sdist."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path
from typing import Any

from environment import BuildError

ROOT = Path(__file__).resolve().parents[2]
_KEYS = """
    dependencies description dynamic license license-files name optional-dependencies readme
    requires-python scripts urls
""".split()
_RELATIVE_LINK = re.compile(r"(!?)\[([^\[\]]*)\]\((?!#|\w+:)([^\s()]+)\)")


def _project() -> dict[str, Any]:
    # The parts' builder imports this module where pip has not provided tomli, but never gets here.
    if sys.version_info >= (3, 11):  # noqa: UP036
        import tomllib
    else:
        import tomli as tomllib

    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    if unknown := sorted(project.keys() - _KEYS):
        raise BuildError(
            f"[project] of pyproject.toml has {', '.join(unknown)}, "
            "which tools/wheel/metadata.py does not write"
        )
    return project


def version() -> str:
    (found,) = re.findall(r'Version\[\] = "(.+)";', (ROOT / "core/version.h").read_text())
    return found


def file_stem() -> str:
    """Returns the name and version as the names of the wheel and the sdist spell them."""
    return f"{_project()['name'].replace('-', '_')}-{version()}"


def licence_files() -> list[str]:
    return _project()["license-files"]


def entry_points() -> str:
    lines = [f"{name} = {function}\n" for name, function in _project()["scripts"].items()]
    return "[console_scripts]\n" + "".join(lines)


def _for_extra(requirement: str, extra: str) -> str:
    package, _, marker = requirement.partition(";")
    condition = f"({marker.strip()}) and " if marker else ""
    return f'{package}; {condition}extra == "{extra}"'


def without_relative_links(readme: str, repository: str) -> str:
    """Points them to this version's tag in `repository`, or without one keeps only their text."""

    def replace(link: re.Match[str]) -> str:
        image_mark, text, path = link.groups()
        if not repository:
            return text
        view = "raw" if image_mark else "blob"
        return f"{image_mark}[{text}]({repository.rstrip('/')}/{view}/v{version()}/{path})"

    return _RELATIVE_LINK.sub(replace, readme)


def core_metadata(with_readme: bool = True) -> str:
    """Returns the text of the wheel's METADATA, which is also the sdist's PKG-INFO."""
    project = _project()
    fields = [
        "Metadata-Version: 2.4",
        f"Name: {project['name']}",
        f"Version: {version()}",
        f"Summary: {project['description']}",
        f"Description-Content-Type: {project['readme']['content-type']}",
        f"License-Expression: {project['license']}",
        *(f"License-File: {file}" for file in project["license-files"]),
        *(f"Project-URL: {label}, {url}" for label, url in project.get("urls", {}).items()),
        f"Requires-Python: {project['requires-python']}",
        *(f"Requires-Dist: {requirement}" for requirement in project["dependencies"]),
    ]
    for extra, requirements in project["optional-dependencies"].items():
        fields.append(f"Provides-Extra: {extra}")
        fields += [f"Requires-Dist: {_for_extra(one, extra)}" for one in requirements]
    readme = (ROOT / project["readme"]["file"]).read_text(encoding="utf-8") if with_readme else ""
    repository = os.environ.get("STARLING_REPOSITORY_URL", "")
    return "\n".join(fields) + "\n\n" + without_relative_links(readme, repository)
