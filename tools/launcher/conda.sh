# Programs from conda-forge, where micromamba is on PATH.

has_conda() { command -v micromamba >/dev/null 2>&1; }

# from_conda FOLDER LOG PACKAGE...
from_conda() {
  local folder="$1" log="$2"
  shift 2
  if ! has_conda; then
    try_failed conda-forge 'no micromamba on PATH'
    return 1
  fi
  run_program "$log" micromamba create --yes --root-prefix "$scratch/conda" --prefix "$folder" \
    --override-channels --channel conda-forge "$@" && return 0
  try_failed conda-forge "micromamba could not install $*; its last lines:" "$log"
  return 1
}

# obtain_in_place WHAT FOLDER ADVICE ROUTE ARGUMENT...: for programs that know their folder, and so cannot be built
# elsewhere and renamed. It calls ROUTE FOLDER LOG ARGUMENT..., unless the folder is complete.
obtain_in_place() {
  if [ -e "$2/complete" ]; then return 0; fi
  make_scratch
  start_task fill_folder "$@"
  wait_tasks
}

# fill_folder: the task of `obtain_in_place`.
fill_folder() {
  local what="$1" place="$2" advice="$3" route="$4" began
  shift 4
  take_lock "$place.lock" "$what" || return 1
  began=$(seconds_now) tried=''
  if [ ! -e "$place/complete" ]; then
    rm -rf "$place"
    working_on in-place "$what: obtaining it"
    { "$route" "$place" "$scratch/in-place.log" "$@" && chmod -R a+rX "$place" && : >"$place/complete"; } || rm -rf "$place"
    done_with in-place
  fi
  release_lock "$place.lock"
  [ -e "$place/complete" ] || give_up "$what" "$advice" || return 1
  say "$what: obtained, in $place ($(($(seconds_now) - began)) s)"
}

# hand_over_driver_tools: what the tests of drivers are built and run with. A failure shows again in those tests.
hand_over_driver_tools() {
  local pair program package
  for pair in mvn:maven javac:openjdk go:go-nocgo pip3:python=3.13; do
    program=${pair%:*} package=${pair#*:}
    if command -v "$program" >/dev/null 2>&1; then continue; fi
    if obtain_in_place "$program" "$cache/conda-$program" "install $program" from_conda "$package"; then
      PATH=$cache/conda-$program/bin:$PATH
    fi
  done
}

# hand_over_helm: for the tests of the chart, which are skipped by name without it.
hand_over_helm() {
  if command -v helm >/dev/null 2>&1 || ! has_conda; then return 0; fi
  if obtain_in_place Helm "$cache/conda-helm" 'install helm' from_conda kubernetes-helm=4; then
    PATH=$PATH:$cache/conda-helm/bin
  fi
}
