# shellcheck shell=bash
# The report with which scripts/test ends: the time of each phase, the end of each failed test's
# output with the command that repeats the test, and ctest's summary.

phase_names=() phase_starts=()
test_command=() # how scripts/test was called, without -R
ctest_logs="" # the folder with the logs of the last ctest run

say() {
  printf '\n== %s\n' "$*"
}

# Starts a phase, which lasts until the next one starts or the script exits.
phase() {
  say "$1"
  phase_names+=("$1")
  phase_starts+=("$SECONDS")
}

print_duration() {
  printf '%4d:%02d  %s\n' $(($1 / 60)) $(($1 % 60)) "$2"
}

print_phase_times() {
  local i
  say "time of each phase (minutes:seconds)"
  for i in "${!phase_names[@]}"; do
    print_duration $((${phase_starts[i + 1]:-$SECONDS} - phase_starts[i])) "${phase_names[i]}"
  done
  print_duration "$SECONDS" total
}

# report_ctest BUILD COMMAND…: shows ctest's progress as it comes, and keeps its summary for the end.
report_ctest() {
  print_summary # of an earlier run, which has passed
  ctest_logs=$1/Testing/Temporary
  mkdir -p "$ctest_logs"
  rm -f "$ctest_logs/summary.log" "$ctest_logs/LastTestsFailed.log"
  "${@:2}" 2>&1 | sed -u -e '/^[0-9]*% tests passed, [0-9]* tests failed out of/,$ {' \
    -e "w $ctest_logs/summary.log" -e 'd' -e '}'
}

print_summary() {
  if [[ -n $ctest_logs && -s $ctest_logs/summary.log ]]; then
    echo
    sed '/^Label Time Summary:$/,/^$/d' "$ctest_logs/summary.log"
  fi
}

# Prints a test's output from ctest's log. It leaves out the lines that would push the cause of a
# failure out of view: GoogleTest's passed cases and AddressSanitizer's map of shadow bytes.
output_of_test() {
  awk -v name="$1" '
    /^[0-9]+\/[0-9]+ Test: / { wanted = $3 == name }
    /<end of output>$/ { sub(/<end of output>$/, ""); if (inside) print; inside = 0 }
    /^Shadow bytes around/ { inside = 0 }
    inside { print }
    wanted && /^Output:$/ { getline; inside = 1; wanted = 0 }
  ' "$ctest_logs/LastTest.log" | grep -avE '^(\[ +(RUN|OK) +\].*)?$' || true
}

print_command_to_repeat() {
  local variable words=()
  for variable in QUORATE_FIRST_SEED QUORATE_SEEDS QUORATE_SEED; do
    if [[ -n ${!variable:-} ]]; then words+=("$variable=${!variable}"); fi
  done
  echo "repeat it with:" "${words[@]}" "${test_command[@]}" -R "'^$1\$'"
}

# Repeats the end of each failed test's output. The more tests failed, the fewer lines each one
# gets, so that they fit into the last 100 lines together with the summary.
print_failures() {
  local failed name lines
  [[ -n $ctest_logs && -s $ctest_logs/LastTestsFailed.log ]] || return 0
  mapfile -t failed < <(cut -d: -f2- "$ctest_logs/LastTestsFailed.log")
  lines=$(((88 - ${#failed[@]}) / ${#failed[@]} - 3))
  lines=$((lines > 25 ? 25 : lines < 5 ? 5 : lines))
  for name in "${failed[@]}"; do
    say "$name failed; its output ends with"
    output_of_test "$name" | tail -n "$lines" | cut -c 1-400
    print_command_to_repeat "$name"
  done
}

# print_report_at_exit COMMAND…
print_report_at_exit() {
  test_command=("$@")
  trap 'print_phase_times; print_failures; print_summary' EXIT
}
