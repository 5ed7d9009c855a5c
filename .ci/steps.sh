# shellcheck shell=bash
# The commands that .ci/parts.toml names for the steps of .ci/release.
# shellcheck disable=SC2154 # parts.sh sets $bazel, $flags and $scratch.

caches=${XDG_CACHE_HOME:-$HOME/.cache}
systems=$(realpath -m -- "${STARLING_RELEASE_FOLDER:-$caches/starling-release}")
cuda=${CUDA_HOME:-/usr/local/cuda}
torch=$scratch/torch

run_target() { ./bazelw run "${flags[@]}" "$@"; }

# Also what no test depends on, with the options that .bazelrc has for `test //...`.
build_every_target() {
  ./bazelw build "${flags[@]}" --build_tag_filters=-starling_batched --output_groups=default //...
}

# Where the machine has no CUDA toolkit and CUDA_HOME names none, NVIDIA's wheels stand in for it.
provide_cuda_toolkit() {
  local packages=$scratch/cuda
  [ -z "${CUDA_HOME:-}" ] && [ ! -x "$cuda/bin/nvcc" ] || return 0
  /usr/bin/python3 -m pip install --quiet --no-deps --target="$packages" \
    nvidia-cuda-{crt,nvcc}==13.0.88 nvidia-nvvm==13.0.88 nvidia-cuda-{cccl,cupti}==13.0.85 \
    nvidia-cuda-runtime==13.0.96 nvidia-nccl-cu13==2.28.9 || return
  cuda=$packages/nvidia/cu13
  export CUDA_HOME=$cuda
  ln -s lib "$cuda/lib64"
  ln -s libcudart.so.13 "$cuda/lib/libcudart.so"
  ln -s "$packages/nvidia/nccl/include/nccl.h" "$cuda/include"
  ln -s "$packages/nvidia/nccl/lib/libnccl.so.2" "$cuda/lib"
}

# Debian's LibTorch has no CUDA. pip's is compiled against and linked with, but not run: the
# libraries that it needs for that are 3 GB more.
install_pip_torch() {
  [ -d "$torch/torch/include" ] ||
    /usr/bin/python3 -m pip install --quiet --no-deps --target="$torch" torch==2.15.0
}

cuda_with_pip_torch() {
  install_pip_torch || return
  LIBTORCH_HOME=$torch/torch \
    "${bazel[@]}" build "${flags[@]}" --config=cuda //tests/gpu //tests/gpu:pack
}

# LibTorch 2 computes attention by an operation of its own, which Debian's does not have. The CPU
# half of pip's needs only two libraries of the CUDA toolkit.
attention_with_pip_torch() {
  local home=$scratch/libtorch
  install_pip_torch &&
    mkdir -p "$home/lib" &&
    ln -s "$torch/torch/include" "$home/include" &&
    ln -s "$torch"/torch/lib/lib{c10,torch_cpu}.so "$torch"/torch/lib/libg*.so* \
      "$cuda"/lib64/lib{cudart,cupti}.so.* "$home/lib" &&
    g++ -shared -o "$home/lib/libtorch.so" -x c++ /dev/null &&  # which asks for the other half
    LIBTORCH_HOME=$home \
      "${bazel[@]}" test "${flags[@]}" --test_output=all //models/torch:attention_test
}

# as_user SCRIPT [PYTHON] runs bash as an ordinary user on a bare system with glibc 2.28. $0 is this
# repository. Each version of Python has a home folder; all share a build cache, empty at first.
as_user() {
  local python=${2:-3.11}
  install -d -m 777 "$systems/cache" &&
    PYTHONPATH=third_party/conda /usr/bin/python3 -B tools/wheel/clean_root.py "$systems/$python" \
      --python="$python" --show="$PWD" --show="$systems/cache" -- \
      env STARLING_NO_REUSE=1 XDG_CACHE_HOME="$systems/cache" bash -ec "$1" "$PWD"
}

remove_systems() {
  rm -rf -- "$systems"/{3.10,3.11,conda,installed-wheel,cache/starling-build}
}

# The wheel's steps build from a clone and from an sdist of the work tree.
digest_of_sources() {
  { git rev-parse HEAD && git diff --binary HEAD -- . ':!.ci/passed.txt'; } | sha256sum
}

is_wheel_installed() {
  [ -d "$systems/cache/dist" ] &&
    [ "$(cat "$systems/installed-wheel" 2> /dev/null)" = "$(digest_of_sources)" ]
}

# Installs the wheel of the present sources for a step that uses it, unless that has been done.
provide_wheel() {
  # Within one run, base-wheel has decided. Its failure would only repeat itself.
  if [ -f "$scratch/base-wheel.check" ]; then
    grep -qx 0 "$scratch/base-wheel.check"
  else
    is_wheel_installed || base_wheel
  fi
}

base_wheel() {
  local digest
  digest=$(digest_of_sources)
  remove_systems
  # release_test.py would take the files of other sources.
  [ ! -d "$systems/cache/dist" ] || mv -- "$systems/cache/dist" "$(mktemp -d "$systems/dist.XXXXXX")"
  # shellcheck disable=SC2016 # The user's shell expands these.
  as_user 'python3 -B "$0/tools/wheel/release_test.py" "$0" "$HOME"' &&
    echo "$digest" > "$systems/installed-wheel"
}

# The same wheel, with the oldest torch and Python.
# shellcheck disable=SC2016
oldest_wheel() {
  provide_wheel || return
  as_user '[ -d packages ] || pip install --quiet --target=packages torch==2.7.0 pandas
    STARLING_RELEASE_CASES=WheelTest \
      python3 -B "$0/tools/wheel/release_test.py" "$0" "$HOME" "$HOME/packages"
    export CXX=$(echo "$XDG_CACHE_HOME"/starling-build/env-*/compiler/g++)
    for test in own_loop referee gpu_failures; do
      pip/bin/python -B "$0/python/release_tests/${test}_test.py"
    done' 3.10
}

# The same wheel, with the newest Python and conda-forge's PyTorch, which has its own protobuf.
wheel_with_conda_torch() {
  local prefix=$systems/conda
  provide_wheel || return
  PYTHONPATH=third_party/conda /usr/bin/python3 -B - "$prefix" << 'END' || return
import os, pathlib, sys, environment
packages = ["python 3.13.* *_cp313", "pandas", "pip", "pytorch-cpu"]
environment.made_once(pathlib.Path(sys.argv[1]), lambda to: environment.install_newest(packages, to))
# A thread of the conda client may still be leaving Python, and aborts an interpreter that shuts down.
os._exit(0)
END
  "$prefix/bin/python" -m pip install --quiet --force-reinstall --no-deps "$systems"/cache/dist/*.whl &&
    "$prefix/bin/python" -c 'import starling._engine, torch' &&
    "$prefix/bin/python" -c 'import torch, starling._engine' &&
    "$prefix/bin/python" -B python/release_tests/own_loop_test.py
}

# The tests that need a current torch, or packages that Debian lacks.
# shellcheck disable=SC2016
package_with_pypi() {
  provide_wheel || return
  as_user 'pip/bin/pip install --quiet accelerate datasets lightning omegaconf optuna peft transformers trl
    export CXX=$(echo "$XDG_CACHE_HOME"/starling-build/env-*/compiler/g++)
    export PATH=~/pip/bin:$PATH
    python -B "$0/tools/wheel/installed_tests.py" || failed=1
    python -B "$0/python/release_tests/optuna_guide.py" || failed=1
    exit "${failed:-0}"'
}

# ./bazelw off Debian. The whole suite runs this way when the lock changes
# (docs/build_and_ci.md).
# shellcheck disable=SC2016
locked_environment() {
  as_user 'rm -rf clone && git clone --quiet "$0" clone && cd clone
    ./bazelw test --noshow_progress //core/config/... //core/ops/... //data/formats/... \
      //python:import_test
    ./starling train --config=quickstart_synthetic
    tests/own_workspace.sh'
}

# GCC reads each file by itself, which finds a missing #include. With -Xpreprocessor only the compiler
# proper gets the option, so the assembler still writes the (empty) object that Bazel expects.
syntax_by_gcc() {
  CC=gcc "${bazel[@]}" build "${flags[@]}" --config=per_file --output_groups=compilation_outputs \
    '--per_file_copt=\.cc$,-^third_party/precompiled/@-Xpreprocessor,-fsyntax-only' //...
}

# Installs what several steps of the part `$1` need. If that fails, so do they.
prepare_for() {
  [ "$1" != cuda ] || provide_cuda_toolkit
}

# Frees the disk after all steps of the part `$1` have passed. After a failure, what they have
# installed stays for the next try.
clean_up_after() {
  case $1 in
    cuda) rm -rf -- "$torch" ;;
    toolchains) is_wheel_installed || remove_systems ;;
    wheel) remove_systems ;;
  esac
}
