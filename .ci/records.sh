# shellcheck shell=bash
# Lets .ci/release resume: a part that has passed is recorded under a digest of its inputs.
# The script that sources this file defines inputs_of, and may use the variables of parts.sh.
# shellcheck disable=SC2154 # parts.sh sets $scratch.

records=${XDG_CACHE_HOME:-$HOME/.cache}/starling-checks/release
# These parts run even if they have passed.
repeated=()

# Prints the folder that holds the output of the part `$1` if it has passed on the present inputs.
record_of() {
  local inputs digest
  mapfile -t inputs < <(inputs_of "$1")
  digest=$(cached --digest "${inputs[@]}" -- "$1") || return
  echo "$records/$1-$digest"
}

has_passed() { [ -d "$(record_of "$1")" ]; }

# print_status PART... fails unless all have passed.
print_status() {
  local name record status=0
  for name; do
    record=$(record_of "$name")
    if [ -d "$record" ]; then
      printf '%-26s passed on %s\n' "$name" "$(date --reference="$record" '+%F %R')"
    else
      printf '%-26s has not passed on these sources\n' "$name"
      status=1
    fi
  done
  return "$status"
}

# Stores the output of the part `$1` as the folder `$2`, unless a case has failed or was skipped.
keep_record() {
  local partial
  mkdir -p "$records"
  partial=$(mktemp -d "$2.XXXXXX")
  cp -- "$scratch/$1".* "$partial"
  if tally count "$partial" .ci/allowed-skips.txt > /dev/null; then
    mv --no-target-directory -- "$partial" "$2"
  fi
  rm -rf -- "$partial"
}

# resume run_check|run_tests NAME ARGUMENT... runs a part, or counts the cases of its record.
# Its status says whether the part has run.
resume() {
  local name=$2 record
  is_due "$name" || return 1
  record=$(record_of "$name") || give_up "finding the inputs of $name"
  if [ -d "$record" ] && [[ " ${repeated[*]} " != *" $name "* ]]; then
    section "$(print_status "$name")"
    printf '%-26s had passed on the same inputs\n' "$name" >> "$scratch/times"
    cp -- "$record"/* "$scratch"
    return 1
  fi
  rm -rf -- "$record"
  "$@"
  # After an edit during the part, it is unknown which version has passed.
  [ "$(record_of "$name")" != "$record" ] || keep_record "$name" "$record"
  return 0
}
