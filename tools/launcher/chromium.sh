# Chromium, for the tests and the benchmarks of the console: an installed one, else Debian's headless shell. conda-forge
# has none. Nothing is installed on the system. The program gets the path in MERIDIAN_CHROMIUM.

# needs_chromium ARGUMENT...
needs_chromium() {
  if [ "$(needs_of "$@")" != servers ]; then return 1; fi
  command_of "$@"
  case $command-$subcommand in test-* | bench-console | bench-postgres) return 0 ;; esac
  return 1
}

# hand_over_chromium: a failure does not end the launcher. The totals of the tests say what was left out.
hand_over_chromium() {
  local name
  if [ -n "${MERIDIAN_CHROMIUM:-}" ]; then return 0; fi
  for name in chromium chromium-browser google-chrome; do
    if MERIDIAN_CHROMIUM=$(command -v "$name"); then
      export MERIDIAN_CHROMIUM
      return 0
    fi
  done
  unset MERIDIAN_CHROMIUM
  if [ ! -x "$cache/chromium/chromium" ]; then
    make_scratch
    start_task obtain_chromium
    wait_tasks || return 0
  fi
  export MERIDIAN_CHROMIUM="$cache/chromium/chromium"
}

# obtain_chromium: runs inside a task.
obtain_chromium() {
  local lock="$cache/locks/chromium" made="$scratch/chromium" began
  take_lock "$lock" Chromium || return 1
  began=$(seconds_now) tried=''
  if [ ! -x "$cache/chromium/chromium" ]; then
    try_failed PATH 'no chromium, chromium-browser or google-chrome'
    working_on chromium 'Chromium: obtaining it from Debian'
    if chromium_from_debian "$made" "$scratch/chromium.log" && rm -rf "$cache/chromium" && mv "$made" "$cache/chromium"; then
      say "Chromium: obtained from Debian, in $cache/chromium ($(($(seconds_now) - began)) s)"
    fi
    done_with chromium
  fi
  release_lock "$lock"
  if [ -x "$cache/chromium/chromium" ]; then return 0; fi
  give_up Chromium 'install Chromium or Chrome, or name it: MERIDIAN_CHROMIUM=/path/to/chromium'
}

# chromium_from_debian FOLDER LOG: unpacks the browser, a font, and the libraries that this machine lacks.
chromium_from_debian() {
  local work="$scratch/chromium-debian" reason file
  reason=$(why_not_debian chromium)
  if [ -n "$reason" ]; then
    try_failed Debian "$reason"
    return 1
  fi
  mkdir -p "$work/apt/lists/partial" "$work/apt/cache/archives/partial" "$1" || return 1
  # The second attempt has its own package lists, for a machine that never ran `apt-get update`. Only drivers of graphics
  # cards need LLVM.
  # shellcheck disable=SC2016
  if ! run_program "$2" sh -c 'cd "$1" || exit
      download() {
        plan=$(apt-get "$@" --simulate --no-install-recommends install chromium-headless-shell) &&
          libraries=$(printf "%s\n" "$plan" | sed -n "s/^Inst \(lib[^ ]*\) [(].*/\1/p" | sed -e /llvm/d -e /libz3/d -e /perl/d) &&
          apt-get "$@" download chromium-headless-shell chromium-common fonts-dejavu-core $libraries
      }
      own="-o Dir::State::lists=$1/apt/lists -o Dir::Cache=$1/apt/cache"
      download || { apt-get $own update && download $own; }' sh "$work"; then
    try_failed Debian 'apt-get download failed; its last lines:' "$2"
    return 1
  fi
  for file in "$work"/*.deb; do dpkg-deb -x "$file" "$1/root" || return 1; done
  printf '%s\n' '<fontconfig><include ignore_missing="yes">/etc/fonts/fonts.conf</include>' \
    '<dir prefix="relative">root/usr/share/fonts</dir><cachedir prefix="xdg">fontconfig</cachedir></fontconfig>' >"$1/fonts.conf"
  # shellcheck disable=SC2016
  printf '%s\n' '#!/bin/sh' 'root=${0%/*}/root' \
    'for each in "$root"/usr/lib/*-linux-* "$root"/usr/lib/*-linux-*/pulseaudio "$root"/lib/*-linux-*; do' \
    '  LD_LIBRARY_PATH=$each${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}' 'done' \
    'export LD_LIBRARY_PATH FONTCONFIG_FILE="${0%/*}/fonts.conf"' \
    'exec "$root/usr/lib/chromium/chromium-headless-shell" "$@"' >"$1/chromium"
  chmod 755 "$1/chromium"
  if run_program "$2" "$1/chromium" --version; then return 0; fi
  try_failed Debian 'its Chromium does not run here:' "$2"
  return 1
}
