import type { MeridianClient } from '@meridian/client'
import type { RenderedMember } from '@meridian/deploy'
import { MeridianError, regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import type { OperationContext } from './context.ts'
import { joinRegion } from './membership/join-region.ts'
import { restartRegion } from './restart/restart-region.ts'
import { planUpgrade, upgradeCluster } from './upgrade/upgrade-cluster.ts'
import type { UpgradeTools } from './upgrade/upgrade-run.ts'

// Each operation is interrupted, and the same order is run again. Nothing may be done twice.

const region = regionId('us')
const SERVERS = ['a:1', 'b:1']
const STOPPED = new MeridianError('INTERRUPTED', 'stopped')

/** A region of two servers and no nodes, as its client shows it. Its clock moves whenever somebody sleeps. */
function cluster() {
  const state = { nowMs: 1000, supervised: true, joinStep: 0, done: [] as string[] }
  const running = new Map(SERVERS.map((name) => [name, { startedWallMs: 1n, version: '1.0.0' }]))
  const of = (name: string) => running.get(name) ?? expect.unreachable(name)
  const evacuations: object[] = []
  const status = async () => ({ controller: 'a:1', nodes: [], shardsLeaderless: 0 })
  const calls = {
    listMembers: async () => ({ members: [] }),
    readmitRegion: async () => ({ wasRemoved: false }),
    addMember: async () => {
      const step = ['added', 'it has started', 'promoted'][state.joinStep++]
      return { steps: step === undefined ? [] : [step], waiting: step === 'it has started' }
    },
    listRegions: async () => ({ regions: [{ region, status: 'live', impaired: [], drained: false }] }),
  }
  const client = {
    router: { map: { global: { regions: new Map([[region, { servers: SERVERS }]]) } } },
    control: { status },
    calls: { of: () => calls },
    processes: {
      status,
      get: async (id: string) => {
        if (of(id).startedWallMs > state.nowMs) throw new MeridianError('UNAVAILABLE', 'refused')
        return { id, startedWallMs: of(id).startedWallMs }
      },
      end: async (id: string) => {
        state.done.push(`end ${id}`)
        of(id).startedWallMs = BigInt(state.nowMs + (state.supervised ? 600 : 1e9))
      },
    },
    operations: {
      upgrade: async () => ({
        clusterVersion: 7,
        processes: SERVERS.map((name) => ({ region, kind: 'server', name, version: of(name).version })),
      }),
      plan: async () => [],
      moves: async () => [],
      list: async (all: boolean) => (all ? evacuations : []),
    },
  } as unknown as MeridianClient
  const tools: UpgradeTools = {
    installer:
      ({ address }) =>
      async () => {
        state.done.push(`install ${address}`)
        of(`${address}:1`).version = '1.0.1'
      },
    moveRanges: async ({ verb }, mark) => {
      state.done.push(verb)
      const operation = `${verb}:${region}:${mark}1`
      evacuations.push({
        operation,
        kind: verb,
        source: region,
        target: region,
        startedWallMs: BigInt(evacuations.length),
      })
      return 0
    },
  }
  /** @param stopAt the operation is interrupted at the first note with this text */
  const context = (stopAt?: string): OperationContext & UpgradeTools => ({
    ...tools,
    client,
    timeoutMs: 1000,
    signal: new AbortController().signal,
    clock: { nowMs: () => state.nowMs, sleep: async (ms) => void (state.nowMs += ms) },
    report: {
      note: (text) => {
        if (stopAt !== undefined && text.includes(stopAt)) throw STOPPED
      },
      progress: () => {},
    },
  })
  return { state, context }
}

test('a restart goes on with the processes that are left, and takes the controller last', async () => {
  const { state, context } = cluster()
  const order = { region, before: new Date(state.nowMs), dryRun: false }
  const planned = await restartRegion({ ...order, dryRun: true }, context())
  expect(planned).toEqual({ restarted: [{ id: 'b:1' }, { id: 'a:1' }], kept: [], warnings: [], lacks: [] })
  await expect(restartRegion(order, context('restarted in'))).rejects.toBe(STOPPED)
  expect(await restartRegion(order, context())).toMatchObject({ restarted: [{ id: 'a:1' }], kept: ['b:1'] })
  expect(await restartRegion(order, context())).toMatchObject({ restarted: [] })
  expect(state.done).toEqual(['end b:1', 'end a:1'])
})

test('a restart stops no further process when one does not come back', async () => {
  const { state, context } = cluster()
  state.supervised = false
  const order = { region, before: new Date(state.nowMs), dryRun: false }
  await expect(restartRegion(order, context())).rejects.toThrow('b:1 has ended, and nothing started it again')
  expect(state.done).toEqual(['end b:1'])
})

test('an upgrade goes on with the machines that are left, and brings the ranges back once', async () => {
  const { state, context } = cluster()
  const order = { version: '1.0.1', regions: [], acceptSilence: false }
  expect(await planUpgrade(order, context())).toMatchObject({ regions: [{ evacuates: true }], forbids: [] })
  await expect(upgradeCluster(order, context('runs 1.0.1'))).rejects.toBe(STOPPED)
  expect(await upgradeCluster(order, context())).toMatchObject({ upgraded: [{ address: 'a' }], left: 0 })
  expect(await upgradeCluster(order, context())).toMatchObject({ upgraded: [] })
  // The second evacuation moves what the first one left.
  expect(state.done).toEqual(['evacuate', 'install b', 'evacuate', 'install a', 'return'])
})

test('a join goes on with the steps that are left', async () => {
  const { context } = cluster()
  const voters = [{ tier: 'global', name: region, peerUrl: 'https://a:2' } as RenderedMember]
  const order = { region, witness: false, voters, dryRun: false }
  await expect(joinRegion(order, context('waiting until it has started'))).rejects.toBe(STOPPED)
  expect(await joinRegion(order, context())).toEqual({ steps: ['promoted', 'us has a lease, and may get ranges'] })
})
