import { eventsOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import type { ConfirmRangesRequest } from '@meridian/protocol'
import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { brokenOf } from './outcome.ts'
import { runSeed } from './run-seed.ts'

const LEASE_MS = 6000
const SPREAD_MS = 5000
const GRACE_MS = 10_000
/** For calls that began in the partition, and for the rounds of the controller. */
const SLACK_MS = 4000
const DEAD = 'us-east-n1'
/** With the dead node, these are half of their region. */
const CUT = Array.from({ length: 7 }, (_, at) => `us-east-n${at + 2}`)
const STORM: Profile = {
  ...PROFILES.limits,
  actsLarge: true,
  regions: 2,
  serversPerRegion: 2,
  nodesPerRegion: 16,
  replicaCounts: [3],
  leaseReads: [0, Infinity],
  pauseMs: 1000,
  operatorPauseMs: 3_600_000,
  moratorium: false,
  timing: {},
  healedMs: 3000,
}

it.each([
  ['drops packets', 12_000, 'isolate', 1],
  ['refuses connections', 12_000, 'reject', 2],
  ['drops packets', 60_000, 'isolate', 3],
] as const)(
  'after a partition that %s for %i ms, nodes return over some seconds, and only the dead one is replaced',
  async (_, forMs, kind, seed) => {
    const faults: FaultStep[] = [
      ...CUT.map((target) => ({ kind, target, atMs: 3000, forMs, amount: 1 })),
      { kind: 'kill', target: DEAD, atMs: 3200, forMs: forMs + 20_500, amount: 1 },
    ]
    /** The last time at which a node that was cut off still had a lease. */
    let leasedMs = 0
    /** The nodes that have asked a server whether it is there, as they do after their random pause. */
    const probing = new Set<string>()
    const run = await runSeed(
      seed,
      { ...STORM, faultyMs: forMs + 24_000 },
      {
        faults,
        trace: (sim, processes) => {
          const { tap } = sim.network
          sim.network.tap = tap && {
            ...tap,
            arrived: (life, method, request) => {
              const asked = method === 'NodeService/ConfirmRanges' ? (request as ConfirmRangesRequest) : undefined
              if (asked?.ranges.length === 0 && processes.node(asked.nodeId)?.status().nodeLeaseMs === 0)
                probing.add(asked.nodeId)
              return tap.arrived(life, method, request)
            },
          }
          const look = (): void => {
            const [server, node] = [sim.processes.get('us-east-s1'), sim.processes.get(CUT[0] ?? '')]
            const isCut = server !== undefined && node !== undefined && !sim.links.connected(server, node)
            if (isCut && CUT.some((name) => processes.node(name)?.status().nodeLeaseMs !== 0)) leasedMs = sim.nowMs
            sim.scheduler.after(100, 'leases', look)
          }
          look()
        },
      },
    )
    expect(brokenOf(run)).toEqual([])
    const cutMs = (eventsOf(run.history, 'fault.on').find(({ fault }) => fault === 'cut')?.t ?? NaN) / NS_PER_MS
    const afterHealMs = (event?: { readonly t: number }): number => (event?.t ?? NaN) / NS_PER_MS - cutMs - forMs

    expect(leasedMs - cutMs).toBeGreaterThan(LEASE_MS / 2)
    expect(leasedMs - cutMs, 'the grace period extends no lease').toBeLessThan(LEASE_MS)

    const acks = eventsOf(run.history, 'nl.ack').filter((ack) => afterHealMs(ack) > 0)
    const returnsMs = CUT.map((name) => afterHealMs(acks.find(({ node }) => node === name)))
    const lastMs = Math.max(...returnsMs)
    expect([...probing]).toEqual(expect.arrayContaining(CUT))
    expect(lastMs - Math.min(...returnsMs)).toBeGreaterThan(1000)
    expect(lastMs).toBeLessThan(SPREAD_MS + SLACK_MS)

    const verdicts = eventsOf(run.history, 'take.commit')
    expect(verdicts.map(({ what }) => what)).toEqual([`node:${DEAD}`])
    expect(afterHealMs(verdicts[0]) - lastMs).toBeLessThan(GRACE_MS + 1500)
  },
  300_000,
)

it('if half of the nodes are really dead, all are replaced within 80 s', async () => {
  const nodes = [DEAD, ...CUT]
  const faults = nodes.map((target): FaultStep => ({ kind: 'kill', target, atMs: 3000, forMs: 81_000, amount: 1 }))
  const run = await runSeed(4, { ...STORM, pauseMs: 4000, faultyMs: 85_000, healedMs: 10_000 }, { faults })
  expect(brokenOf(run)).toEqual([])
  const killed = eventsOf(run.history, 'fault.on').find(({ fault }) => fault === 'kill')?.t ?? NaN
  const verdicts = eventsOf(run.history, 'take.commit').filter(({ t }) => t - killed < 80_000 * NS_PER_MS)
  expect(verdicts.map(({ what }) => what).toSorted()).toEqual(nodes.map((name) => `node:${name}`))
  expect(Math.min(...verdicts.map(({ t }) => t - killed)) / NS_PER_MS).toBeGreaterThan(70_000)
}, 300_000)
