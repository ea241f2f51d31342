import { eventsOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { NodeServiceDefinition } from '@meridian/protocol'
import type { WatchAssignmentsRequest } from '@meridian/protocol'
import type { Call, Service } from '@meridian/rpc'
import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { brokenOf } from './outcome.ts'
import { runSeed } from './run-seed.ts'

const NODES = [1, 2, 3, 4, 5].map((at) => `us-east-n${at}`)
const CALM: Profile = {
  ...PROFILES.small,
  regions: 2,
  serversPerRegion: 2,
  nodesPerRegion: NODES.length,
  shardsPerRange: 10,
  pauseMs: 1000,
  operatorPauseMs: 3_600_000,
  moratorium: false,
  // The balancer would move leaderships too.
  timing: {},
  faultyMs: 52_000,
  healedMs: 15_000,
}
const DEAF = 'us-east-n2'
/** Other nodes must then learn that they lead its shards. */
const KILL: FaultStep = { kind: 'kill', target: 'us-east-n1', atMs: 4000, forMs: 12_000, amount: 1 }
const WITHIN_MS = 45_000

/** @param prepare gets a function that tells whether the 45 s after the kill are running */
async function played(faults: readonly FaultStep[], prepare?: (sim: SimCluster, isRunning: () => boolean) => void) {
  /** `shard node`, for each shard that a node serves 45 s after the kill. */
  const serving = new Set<string>()
  const run = await runSeed(1, CALM, {
    faults: [...faults, KILL],
    trace: (sim, processes) => {
      let [hasRun, killedMs] = [false, Infinity]
      const look = (): void => {
        const isAlive = sim.process(KILL.target).life?.alive === true
        if (hasRun && !isAlive) killedMs = Math.min(killedMs, sim.nowMs)
        hasRun ||= isAlive
        if (sim.nowMs < killedMs + WITHIN_MS) return void sim.scheduler.after(100, 'leaders', look)
        for (const name of NODES)
          for (const { shardId, role } of processes.node(name)?.status().shards ?? [])
            if (role === 'serving') serving.add(`${shardId} ${name}`)
      }
      look()
      prepare?.(sim, () => sim.nowMs >= killedMs && sim.nowMs <= killedMs + WITHIN_MS)
    },
  })
  const killed = eventsOf(run.history, 'fault.on').find(({ fault }) => fault === 'kill')?.t ?? NaN
  const inTime = ({ t }: { readonly t: number }): boolean => t - killed < WITHIN_MS * NS_PER_MS
  const commits = eventsOf(run.history, 'e.commit').filter(
    (commit) => commit.region === 'us-east' && commit.page !== 'standby' && inTime(commit),
  )
  const leaders = new Map(commits.map(({ shard, leader }) => [shard, leader]))
  expect(leaders.size).toBeGreaterThanOrEqual(CALM.shardsPerRange)
  return {
    broken: brokenOf(run).filter((name) => name !== 'balanced'),
    dead: eventsOf(run.history, 'take.commit').map(({ what }) => what),
    unserved: [...leaders].map((pair) => pair.join(' ')).filter((pair) => !serving.has(pair)),
  }
}

it.each(['us-east-s1', 'us-east-s2'])(
  'if %s is cut off from its store, its nodes get their assignments elsewhere, and stay up',
  async (server) => {
    const cut = { kind: 'cut', atMs: 3000, forMs: 48_000, amount: 1 } as const
    const faults = [1, 2, 3].map((member) => ({ ...cut, target: `${server}>e/us-east/${member}` }))
    expect(await played(faults)).toEqual({ broken: [], dead: [`node:${KILL.target}`], unserved: [] })
  },
  300_000,
)

it('a leader that gets assignments from no server is replaced within 45 s', async () => {
  const { broken, dead, unserved } = await played([], (sim, isRunning) => {
    const listen = sim.network.listen.bind(sim.network)
    const withholding = ({ definition, handlers }: Service): Service => {
      const watch = handlers['watchAssignments']
      if (definition !== NodeServiceDefinition || watch === undefined) return { definition, handlers }
      const watchAssignments = async function* (request: unknown, call: Call): AsyncGenerator {
        for await (const message of watch(request, call) as AsyncIterable<unknown>)
          if (!isRunning() || (request as WatchAssignmentsRequest).nodeId !== DEAF) yield message
      }
      return { definition, handlers: { ...handlers, watchAssignments } }
    }
    sim.network.listen = (life, options) => listen(life, { ...options, services: options.services.map(withholding) })
  })
  expect([dead, unserved]).toEqual([[`node:${KILL.target}`, `node:${DEAF}`], []])
  // The checker knows only of the kill, which alone must be over within 10 s.
  expect(broken.filter((name) => name !== 'node-failover')).toEqual([])
}, 300_000)
