import { LoopScope, silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { coordinate, StampedStore } from '@meridian/store'
import { MemoryCluster } from '@meridian/store/memory'
import { AUDIT_KEY, encodeSettings, regionId, SETTINGS_KEY } from '@meridian/topology'
import type { PoolName, RangeId, RegionId } from '@meridian/topology'
import { expect } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from './world.ts'
import { RegionAgent } from '../src/region-lease/region-agent.ts'
import { Authority, AUTHORITY_ROLE } from '../src/takeover/authority.ts'
import { RegionVerbs } from '../src/takeover/region-verbs.ts'
import { TAKEOVER_TIMING } from '../src/takeover/takeover-core.ts'
import { endPauses } from '../src/takeover-pause/end-pauses.ts'
import { pauseHandlers } from '../src/takeover-pause/handlers.ts'

const BEGIN = Date.parse('2027-02-28T12:00:00Z')
const ASKED = { reason: 'cables', operation: '', validateOnly: false }

/** us-east owns a range, and eu-west is its standby. */
export async function takeoverWorld(clusterVersion = 7, pool?: PoolName, standbys: readonly RegionId[] = [WEST]) {
  const clock = new ManualClock()
  const stack = new AsyncDisposableStack()
  const {
    view,
    service: ownership,
    signal,
    ...server
  } = stack.use(await openGlobalServer(new MemoryCluster({ clock }), 'a', BEGIN, { clock }))
  const { hlc } = server
  const store = new StampedStore(server.store, hlc, {
    server: 'a',
    known: (key) => view.record(key),
    stamp: () => hlc.now(),
  })
  const put = (key: string, value: Uint8Array) =>
    store.txn({ guards: [], operations: [{ kind: 'put', key, value }] }, signal)
  const leases = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500 }
  await put(SETTINGS_KEY, encodeSettings({ ...leases, clusterVersion, moratorium: false, earlier: [] }))
  await ownership.mutate(
    nextOperation(),
    { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys, ...(pool && { placement: { pool } }) },
    signal,
  )
  const hooks = { offsetMs: 0, beforeCommit: (() => Promise.resolve()) as (count: number) => Promise<unknown> }
  const wallMs = () => BEGIN + clock.nowMs() + hooks.offsetMs
  /** The positions of the standbys. The server learns them only when it polls. */
  const positions = new Map<RegionId, bigint>()
  let polled = new Map(positions)
  const refreshCopies = (): Promise<void> => Promise.resolve(void (polled = new Map(positions)))
  const standbyFacts = (_: RangeId, region: RegionId) => ({
    position: { generation: 1n, index: polled.get(region) ?? 0n, isStreaming: false },
    hasPage: true,
    isOwnerEndless: view.ranges.list(CITIES).some((range) => view.isEndless(range)),
    ...(view.synchronous(EAST, pool)?.inStep !== WEST && pool && { outOfStep: 'is not in step' }),
  })
  const parts = { store, view, hlc, ownership, clock, wallMs, log: silentLogger, address: 'a:1', standbyFacts }
  // The gate is asked after the decision, and before its commit.
  let commits = 0
  const gate = { acquire: () => hooks.beforeCommit((commits += 1)).then(() => undefined), returned: () => {} }
  const authority = new Authority({ ...parts, region: WEST, timing: TAKEOVER_TIMING, gate, refreshCopies })
  const scope = stack.use(new LoopScope(silentLogger, (_, error) => expect.unreachable(String(error))))
  const candidate = { role: AUTHORITY_ROLE, value: 'a', ttlMs: 5000, clock, log: silentLogger, random: () => 0.5 }
  scope.start('watch', (ended) => authority.watch(ended))
  scope.start('lead', (ended) =>
    coordinate(store, { ...candidate, signal: ended }, [
      (...leading) => authority.lead(...leading),
      (...leading) => endPauses(parts, ...leading),
    ]),
  )
  const guard = { jumps: 0, cleared: () => true }
  const alive = new Map(
    [EAST, WEST, regionId('ap-southeast')].map((region) => [
      region,
      new RegionAgent({ ...parts, region, guard, leaseMs: 9000, renewEveryMs: 2000 }),
    ]),
  )
  const seconds = async (count: number) => {
    for (let second = 0; second < count; second += 1) {
      for (const agent of alive.values()) await agent.renew(signal)
      await clock.advance(1000)
    }
  }
  await seconds(4)
  const calls = pauseHandlers(() => ({ globalStore: store, globalView: view, ownership, hlc, wallMs }))
  const call = { signal, caller: { world: 'w', region: EAST, role: 'client', name: 'alice' } } as const
  const ports = { page: () => undefined, askPositions: () => Promise.resolve([]) }
  const verbs = new RegionVerbs({ ...parts, ports, objection: () => undefined })
  return {
    view,
    store,
    ownership,
    call,
    hooks,
    positions,
    authority,
    seconds,
    put,
    lose: () => alive.delete(EAST),
    owner: () => view.ranges.list(CITIES)[0]?.owner,
    pause: (request: object) => calls.pauseTakeovers({ ...ASKED, ...request }, call),
    resume: (validateOnly = false) => calls.resumeTakeovers({ validateOnly }, call),
    failOver: (poweredOff = false, target?: RegionId) =>
      verbs.failOver({ region: EAST, reason: '', poweredOff, target }, signal),
    audit: () => JSON.parse(Buffer.from(view.record(AUDIT_KEY)?.value ?? []).toString()),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}
