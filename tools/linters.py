"""Installs and runs the linters of tools/lint. A job returns its findings, or an empty string."""

import functools
import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import environment
import pinned_packages

from tools.checks import digests, result_cache
from tools.clang_tidy import ClangTidy

Job = Callable[[], str]

_THIRD_PARTY = digests.ROOT / "third_party"
_CACHE = result_cache.folder().with_name("starling-lint")
# All that can change a compiler's command or a generated header.
_CXX_INPUTS = "*.cc *.h *.cuh *.proto *BUILD *.bzl *bazelrc WORKSPACE tools/compile_commands.py"


def _from_pypi(program: str) -> Path:
    pins = _THIRD_PARTY / "lint-requirements.txt"

    def install(venv: Path) -> None:
        environment.run("/usr/bin/python3", "-m", "venv", venv)
        environment.run(venv / "bin/pip", "install", "--quiet", "-r", pins)

    return environment.made_once(_CACHE / digests.of_file(pins)[:12], install) / "bin" / program


def _from_conda_forge(program: str) -> Path:
    lock = _THIRD_PARTY / "lint-programs.lock"
    install = functools.partial(environment.install_locked, lock.read_text().splitlines())
    return environment.made_once(_CACHE / digests.of_file(lock)[:12], install) / "bin" / program


def _findings(*command: str | Path) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return f"{done.stdout}lint: {Path(command[0]).name} failed\n" if done.returncode else ""


def _job(*command: str | Path) -> Job:
    return functools.partial(_findings, *command)


@functools.cache
def _digest_of_linters() -> str:
    code = "tools/linters.py tools/clang_tidy.py third_party/lint-*".split()
    packages = digests.of_packages(_THIRD_PARTY.glob("debian-packages*.txt"))
    libtorch = os.environ.get("LIBTORCH_HOME", "")
    return digests.of_texts([digests.of_sources(digests.ROOT, code), packages, libtorch])


def unless_clean_before(inputs: Callable[[], list[str]], job: Job) -> str:
    """Runs the job, unless it has found nothing in the same inputs."""
    before = inputs()
    digest = digests.of_texts([_digest_of_linters(), *before])
    if result_cache.load(digest) is not None:
        return ""
    found = job()
    if not found and inputs() == before:
        result_cache.store(digest)
    return found


def _mypy(sources: list[str]) -> Job:
    program = _from_pypi("mypy")

    def inputs() -> list[str]:
        tree = digests.of_sources(Path.cwd(), ["*.py", "*.pyi", "mypy.ini", *sources])
        return [tree, pinned_packages.folder().name, *sources]

    def check() -> str:
        # The tests' environment has the types of torch and of the frameworks.
        python = pinned_packages.installed() / "bin/python"
        return _findings(program, f"--python-executable={python}", *sources)

    return functools.partial(unless_clean_before, inputs, check)


def python_jobs(files: list[str]) -> list[Job]:
    ruff = _from_pypi("ruff")
    jobs = [
        _job(ruff, "check", "--no-cache", *files),
        _job(ruff, "format", "--check", "--no-cache", *files),
    ]
    # For mypy a stub replaces its module.
    sources = [name for name in files if not _is_test(name) and name + "i" not in files]
    return [*jobs, _mypy(sources)] if sources else jobs


def _is_test(path: str) -> bool:
    return path.startswith("tests/") or path.endswith("_test.py")


def shell_jobs(files: list[str]) -> list[Job]:
    return [_job("/usr/bin/shellcheck", *files)]


def cuda_jobs(files: list[str]) -> list[Job]:
    return [_job("/usr/bin/clang-format", "--dry-run", "--Werror", *files)]


def javascript_jobs(files: list[str]) -> list[Job]:
    return [_job(_from_conda_forge("biome"), "lint", "--error-on-warnings", "--colors=off", *files)]


def starlark_jobs(files: list[str]) -> list[Job]:
    return [_job(_from_conda_forge("buildifier"), "-mode=check", "-lint=warn", *files)]


def workflow_jobs(files: list[str]) -> list[Job]:
    return [_job(_from_conda_forge("actionlint"), "-no-color", *files)]


def format_in_place(files: dict[str, list[str]]) -> None:
    """Formats the files of the languages whose jobs check the format."""
    if "CUDA" in files:
        subprocess.check_call(["/usr/bin/clang-format", "-i", *files["CUDA"]])
    if "Python" in files:
        ruff = _from_pypi("ruff")
        subprocess.check_call([ruff, "format", "--quiet", "--no-cache", *files["Python"]])
    if "Starlark" in files:
        subprocess.check_call([_from_conda_forge("buildifier"), *files["Starlark"]])


def cxx_jobs(files: list[str], unread: set[str]) -> list[Job]:
    """Returns a job per batch, without the files in `unread`. They need compile_commands.json."""
    tidy = ClangTidy(files)
    batches = [[name for name in batch if name not in unread] for batch in tidy.batches()]
    return [
        functools.partial(
            unless_clean_before,
            functools.partial(tidy.inputs, batch),
            functools.partial(tidy.findings, batch),
        )
        for batch in batches
        if batch
    ]


def cxx_inputs(files: list[str]) -> list[str]:
    """Returns what identifies all batches together, without asking Bazel."""
    return [digests.of_sources(Path.cwd(), [*_CXX_INPUTS.split(), "*.clang-tidy"]), *files]


def write_compile_commands() -> None:
    """Writes compile_commands.json, and generates the headers that sources include."""
    quiet = ["--noshow_progress", "--ui_event_filters=-info"]
    query = ["./bazelw", "query", *quiet, "kind(cc_proto_library, //...)"]
    protos = subprocess.check_output(query, text=True).split()
    # With the configuration of .ci/run, so that Bazel keeps its analysis.
    flags = [*quiet, "--show_result=0", "--config=ci"]
    only_headers = ["--aspects=//tools:headers.bzl%headers", "--output_groups=headers"]
    subprocess.check_call(["./bazelw", "build", *flags, *only_headers, *protos])
    subprocess.check_call(
        ["./bazelw", "run", *flags, "//tools:compile_commands", "--", "--config=ci"]
    )
