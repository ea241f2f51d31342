# Everything that the launcher starts or creates: background tasks, the programs they run, temporary files, locks.
# Promised: however the launcher ends, no process, temporary file or lock remains. After a SIGKILL, the ticker cleans up
# within a second. If the ticker is killed too, the next launcher removes what is left (see `sweep`).

task_pids=
scratch=

# make_scratch: sets `scratch`, the folder for all temporary files. It is in the cache, so that a finished folder can be
# renamed into place.
make_scratch() {
  local complaint
  if [ -n "$scratch" ]; then return 0; fi
  identify
  complaint=$(cache_complaint)
  if [ -n "$complaint" ]; then
    say "$complaint"
    exit 1
  fi
  mkdir -p "$cache/tmp" "$cache/locks"
  sweep
  mkdir -p "$cache/tmp/$identity/status"
  scratch=$cache/tmp/$identity
}

# sweep: removes the temporary folders of launchers that were killed.
sweep() {
  local folder
  for folder in "$cache"/tmp/*; do
    if [ -d "$folder" ] && ! is_alive "${folder##*/}"; then rm -rf "$folder"; fi
  done
}

# start_task FUNCTION ARGUMENT...: runs it in a subshell in the background.
start_task() {
  (
    undo=:
    trap 'trap "" TERM; stop_program; $undo; exit 143' TERM
    # The ticker sends HUP when the launcher is dead. Its locks may already be broken then, so do not undo anything.
    trap 'trap "" HUP; stop_program; exit 129' HUP
    "$@"
  ) &
  task_pids="$task_pids $!"
}

# run_program LOG COMMAND...: runs one outside program inside a task. It gets a process group of its own if `setsid`
# exists, so that its children (npm's, the Go compiler's) can be stopped with it. Both outputs go to LOG.
run_program() {
  local log="$1"
  shift
  if command -v setsid >/dev/null 2>&1; then
    setsid "$@" >"$log" 2>&1 </dev/null &
  else
    "$@" >"$log" 2>&1 </dev/null &
  fi
  wait $!
}

# stop_program: uses `$!` instead of a variable, because the signal may arrive between the start and an assignment. KILL
# is safe: the programs write only to the scratch folder and to caches of their own that tolerate it.
stop_program() {
  local pid="${!:-}"
  if [ -z "$pid" ]; then return 0; fi
  kill -TERM "-$pid" 2>/dev/null || kill -TERM "$pid" 2>/dev/null || return 0
  sleep 0.1
  kill -KILL "-$pid" 2>/dev/null || kill -KILL "$pid" 2>/dev/null || :
  wait "$pid" 2>/dev/null || :
}

# wait_tasks: true if every task succeeded.
wait_tasks() {
  local pid failed=''
  start_ticker
  for pid in $task_pids; do
    wait "$pid" || failed=yes
  done
  task_pids=
  stop_ticker
  [ -z "$failed" ]
}

# working_on NAME TEXT / done_with NAME: set and remove the text that the progress line shows for a task.
working_on() {
  printf '%s\n' "$2" >"$scratch/status/$1"
  if [ -z "$on_terminal" ]; then say "$2"; fi
}

done_with() {
  rm -f "$scratch/status/$1"
}

# start_ticker: on a terminal, the ticker redraws a progress line every second. Elsewhere it reports every half minute
# that work goes on. It ends when its folder is removed, so nobody has to kill it. If the launcher is gone, it ends the
# tasks.
start_ticker() {
  mkdir "$scratch/ticker"
  (
    trap '' TERM
    began=$(seconds_now) next=30
    while [ -d "$scratch/ticker" ]; do
      if ! is_alive "$identity"; then
        abandon_tasks
        break
      fi
      elapsed=$(($(seconds_now) - began))
      doing=$(cat "$scratch"/status/* 2>/dev/null | tr '\n' '|' | sed 's/|$//; s/|/ | /g')
      if [ -n "$on_terminal" ]; then
        printf '\r\033[K%s' "$(printf '%s s: %s' "$elapsed" "$doing" | cut -c1-78)" >&2
      elif [ "$elapsed" -ge "$next" ]; then
        say "still working after $elapsed s: $doing"
        next=$((elapsed + 30))
      fi
      sleep 0.3
    done
  ) &
  ticker=$!
}

# abandon_tasks: only for the ticker. It is not the parent of the tasks, so it cannot use `wait`.
abandon_tasks() {
  local pid rounds=0
  for pid in $task_pids; do kill -HUP "$pid" 2>/dev/null || :; done
  for pid in $task_pids; do
    while kill -0 "$pid" 2>/dev/null && [ "$rounds" -lt 50 ]; do
      rounds=$((rounds + 1))
      sleep 0.1
    done
  done
  clean_up
}

stop_ticker() {
  rm -rf "$scratch/ticker"
  wait "$ticker" || :
  if [ -n "$on_terminal" ]; then printf '\r\033[K' >&2; fi
}

on_signal() {
  local pid
  trap '' INT TERM HUP
  trap - EXIT
  for pid in $task_pids; do kill -TERM "$pid" 2>/dev/null || :; done
  for pid in $task_pids; do wait "$pid" 2>/dev/null || :; done
  clean_up
  wait
  say 'interrupted: everything it had started is stopped, nothing half-made is left'
  exit "$1"
}

# clean_up: may be called twice, or when there is nothing to remove.
clean_up() {
  if [ -z "$scratch" ]; then return 0; fi
  release_all_locks
  rm -rf "$scratch" "$MERIDIAN_HOME/.cache/builds/new.$$" "$MERIDIAN_HOME/.cache/builds/new.$$.last"
  scratch=
}
