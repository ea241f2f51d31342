# What a command needs before the program can start. A client needs only Node and the packages: `meridian status` on a
# laptop must not build etcd. If a new command starts servers, add it here.

# command_of ARGUMENT...: sets `command` and `subcommand`, the first two words that are neither options nor their
# values, and `command_at`, the position of the first. If a word is missing, its variable is empty.
# A test checks that this function knows the same options with a value as the program.
command_of() {
  local word value='' at=0
  command='' subcommand='' command_at=0
  for word in "$@"; do
    at=$((at + 1))
    if [ -n "$value" ]; then
      value=
      continue
    fi
    case $word in
      --) break ;;
      --context | --data | --region | --server | --nats | --tls | --reason | --timeout) value=yes ;;
      -*) ;;
      *)
        if [ -n "$command" ]; then
          subcommand=$word
          break
        fi
        command=$word command_at=$at
        ;;
    esac
  done
}

# is_script: whether the command of `command_of` is a script of tools, and not a part of the program.
is_script() {
  case $command-$subcommand in
    test-* | model-* | bundle-* | pack-* | drill-operations | drill-installation) return 0 ;;
  esac
  return 1
}

# runs_stage STAGE ARGUMENT...: whether the command of `command_of` runs this stage of `test --all`.
runs_stage() {
  local stage="$1"
  shift
  [ "$command" = test ] && [ "$(needs_of "$@")" = servers ] || return 1
  case " $* " in *' --all '* | *[' =,']"$stage"[' ,-']*) return 0 ;; esac
  return 1
}

# names_cluster ARGUMENT...: whether a drill runs against a cluster that is there, and so starts no lab.
names_cluster() {
  local word named=${MERIDIAN_CONTEXT:-${MERIDIAN_DATA:-}}
  for word in "$@"; do
    case $word in
      --lab | --all) return 1 ;;
      --context | --context=* | --server | --server=* | --data | --data=*) named=yes ;;
    esac
  done
  [ -n "$named" ]
}

# needs_of ARGUMENT...: prints `servers` (those of the lab), `machine` (etcd and NATS), `bundle`, `model` or `packages`.
needs_of() {
  local word
  for word in "$@"; do
    case $word in
      --) break ;;
      -h | --help | -V | --version)
        printf 'packages\n'
        return 0
        ;;
    esac
  done
  command_of "$@"
  case $command-$subcommand in
    bench-map) printf 'packages\n' ;;
    drill-run) if names_cluster "$@"; then printf 'packages\n'; else printf 'servers\n'; fi ;;
    drill-random) case " $* " in *' --dry-run '*) printf 'packages\n' ;; *) printf 'servers\n' ;; esac ;;
    drill-operations | drill-installation) printf 'servers\n' ;;
    test-* | up-* | demo-* | bench-* | backup-try) printf 'servers\n' ;;
    init-* | join-* | machine-restore | region-up | region-check | global-*) printf 'machine\n' ;;
    model-*) printf 'model\n' ;;
    bundle-*) printf 'bundle\n' ;;
    *) printf 'packages\n' ;;
  esac
}

# refuse_unsupported_lab ARGUMENT...: ends a command that would start the lab on another system than Linux, before the
# launcher spends minutes on the servers. Some tests and benchmarks need no lab, so the program checks for those.
refuse_unsupported_lab() {
  case $command in up | demo | drill | backup) ;; *) return 0 ;; esac
  if [ "$(needs_of "$@")" != servers ] || [ "$(uname -s)" = Linux ]; then return 0; fi
  say "the lab needs Linux, and this system is $(uname -s). Run meridian in a Linux virtual machine or container"
  exit 1
}
