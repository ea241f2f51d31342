import { eventsOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import type { FaultKind } from './faults/fault-step.ts'
import { runSeed } from './run-seed.ts'

const NODES = ['us-east-n1', 'eu-west-n2']
/** The short pause gives each node lease reads before the fault. */
const CALM = { regions: 2, serversPerRegion: 2, operatorPauseMs: 3_600_000, moratorium: false, pauseMs: 60 }

/** How long after the fault each node was declared dead, ms. */
async function declaredAfterMs(kind: FaultKind, leaseReads: readonly [number, number]): Promise<number[]> {
  const faults = NODES.map((target) => ({ kind, target, atMs: 7000, forMs: 8000, amount: 1 }))
  const profile = { ...PROFILES.small, ...CALM, leaseReads, shardsPerRange: 3, faultyMs: 15_000, healedMs: 2000 }
  const run = await runSeed(1, profile, { faults })
  expect([...run.failures, ...run.verdicts.filter(({ verdict }) => verdict === 'invalid')]).toEqual([])
  return NODES.map((node) => {
    const struck = eventsOf(run.history, 'fault.on').find(({ target }) => target === `node:${node}`)
    const taken = eventsOf(run.history, 'take.commit').find(({ what }) => what === `node:${node}`)
    const hasLeaseRead = eventsOf(run.history, 'node.serve').some(
      (each) => each.node === node && each.mode === 'read-lease' && each.t < (struck?.t ?? 0),
    )
    expect(hasLeaseRead, `${node} has served a lease read`).toBe(leaseReads[1] > 0)
    return ((taken?.t ?? Infinity) - (struck?.t ?? 0)) / NS_PER_MS
  })
}

it('a killed node without lease reads is declared dead at once', async () => {
  expect(Math.max(...(await declaredAfterMs('kill', [0, 0])))).toBeLessThan(100)
}, 300_000)

it('a live node behind a firewall that rejects keeps its shards while it relies on its lease', async () => {
  expect(Math.min(...(await declaredAfterMs('reject', [0, Infinity])))).toBeGreaterThan(3500)
}, 300_000)
