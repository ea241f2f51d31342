import { REPLICA_BOUNDS } from '@meridian/data-node'
import type { DurableShard, LogEntry, ReplicaBounds } from '@meridian/data-node/memory'
import { valueMark } from '@meridian/history'
import { checkerNamed, judgeAll } from '@meridian/history/checkers'
import { formatToken, keyOfText, nodeId, tokensEqual } from '@meridian/topology'
import type { ShardId, Token } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import { SimRandom } from '../kernel/random.ts'
import { Scheduler } from '../kernel/scheduler.ts'
import { recordFinalState } from '../record/final-state.ts'
import { NetRecording } from '../record/net-recording.ts'
import { SimRecorder } from '../record/sim-recorder.ts'
import type { SimRun } from '../run-seed.ts'
import type { ReplicaBends } from './bends.ts'
import { ReplicaController, SHARD } from './controller.ts'
import { holderRate, LEASE_WAIT_MS, leaseScenario } from './lease-scenario.ts'
import type { LeaseScenarioOptions } from './lease-scenario.ts'
import { moveScenario } from './move-scenario.ts'
import type { MoveScenarioOptions } from './move-scenario.ts'
import { oldEntriesReturn, randomFaults } from './nemesis.ts'
import { regionScenario } from './region-scenario.ts'
import type { RegionScenarioOptions } from './region-scenario.ts'
import { KEYS, ReplicaClient } from './replica-client.ts'
import { ReplicaNode } from './replica-node.ts'
import type { ReplicaEnvironment } from './replica-node.ts'
import type { ReplicaRun } from './replica-run.ts'

export interface ReplicaOptions {
  readonly bends?: ReplicaBends
  /**
   * Repeats one scenario instead of random faults, because they rarely create it. An old leader with its own entries
   * comes back and copies them to one replica after the other. Then a leader that has never seen these entries replaces
   * it.
   */
  readonly oldEntriesReturn?: boolean
  /**
   * Adds a second region with as many nodes. It follows, takes over, and gets the range by transfers, in both
   * directions.
   */
  readonly regions?: RegionScenarioOptions
  /** Adds two more nodes. The replica set moves over all of them. */
  readonly moves?: MoveScenarioOptions
  /** Leaders are replaced only after the grantor's wait, nodes are paused, and many reads are lease reads. */
  readonly leases?: LeaseScenarioOptions
}

/** Small limits, so that a short run reaches all of them. */
const BOUNDS: ReplicaBounds = {
  ...REPLICA_BOUNDS,
  uncommittedEntriesMax: 12,
  writeMsMax: 400,
  readMsMax: 200,
  retryMs: 30,
  confirmRetryMs: 40,
  logEntriesMax: 24,
  logEntriesHeld: 60,
  silentMs: 250,
  logEntriesKept: 6,
  installBytesMax: 200,
  installRetryMs: 120,
  offerMs: 300,
  sessionSequencesMax: 48,
}

const FAULTY_MS = 3_000
const LEASES_FAULTY_MS = 25_000
const HEALED_MS_MAX = 20_000

/** I7, I13 to I16, I18 to I22 and I28. */
const CHECKERS = [
  'one-leader',
  'ratchet',
  'committed-tokens',
  'seals',
  'log-order',
  'door',
  'registers',
  'no-loss',
  'at-most-once',
  'failed',
  'quarantine',
  'stale-reads',
].map(checkerNamed)

/** Seeds take turns at these. */
const SCENARIOS: readonly ReplicaOptions[] = [
  {},
  { regions: { unplanned: 0 } },
  { regions: { unplanned: 0.7 } },
  { moves: {} },
  { oldEntriesReturn: true },
  { leases: { waitMs: LEASE_WAIT_MS } },
  { moves: { cancelledWhileCutOff: true } },
  { leases: { waitMs: LEASE_WAIT_MS, worstClocks: true } },
]

/**
 * Simulates the replicas of one shard, clients, and a controller that names leaders under rising tokens at random
 * times. Messages are lost, delayed and repeated, links cut, and nodes killed. Leaders change far more often than
 * leases would allow, and no lease is checked. So tokens alone must keep everything correct.
 */
export async function runReplicas(
  seed: number,
  options: ReplicaOptions = SCENARIOS[seed % SCENARIOS.length] ?? {},
): Promise<SimRun> {
  const random = new SimRandom(seed)
  const scheduler = new Scheduler(random)
  const recorder = new SimRecorder(scheduler)
  const after = (ms: number, run: () => void): void => void scheduler.after(ms, '', run)
  const homes = {
    here: ['n1', 'n2', 'n3', ...(options.moves === undefined ? [] : ['n4', 'n5'])].map(nodeId),
    there: (options.regions === undefined ? [] : ['m1', 'm2', 'm3']).map(nodeId),
  }
  const ids = [...homes.here, ...homes.there]
  const failures: string[] = []
  let faulty = true
  let faults = 0
  const loss = random.next() * 0.15
  const repeat = random.next() * 0.1
  const delayMsMax = 2 + random.next() * 40
  const cuts = new Set<string>()
  const nodes = new Map<string, ReplicaNode>()

  // Messages between a client and a node are not repeated, because a connection does not do that. If one copy were
  // refused and the other accepted, every refusal would have an unknown outcome.
  const carry = (from: string, to: string, deliver: () => void, repeats = true): void => {
    if (faulty && (cuts.has(`${from}>${to}`) || random.next() < loss)) return
    const times = repeats && faulty && random.next() < repeat ? 2 : 1
    for (let time = 0; time < times; time++) after(random.next() * (faulty ? delayMsMax : 4), deliver)
  }

  recorder.record({ kind: 'run', seed: String(seed), exact: true, constants: {} })
  const environment: ReplicaEnvironment = {
    scheduler,
    random,
    recorder,
    net: new NetRecording(recorder, {
      node: (name) => nodes.get(name),
      disk: (name) => nodes.get(name)?.disk,
      moves: { barriers: () => {}, serves: () => {} },
      store: () => {
        throw new Error('assertion: replicas have no store')
      },
      onRead: () => {},
      onWrite: () => {},
    }),
    bounds: {
      ...BOUNDS,
      appendEntriesMax: options.oldEntriesReturn === true ? 1 : 1 + random.int(4),
      // A sequence outside the window cannot be reported if its entry was trimmed too.
      sessionWindowsMax: random.next() < 0.3 && options.regions === undefined ? 2 : 8,
    },
    bends: options.bends ?? {},
    entries: new Map<string, LogEntry>(),
    node: (id) => nodes.get(id),
    carry,
    cuts,
    mayHaveRegionLease: (generation) => controller.mayHaveRegionLease(generation),
    failed: (node, error) => failures.push(`${node}: ${String(error)}`),
  }
  for (const [region, home] of Object.entries(homes)) {
    for (const id of home)
      nodes.set(
        id,
        new ReplicaNode(environment, id, region, options.leases === undefined ? 1 : holderRate(random, options.leases)),
      )
  }
  const all = [...nodes.values()]
  for (const node of all) node.start()

  const controller: ReplicaController = new ReplicaController({
    regions: Object.entries(homes).flatMap(([name, home]) =>
      home.length === 0 ? [] : [{ name, nodes: all.filter(({ id }) => home.includes(id)) }],
    ),
    replicas: homes.here.slice(0, 3),
    recorder,
    nowMs: () => scheduler.nowMs,
    forgetsFreeze: options.regions?.forgetsFreeze === true,
  })
  const name = (leader: ReplicaNode, mayMove = true): void => {
    controller.name(
      leader,
      mayMove && options.regions === undefined && options.moves === undefined && random.next() < 0.15,
    )
  }
  // The region sends its record to all nodes again and again.
  const tell = (): void => {
    for (const node of all) {
      const { newest, before } = controller.toldTo(node) ?? {}
      if (newest === undefined || before === undefined) continue
      const told = faulty ? random.pick([newest, newest, before]) : newest
      // A node that is cut off may continue with an old record for a long time.
      if (faulty && cuts.has(`controller>${node.id}`)) continue
      if (!faulty || random.next() < 0.6) after(random.next() * (faulty ? 60 : 5), () => node.learn(told))
    }
    after(25, tell)
  }
  tell()
  const context: ReplicaRun = {
    after,
    nowMs: () => scheduler.nowMs,
    random,
    ids,
    nodes: all,
    cuts,
    faulty: () => faulty,
    controller,
    name,
    crash: (node, downMsMax) => {
      node.crash()
      faults += 1
      after(random.next() * downMsMax, () => node.start())
    },
  }
  if (options.leases !== undefined) leaseScenario(context, options.leases)
  else if (options.regions !== undefined) regionScenario(context, options.regions)
  else if (options.moves !== undefined) moveScenario(context, options.moves)
  else if (options.oldEntriesReturn === true) oldEntriesReturn(context)
  else randomFaults(context)

  const clients = ['a', 'b', 'c', 'd'].map(
    (session) =>
      new ReplicaClient({
        session,
        after,
        random,
        recorder,
        // Some clients wait as long as a node may be paused. Such a node finds their requests when it continues.
        timeoutMs: () => (options.leases !== undefined && random.next() < 0.3 ? 8_000 : 120),
        pauseMsMax: options.leases === undefined ? 12 : 80,
        leaseReads: options.leases === undefined ? 0 : (options.leases.leaseReads ?? 0.7),
        staleReads: options.regions === undefined && options.moves === undefined ? 0 : 0.25,
        failsUnknown: options.bends?.failsUnknown === true,
        anyNode: () => random.pick(ids),
        route: () => {
          const record = random.next() < 0.7 ? controller.newest : random.pick(controller.past.slice(-3))
          const node = random.next() < 0.9 ? (record.leader?.nodeId ?? random.pick(ids)) : random.pick(ids)
          return { node, token: record.token }
        },
        ask: (to, call, answered) =>
          carry(
            session,
            to,
            () =>
              nodes
                .get(to)
                ?.clientRequest(call, (outcome, atNs) => carry(to, session, () => answered(outcome, atNs), false)),
            false,
          ),
      }),
  )

  await scheduler.run(options.leases === undefined ? FAULTY_MS : LEASES_FAULTY_MS)
  faulty = false
  for (const node of all) {
    node.start()
    node.resume()
  }
  cuts.clear()
  // The leader that is named last informs all replicas with its barrier. Some operations still run after the faults
  // ended. If leases count, no leader may be named before the last lease read is over.
  if (controller.frozen !== undefined) controller.thaw()
  controller.follow()
  if (options.leases === undefined) name(random.pick(controller.candidates))
  await scheduler.run(scheduler.nowMs + 300)
  for (const client of clients) client.stop()
  if (options.leases !== undefined) {
    await scheduler.run(scheduler.nowMs + 10_000)
    // A leader without a clock never ends the pause that it gives a replica to fetch the state.
    if (options.leases.clocksStandStill === true) for (const node of all) node.process.machine.setRate(1)
    name(random.pick(controller.candidates), false)
  }
  await scheduler.run(scheduler.nowMs + HEALED_MS_MAX, () => clients.every(({ idle }) => idle))
  const fed = all.filter(({ id }) => controller.fed.has(id))
  const atRest = (): boolean => {
    const leader = fed.find(({ serving }) => serving !== undefined)?.host
    if (leader === undefined) return false
    const { last } = leader.position
    // The checkers read the disks. A replica that has just fetched the state may still have its old log there.
    return fed.every(({ host, disk }) => host?.shard.appliedIndex === last.index && endsAt(disk.load(SHARD), last))
  }
  await scheduler.run(scheduler.nowMs + HEALED_MS_MAX, atRest)
  if (!atRest()) failures.push(`not at rest: ${fed.map(({ host }) => JSON.stringify(host?.status)).join(' ')}`)

  const quarantined = recordFinalState(recorder, {
    keyspace: KEYSPACE,
    newest: () => new Map([[1, controller.newest.token.generation]]),
    disks: new Map(all.map((node) => [node.id, finalDisk(node, node === fed[0] ? environment.entries : undefined)])),
    lostDisks: [],
    node: (id) => fed.find((node) => node.id === id),
    requestOf: ({ sequence }, { session }) => ({ client: session, cseq: String(sequence) }),
    answeredAt: clients.reduce((sum, { answeredAt }) => sum.union(answeredAt), new Set<string>()),
  })
  for (const node of fed) readAll(node, controller.newest.token, recorder)
  controller.end()
  recorder.endAll()
  const counts = { events: scheduler.fired, faults, quarantined, ...controller.counts, ...sum(clients) }
  const history = recorder.recorder.events
  return {
    seed,
    profile: 'replicas',
    traceHash: scheduler.trace.value,
    faults: [],
    verdicts: judgeAll(history, CHECKERS),
    failures,
    voidBecause: counts.ok === 0 ? 'no write was acknowledged' : undefined,
    counts,
    faultCounts: new Map(),
    history,
    virtualMs: scheduler.nowMs,
  }
}

function endsAt(held: DurableShard | undefined, { index, token }: Pick<LogEntry, 'index' | 'token'>): boolean {
  const last = held?.entries.at(-1) ?? held?.base
  return last?.index === index && tokensEqual(last.token, token)
}

/**
 * The disk of a node at the end, without entries in quarantine that are in the log again.
 *
 * @param entries if given, the log also has its trimmed part
 */
function finalDisk({ disk, host }: ReplicaNode, entries: ReadonlyMap<string, LogEntry> | undefined) {
  return {
    shards: disk.shards,
    quarantine: (shard: ShardId) => disk.quarantine(shard).filter(({ entry }) => host?.holds(entry) !== true),
    load: (shard: ShardId): DurableShard | undefined => {
      const held = disk.load(shard)
      if (held === undefined || entries === undefined) return held
      const { lineage, index: last } = held.base
      const trimmed = lineage.flatMap(({ token, first }, at) => {
        const end = Math.min(last, (lineage[at + 1]?.first ?? last + 1) - 1)
        return Array.from({ length: Math.max(0, end - first + 1) }, (_, offset) =>
          entries.get(`${first + offset} ${formatToken(token)}`),
        ).filter((entry) => entry !== undefined)
      })
      if (trimmed.length < last) return held
      return { ...held, base: { ...held.base, index: 0, lineage: [] }, entries: [...trimmed, ...held.entries] }
    },
  }
}

/** Reads every key from one replica, as if by a client: all replicas must have the state that their log describes. */
function readAll({ id, host }: ReplicaNode, under: Token, recorder: SimRecorder): void {
  if (host === undefined) return
  const { shard } = host
  const token = formatToken(under)
  for (const key of KEYS) {
    const name = { client: 'final', cseq: `${id}.${key}` }
    const register = { tier: 'data', shard: SHARD, key: `${KEYSPACE}/${key}`, expected: '', op: '' } as const
    recorder.record({ kind: 'req.inv', ...name, ...register, f: 'read', mode: 'quorum', value: '' })
    const found = shard.get(keyOfText(key))?.value
    const value = found === undefined ? '' : valueMark(found)
    recorder.record({ kind: 'req.ok', ...name, value, idx: String(shard.appliedIndex), token, duplicate: false })
  }
}

function sum(clients: readonly ReplicaClient[]): ReplicaClient['counts'] {
  const total = { ok: 0, failed: 0, unknown: 0, reads: 0, leaseReads: 0, staleReads: 0, refusals: 0, duplicates: 0 }
  for (const { counts } of clients)
    for (const [what, count] of Object.entries(counts)) total[what as keyof typeof total] += count
  return total
}
