import { LoopScope, silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster } from '@meridian/store/memory'
import { isMeridianError, keyOfText, operationId } from '@meridian/topology'
import type { RangeId, RegionId } from '@meridian/topology'
import { EvacuationDriver } from '../src/evacuation/evacuation-driver.ts'
import { electForEvacuations } from '../src/evacuation/evacuation-election.ts'
import { Evacuations } from '../src/evacuation/evacuations.ts'
import type { EvacuationRequest } from '../src/evacuation/evacuations.ts'
import { hasEnded } from '../src/journal/journal.ts'
import type { TransferEntry } from '../src/journal/journal.ts'
import { registerRegion } from '../src/region-lease/region-registry.ts'
import type { PlanWorld } from '../src/transfer/transfer-plan.ts'
import { commitStep, storedTransfer } from '../src/transfer/transfer-steps.ts'
import type { TransferStep } from '../src/transfer/transfer-steps.ts'
import { Transfers } from '../src/transfer/transfer-requests.ts'
import { SOUTH } from './transfer-world.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from './world.ts'

/** The next step of a transfer from each phase, as the regions would make it. */
const STEPS: Partial<Record<TransferEntry['phase'], TransferStep>> = {
  prepare: { command: 'freeze', phase: 'freeze', note: '' },
  freeze: { command: 'commit', phase: 'clean', note: '' },
  clean: { command: 'end', phase: 'done', note: 'moved' },
}

/**
 * For tests: us-east with six ranges on a memory store, and servers that continue evacuations. The last range is
 * vacant. Of their transfers, one makes one step at a time, the oldest first.
 */
export async function evacuationWorld() {
  const clock = new ManualClock()
  const cluster = new MemoryCluster({ clock })
  const stack = new AsyncDisposableStack()
  const errors: unknown[] = []
  const wallMs = () => 1_800_000_000_000 + clock.nowMs()
  const open = async (name: string) => stack.use(await openGlobalServer(cluster, name, undefined, { clock }))
  const first = await open('first')
  const { store, view, service: ownership, signal } = first
  for (const region of [EAST, WEST, SOUTH]) await registerRegion(store, { region, displayName: region, servers: [] })
  const starts = ['b', 'c', 'd', 'e', 'f'].map(keyOfText)
  const on = { keyspace: CITIES }
  const standbys = [WEST, SOUTH]
  await ownership.mutate(nextOperation(), { ...on, kind: 'create-keyspace', owner: EAST, standbys }, signal)
  await ownership.mutate(nextOperation(), { ...on, kind: 'split', at: starts }, signal)
  const openings = [keyOfText(''), ...starts.slice(0, -1)].map((start) => ({ start, bounds: [] }))
  await ownership.mutate(nextOperation(), { ...on, kind: 'activate', openings }, signal)

  /** Why a region may not get ranges. */
  const ill = new Map<RegionId, string>()
  const serve = async (name: string) => {
    const server = await open(name)
    const options = { store: server.store, view: server.view, ownership: server.service, wallMs }
    const planWorld = (): PlanWorld => ({
      ranges: server.view.ranges.list(),
      drained: server.view.drained,
      suspicion: () => undefined,
      illness: (region) => ill.get(region),
      standbyFacts: () => ({ hasPage: true }),
      shards: () => 1,
      lagEntries: () => 0n,
      writesPerS: (range) => range,
      commitFloorMs: 70,
    })
    const log = silentLogger
    const driver = new EvacuationDriver({ ...options, transfers: new Transfers(options), planWorld, clock, log })
    const scope = new LoopScope(log, (_, error) => errors.push(error))
    const candidate = { value: name, ttlMs: 5000, clock, log, random: () => 0.5 }
    scope.start('evacuations', (ended) =>
      electForEvacuations(server.store, server.view, candidate, (...leading) => driver.run(...leading), ended),
    )
    stack.defer(() => scope[Symbol.asyncDispose]())
    return { hlc: server.hlc, stop: () => scope[Symbol.asyncDispose]() }
  }

  const transfers = (): readonly TransferEntry[] =>
    [...view.journal.values()].filter((entry) => entry.kind === 'transfer')
  /** The most transfers that were seen in flight at once. */
  let runningMax = 0
  /** So many transfers of a range are aborted because they took too long. */
  const slow = new Map<RangeId, number>()
  const stepOf = ({ rangeId, phase }: TransferEntry): TransferStep | undefined => {
    const times = slow.get(rangeId) ?? 0
    if (phase !== 'prepare' || times === 0) return STEPS[phase]
    slow.set(rangeId, times - 1)
    return { command: 'abort', phase: 'aborted', note: 'no progress', abortCause: 'late' }
  }
  const pass = async (ms: number) => {
    for (let at = 0; at < ms; at += 50) {
      await clock.advance(50)
      const running = transfers().filter((entry) => !hasEnded(entry))
      runningMax = Math.max(runningMax, running.length)
      const [oldest] = running.toSorted((a, b) => a.startedWallMs - b.startedWallMs || a.rangeId - b.rangeId)
      const stored = oldest === undefined ? undefined : storedTransfer(view, oldest.operation)
      const step = oldest === undefined ? undefined : stepOf(oldest)
      if (stored === undefined || step === undefined) continue
      try {
        await commitStep({ store, view, ownership, wallMs }, stored, step, undefined, signal)
      } catch (error) {
        if (!isMeridianError(error, 'TRANSFER_ENDED')) throw error
      }
    }
  }
  const evacuations = new Evacuations({ store, view, ownership, hlc: first.hlc, wallMs })
  const begin = (verb: EvacuationRequest['verb'], more: Partial<EvacuationRequest> = {}) => {
    const request = { operation: operationId(`${verb}:${EAST}:1`), region: EAST, verb, concurrency: 2 }
    return evacuations.begin({ ...request, reason: 'upgrade', requester: 'ann@home', ...more }, signal)
  }
  stack.defer(() => {
    if (errors.length > 0) throw new AggregateError(errors, 'loops failed')
  })
  return {
    ...first,
    clock,
    wallMs,
    ill,
    slow,
    serve,
    pass,
    begin,
    evacuations,
    transfers,
    runningMax: () => runningMax,
    owners: () => view.ranges.list(CITIES).map(({ owner }) => owner),
    record: () => {
      const found = view.evacuations.get(EAST)
      if (found === undefined) throw new Error('no evacuation')
      return found
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}
