#!/bin/sh
# Measures every figure of the documents at the commit that is checked out.
# It skips what has results of this commit, so it goes on where it has stopped. It repeats a run that has rejected itself.
set -eu
cd "$(dirname "$0")/.."
if [ -n "$(git status --porcelain -- . ':!bench/results')" ]; then
  echo 'Commit your changes first: the results name their commit.' >&2
  exit 2
fi
commit=$(git rev-parse HEAD)
failed=''

# measure RESULTS ARGUMENT...
measure() {
  results=bench/results/$1.jsonl
  shift
  if grep -qs "\"commit\":\"$commit\"" "$results" && ! grep -q '"rejected":"' "$results"; then return; fi
  echo "== $(date +%T) meridian bench $*"
  if ./meridian bench "$@"; then return; fi
  # The next benchmark empties the folder of this one.
  logs=.meridian/failed-$(basename "$results" .jsonl).tar.gz
  mkdir -p .meridian
  find .meridian -name '*.log' | tar -czf "$logs" -T -
  failed="$failed $logs"
}
trap 'exit 130' INT

measure price price
for parts in sizes lag-fence-transfer-pause-moves tenants proxy checks schema migration copy global tax list; do
  measure "postgres-$parts" postgres --only "$(echo "$parts" | tr - ,)"
done
for name in latency-tax leader-shift; do measure "$name-aws-3" "$name" --topology aws-3; done
for name in map api definitions region contention idle; do measure "$name" "$name"; done
measure router router --seconds 2
measure start start --rounds 2 --samples 10
measure console console --rounds 3 --seconds 18
measure tls tls --rounds 2
measure split-1000 split --rounds 12
measure repair-300-300 repair --shards 300 --megabytes 300 --no-balance
measure scale scale --calm 30
measure operations operations --rounds 2
measure transfer transfer --transfers 10
measure failover-6000 failover --kills 8
measure failover-6000-lease-reads failover --lease-reads --kills 4
measure region-loss-4000 region-loss
measure region-loss-4000-leader region-loss --with-leader
if [ -n "$failed" ]; then
  echo "Some benchmarks have failed. Read their logs, and run this script again:$failed" >&2
  exit 1
fi
./meridian bench render
