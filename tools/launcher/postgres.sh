# PostgreSQL, for the commands that start it: an installed one, else conda-forge's, else Debian's packages. Nothing is
# installed on the system. The program gets the folders in MERIDIAN_POSTGRES, and uses the newest.

POSTGRES_FLOOR=15
POSTGRES_PREFERRED=16
POSTGRES_CONDA=18
POSTGRES_ADVICE='install it, or name the folder of its initdb: MERIDIAN_POSTGRES=/path/to/bin'
# The words for `demo --act` that start PostgreSQL. A test compares them with those of the demo.
POSTGRES_ACTS='postgres adopt move outage return verify'

# needs_postgres ARGUMENT...
needs_postgres() {
  local word
  if [ "$(needs_of "$@")" != servers ]; then return 1; fi
  command_of "$@"
  case $command-$subcommand in
    test-* | bench-postgres | bench-price | bench-placement) return 0 ;;
    drill-run) drill_needs_postgres "$@" && return 0 ;;
    drill-random) return 0 ;;
    demo-*) demo_needs_postgres "$@" && return 0 ;;
  esac
  for word in "$@"; do
    if [ "$word" = --postgres ]; then return 0; fi
  done
  return 1
}

# drill_needs_postgres ARGUMENT...: a guess from the settings and the words of the drill's file. Only the program parses it.
drill_needs_postgres() {
  local word file
  case " $* " in *postgres* | *workload.command* | *' --all '*) return 0 ;; esac
  for word in "$@"; do
    for file in "$MERIDIAN_HOME/chaos/drills/$word.yaml" "$word"; do
      if [ -f "$file" ] && grep -Eqs 'postgres|auto.*command' <"$file"; then return 0; fi
    done
  done
  return 1
}

# demo_needs_postgres ARGUMENT...: it does unless it is asked only for other acts.
demo_needs_postgres() {
  local word act chosen=''
  for word in "$@"; do
    case $word in --act | --act=*) chosen=yes ;; esac
    for act in $POSTGRES_ACTS; do
      if [ -n "$chosen" ] && [ "${word#--act=}" = "$act" ]; then return 0; fi
    done
  done
  [ -z "$chosen" ]
}

# postgres_home: sets `postgres_home`, where an obtained one is kept. Root runs PostgreSQL as nobody, who cannot enter
# the home of root.
postgres_home() {
  postgres_home=$cache/postgres
  if [ "$(id -u)" = 0 ]; then postgres_home=/var/cache/meridian-postgres; fi
}

# postgres_runs FOLDER: whether it has a server that runs here, and is new enough. Sets `postgres_major`.
postgres_runs() {
  local version
  [ -x "$1/initdb" ] && version=$("$1/postgres" --version 2>/dev/null </dev/null) || return 1
  version=${version#*) }
  postgres_major=${version%%[!0-9]*}
  [ "$postgres_major" -ge "$POSTGRES_FLOOR" ] 2>/dev/null
}

# postgres_present: prints "MAJOR FOLDER" for each one that is installed or was obtained, the newest first. The program
# looks for installed ones in the same places.
postgres_present() {
  local folder IFS=:
  for folder in $PATH /usr/lib/postgresql/*/bin /usr/pgsql-*/bin /opt/homebrew/opt/postgresql@*/bin \
    "$postgres_home"*/complete; do
    case $folder in */complete) folder=${folder%/complete}/bin ;; esac
    if postgres_runs "$folder"; then printf '%s %s\n' "$postgres_major" "$folder"; fi
  done | sort -s -k1,1nr
}

# has_postgres COMPARISON MAJOR: such as `has_postgres -ge 16`.
has_postgres() {
  local major
  for major in $(postgres_present | cut -d' ' -f1); do
    if test "$major" "$1" "$2"; then return 0; fi
  done
  return 1
}

# hand_over_postgres ARGUMENT...: a failure does not end the launcher. Most tests need no PostgreSQL, and what needs it
# says that it is missing.
hand_over_postgres() {
  local wanted="$POSTGRES_FLOOR" lines=p
  if [ -n "${MERIDIAN_POSTGRES:-}" ]; then return 0; fi
  postgres_home
  # Some tests run on each version that they get.
  if [ "$command" = test ]; then wanted=$POSTGRES_PREFERRED lines=1p; fi
  if has_conda && ! has_postgres -ge "$wanted"; then postgres_from_conda "$POSTGRES_CONDA"; fi
  has_postgres -ge "$POSTGRES_FLOOR" ||
    obtain_in_place PostgreSQL "$postgres_home" "$POSTGRES_ADVICE; or install micromamba" postgres_from_debian || :
  if runs_stage oldest "$@" || runs_stage long "$@"; then
    lines=p
    has_postgres -eq "$POSTGRES_FLOOR" || postgres_from_conda "$POSTGRES_FLOOR"
  fi
  MERIDIAN_POSTGRES=$(postgres_present | sed -n "$lines" | cut -d' ' -f2- | paste -s -d: -)
  export MERIDIAN_POSTGRES
}

# postgres_from_conda MAJOR
postgres_from_conda() {
  obtain_in_place "PostgreSQL $1" "$postgres_home-$1" "$POSTGRES_ADVICE" from_conda "postgresql=$1" || :
}

# postgres_from_debian FOLDER LOG: unpacks the server, the client, and the libraries that this machine lacks.
postgres_from_debian() {
  local home="$1" work="$scratch/postgres-debian" reason file
  reason=$(why_not_debian postgres)
  if [ -n "$reason" ]; then
    try_failed Debian "$reason"
    return 1
  fi
  mkdir -p "$work/apt/lists/partial" "$work/apt/cache/archives/partial" "$home/bin" || return 1
  # The second attempt has its own package lists, for a machine that never ran `apt-get update`. Only the compiler of
  # queries needs LLVM, and only Debian's scripts need Perl.
  # shellcheck disable=SC2016
  if ! run_program "$2" sh -c 'cd "$1" || exit
      download() {
        major=$(apt-cache "$@" depends postgresql | sed -n "s/.*Depends: postgresql-\([0-9][0-9]*\)$/\1/p") && [ -n "$major" ] &&
          libraries=$(apt-get "$@" --simulate --no-install-recommends install "postgresql-$major" |
            sed -n "s/^Inst \(lib[^ ]*\) [(].*/\1/p" | sed -e /llvm/d -e /libz3/d -e /perl/d) &&
          apt-get "$@" download "postgresql-$major" "postgresql-client-$major" $libraries
      }
      own="-o Dir::State::lists=$1/apt/lists -o Dir::Cache=$1/apt/cache"
      download || { apt-get $own update && download $own; }' sh "$work"; then
    try_failed Debian 'apt-get download failed; its last lines:' "$2"
    return 1
  fi
  for file in "$work"/*.deb; do dpkg-deb -x "$file" "$home/root" || return 1; done
  for file in "$home"/root/usr/lib/postgresql/*/bin/*; do
    # shellcheck disable=SC2016
    printf '%s\n' '#!/bin/sh' 'root=${0%/bin/*}/root' \
      'for each in "$root"/usr/lib/*-linux-* "$root"/lib/*-linux-*; do LD_LIBRARY_PATH=$each${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}; done' \
      'export LD_LIBRARY_PATH' "exec \"\$root\"/${file#"$home"/root/} \"\$@\"" >"$home/bin/${file##*/}"
    chmod 755 "$home/bin/${file##*/}"
  done
  if postgres_runs "$home/bin"; then return 0; fi
  try_failed Debian "its PostgreSQL is older than $POSTGRES_FLOOR, or does not run here"
  return 1
}
