#!/bin/bash
# Does Starling work on this machine's card, and how fast is it? Runs the tests and benchmarks that are
# packed here:
#
#   run                       those that answer this, in 8 minutes at most
#   run NAME ...              these, e.g. `run nccl_test threads_test`
#   run --list                what there is, with the seconds that each may take
#   run --seconds=N ...       gives each N seconds
#   run --results=DIR ...     keeps table.txt and each program's output in DIR (default: results, here)
#
# Prints a line as soon as a program has ended. Exit code 0 if nothing has failed.
here=$(cd -- "$(dirname -- "$0")" && pwd) || exit 1
# Name, seconds, * if it answers the question, the program to be linked, and the command.
steps=$(cat << 'END'
@STEPS@
END
)
results=$here/results seconds= chosen=()
for word in "$@"; do
  case $word in
    --list) printf '%s\n' "$steps" | awk -F '|' '{ printf "%-26s %4d s %s\n", $1, $2, $3 }'; exit ;;
    --seconds=*) seconds=${word#*=} ;;
    --results=*) mkdir -p -- "${word#*=}" && results=$(cd -- "${word#*=}" && pwd) || exit 1 ;;
    *) cut -d '|' -f 1 <<< "$steps" | grep -qxF -- "$word" ||
         { echo "run: there is no \"$word\"; \`run --list\` shows what there is"; exit 2; }
       chosen+=("$word") ;;
  esac
done
mkdir -p -- "$results" || exit 1
cd -- "$(mktemp -d)" || exit 1
trap 'rm -rf -- "$PWD"' EXIT
tar -xzf "$here/programs.tar.gz" || exit 1

cuda=$(ldconfig -p 2> /dev/null | sed -n 's|.*libcuda\.so\.1.*=> \(.*\)/[^/]*$|\1|p' | head -n 1)
system=${cuda:-/usr/lib/x86_64-linux-gnu}:/usr/lib/x86_64-linux-gnu:/usr/lib64:/usr/local/nvidia/lib64
torch=$(python3 -c 'import os, torch; print(os.path.dirname(torch.__file__))' 2> /dev/null)
path=$PWD/lib:${torch:+$torch/lib:$torch/../nvidia/nccl/lib:}$system

# Starts a program with the libraries here.
start=("$PWD/lib/ld-linux-x86-64.so.2" --inhibit-cache --library-path "$path")

# Says which library or function the program `$1` misses; nothing if it can start. The program is not
# started, but linked as it would be (ldd -r).
missing() {
  [ -n "$1" ] || return
  LD_TRACE_LOADED_OBJECTS=1 LD_WARN=yes LD_BIND_NOW=yes "${start[@]}" "$1" 2>&1 |
    grep -m 1 -E 'not found|undefined symbol|cannot open'
}

# A library of this machine may want a newer libc than the packed one. Then the machine's own is taken.
for program in programs/*; do
  if [[ $(missing "$program") == *GLIBC*'not found'* ]]; then
    rm -f lib/ld-linux* lib/lib{c,m,dl,rt,pthread,resolv}.so.*
    start[0]=/lib64/ld-linux-x86-64.so.2
  fi
done

# How each program is started, also by itself.
mkdir launch
for program in programs/* tests/* benchmarks/*; do
  [[ -e $program && $program != *.py ]] || continue
  launcher=$PWD/launch/$(basename "$program")
  printf '#!/bin/sh\nSTARLING_LAUNCHER=%s\nexport STARLING_LAUNCHER\nexec %s --argv0 %s %s "$@"\n' \
    "$launcher" "${start[*]}" "$launcher" "$PWD/$program" > "$launcher"
  chmod +x "$launcher"
done

export PYTHONUNBUFFERED=1 NCCL_DEBUG=${NCCL_DEBUG:-WARN}
say() { printf "$@" | tee -a "$results/table.txt"; }
: > "$results/table.txt"
say '%-26s %-9s %7s\n' program result seconds
failed=0
while IFS='|' read -r name limit asked program command; do
  if [ ${#chosen[@]} = 0 ]; then
    [ -n "$asked" ] || continue
  else
    [[ " ${chosen[*]} " == *" $name "* ]] || continue
  fi
  say '%-26s ' "$name"
  output=$results/$name.txt
  begin=$SECONDS
  lacks=$(missing "$program")
  if [ -n "$lacks" ]; then
    echo "not run: built with @TORCH@, and here the program lacks:$lacks" > "$output"
    code=0
  else
    timeout --signal=KILL "${seconds:-$limit}" bash -c "$command" < /dev/null > "$output" 2>&1
    code=$?
  fi 2> /dev/null
  result=passed
  if [ "$code" = 137 ] && [ $((SECONDS - begin)) -ge "${seconds:-$limit}" ]; then
    result='TOO LONG'
  elif [ "$code" != 0 ] || grep -q 'Running 0 tests' "$output"; then
    result=FAILED
  elif grep -qE '\[  SKIPPED \]|^not run: ' "$output"; then
    result=skipped
  fi
  say '%-9s %7d\n' "$result" $((SECONDS - begin))
  # Figures, or what went wrong.
  case $result/$name in
    passed/*benchmark | passed/doctor) say '%s\n' "$(sed 's/^/    /' "$output")" ;;
    # GoogleTest prints the reason in the line after "Skipped".
    skipped/*) say '    %s\n' "$(sed -nE '/: Skipped$/{n;p;q}; /SKIPPED|^not run: /{p;q}' "$output")" ;;
    FAILED/* | TOO*) say '%s\n' "$(tail -n 15 "$output" | sed 's/^/    /')"
                     failed=1 ;;
  esac
done <<< "$steps"
echo "The output of each program is in $results."
exit $failed
