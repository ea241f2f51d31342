import { silentLogger, systemClock as clock } from '@meridian/loop'
import { startTcpCutter, waitFor } from '@meridian/testkit'
import { EMPTY_KEY, messageOf, nodeId, parseShardId, rangeId } from '@meridian/topology'
import type { KeyRange, NodeId, OperationId } from '@meridian/topology'
import { writeMarks } from '../src/agent/heartbeat.ts'
import { keyOfTenant } from '../src/db/keys.ts'
import type { KeyType } from '../src/db/keys.ts'
import { tablesFile } from '../src/db/tables-file.ts'
import { Pulse } from '../src/pulse/pulse.ts'
import { install } from '../src/setup/install/install.ts'
import { removeStreams } from '../src/stored/remove-streams.ts'
import { isReadyToLead } from '../src/streams/plan/readiness.ts'
import { AGENT_LIMITS } from '../src/streams/plan/step.ts'
import type { AgentLimits, Assignment } from '../src/streams/plan/step.ts'
import { barriersOf, positionsOf } from '../src/streams/positions.ts'
import { Reconciler } from '../src/streams/reconciler.ts'
import { Session } from '../src/streams/session.ts'
import type { PostgresServer } from '../src/testing/index.ts'

// A harness for replication tests: three databases of one server, each with a real reconciler, the loop that sets up
// logical replication to match the ranges of tenants assigned to it. The test plays the control plane, so it decides
// which node learns of which change, and it can cut the links between them.
//
// To move a range, the owner freezes (stops) its writes, the target reaches the owner's last position (the barrier),
// and the range gets its new owner and a higher generation.

export const [A, B, C] = [nodeId('a'), nodeId('b'), nodeId('c')]
const NODES = [A, B, C]
const FREEZE = 'move' as OperationId

export interface PlayedRange extends KeyRange {
  readonly id: number
  generation: number
  epoch: number
  owner: NodeId
  /** The nodes that store the range, including its owner. */
  holders: readonly NodeId[]
  freeze?: OperationId | undefined
}

let pools = 0

/** @param before SQL that a superuser runs in each database first */
export async function startPool(
  server: PostgresServer,
  keyType: KeyType = 'bigint',
  before = '',
  limits: Partial<AgentLimits> = {},
) {
  await using stack = new AsyncDisposableStack()
  const ended = new AbortController()
  const { signal } = ended
  const [lines, broken, down] = [[] as string[], [] as string[], new Set<string>()]
  const links = new Map<string, () => void>()
  const schema = `create table notes (tenant ${keyType}, id int, body text, primary key (tenant, id))`
  const prefix = `pool_${++pools}`
  for (const node of NODES) {
    const database = await server.createDatabase(`${prefix}_${node}`, schema)
    const [db, admin] = [await database.connect(), await database.connect('postgres')]
    await admin.query(before.replaceAll('$DATABASE', database.name))
    await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] }), { keyType })
    stack.defer(() =>
      removeStreams(db)
        .then(() => Promise.all([db.end(), admin.end()]))
        .then(() => {}),
    )
  }
  stack.defer(() => ended.abort(new Error('the test has ended')))

  async function start(self: NodeId) {
    const database = server.database(`${prefix}_${self}`)
    const peers = NODES.filter((node) => node !== self).map(async (node) => {
      const cutter = stack.use(await startTcpCutter(`127.0.0.1:${server.port}`))
      cutter.onBytes('upstream', () => (down.has(`${node} ${self}`) ? 'cut' : 'pass'))
      links.set(`${node} ${self}`, () => cutter.cutAll())
      const hosts = [{ host: '127.0.0.1', port: Number(cutter.address.split(':')[1]) }]
      return [node, { ...server.database(`${prefix}_${node}`).address(), hosts }] as const
    })
    const session = await Session.open(database.address(), self, signal)
    const note = (fields: object, event: string): void => void lines.push(`${self} ${event} ${JSON.stringify(fields)}`)
    const assigned = { assignments: [] as Assignment[] }
    const reconciler = new Reconciler({
      self,
      connections: session.forSteps,
      observe: session.observe,
      observed: () => session.state,
      peers: new Map(await Promise.all(peers)),
      assignments: () => assigned.assignments,
      synchronousStandby: undefined,
      limits: { ...AGENT_LIMITS, idleMs: 2_000, settleMs: 60_000, ...limits },
      leaseLeft: () => 3_600_000,
      isReleased: () => Promise.resolve(true),
      clock,
      log: { ...silentLogger, info: note, warn: note },
      random: Math.random,
    })
    session.onNews(() => reconciler.wake())
    const loops = [
      session.watch(clock, signal),
      reconciler.run(signal),
      writeMarks(session, new Pulse(clock), undefined, clock, signal),
    ]
    for (const loop of [...loops, ...reconciler.peers.values().map((peer) => peer.run(signal))])
      loop.catch((error: unknown) => broken.push(messageOf(error)))
    const app = await database.session()
    stack.defer(() => app.end())
    const facts = () => reconciler.factsOf(session.state, assigned.assignments)
    return {
      self,
      assigned,
      database,
      reconciler,
      facts,
      sql: async (text: string, values?: unknown[]) => [await app.query(text, values)].flat().at(-1)?.rows ?? [],
      positions: () => positionsOf({ ...facts(), obstacles: [], lost: new Map(), copiedBytes: new Map() }),
      /** Returns how often this node's reconciler has completed a step of this name. */
      count: (step: string) => lines.filter((line) => line.startsWith(`${self} step done {"step":"${step}"`)).length,
    }
  }
  const [a, b, c] = [await start(A), await start(B), await start(C)]
  const sites = [a, b, c]
  const siteOf = (node: NodeId) => (node === A ? a : node === B ? b : c)
  const until = (what: string, probe: () => unknown) =>
    waitFor(what, async () => Boolean(await probe()), {
      timeoutMs: 100_000,
      everyMs: 50,
      giveUp: () => broken[0],
      diagnose: () => [...lines.slice(-30), ...(server.logs().match(/^.*ERROR.*$/gm) ?? []).slice(-5)].join('\n'),
    })
  const shardOf = ({ id }: PlayedRange) => parseShardId(`${id}.0`)
  let [ranges, ids] = [[] as PlayedRange[], 0]

  /** Sends the present assignments to these nodes. */
  function sendAssignments(nodes = NODES): void {
    for (const { self, assigned, reconciler } of nodes.map(siteOf)) {
      assigned.assignments = ranges
        .filter(({ holders }) => holders.includes(self))
        .map((range) => ({
          ...range,
          shard: shardOf(range),
          rangeId: rangeId(range.id),
          leased: true,
          ...(range.owner === self
            ? { role: 'leader', freeze: range.freeze, learners: range.holders.filter((node) => node !== self) }
            : { role: 'standby', freeze: undefined, learners: [] }),
        }))
      reconciler.reassigned()
      reconciler.wake()
    }
  }

  /**
   * Waits until these nodes serve or follow all their ranges, and could take each over without anybody copying anew.
   */
  const settled = (nodes = NODES) =>
    until('all ranges are served and followed', () =>
      nodes.map(siteOf).every((site) => {
        const facts = site.facts()
        const isCurrent = site
          .positions()
          .every(
            ({ role, installing, lastToken, promised }) =>
              ['serving', 'follower'].includes(role) &&
              !installing &&
              lastToken?.generation === promised?.generation &&
              lastToken?.epoch === promised?.epoch,
          )
        return (
          isCurrent &&
          (nodes !== NODES ||
            (![...facts.peers.values()].includes(undefined) &&
              facts.assignments.every(
                (assignment) => assignment.role === 'leader' || isReadyToLead(facts, assignment),
              )))
        )
      }),
    )

  /** Stops the writes of these ranges, and waits until the target has reached their barriers. */
  async function freeze(some: readonly PlayedRange[], target: NodeId): Promise<void> {
    for (const range of some) range.freeze = FREEZE
    sendAssignments([...new Set(some.map(({ owner }) => owner))])
    await until('the target has the barriers', () => {
      const barriers = new Map(
        sites.flatMap((site) => barriersOf(site.facts(), FREEZE)).map(({ shardId, index }) => [shardId, index]),
      )
      const reached = new Map(
        siteOf(target)
          .positions()
          .map(({ shardId, lastIndex }) => [shardId, lastIndex]),
      )
      return some.map(shardOf).every((shard) => (reached.get(shard) ?? 0n) >= (barriers.get(shard) ?? Infinity))
    })
  }

  /** Changes the owner, as a transfer or a failover does. The nodes are not informed yet. */
  function give(some: readonly PlayedRange[], owner: NodeId): void {
    for (const range of some) Object.assign(range, { owner, generation: range.generation + 1, freeze: undefined })
  }

  const owned = stack.move()
  return {
    a,
    b,
    c,
    sites,
    lines,
    until,
    sendAssignments,
    settled,
    freeze,
    give,
    /**
     * Splits and merges the ranges, which A must own, so that one begins at each tenant. The nodes are not informed
     * yet.
     */
    layOut(tenants: readonly (string | number)[], holders: readonly NodeId[] = NODES): PlayedRange[] {
      const generation = ranges.reduce((most, range) => Math.max(most, range.generation), 0) + 1
      const starts = [EMPTY_KEY, ...tenants.map((tenant) => keyOfTenant(keyType, String(tenant))).toSorted()]
      return (ranges = starts.map((first, at) => ({
        id: ++ids,
        start: first,
        end: starts[at + 1] ?? EMPTY_KEY,
        generation,
        epoch: 1,
        owner: A,
        holders,
      })))
    },
    async move(some: readonly PlayedRange[], target: NodeId): Promise<void> {
      await freeze(some, target)
      give(some, target)
      sendAssignments()
    },
    /** Cuts or restores the network link by which `reader` reaches the database of `source`. */
    link(source: NodeId, reader: NodeId, isUp: boolean): void {
      down[isUp ? 'delete' : 'add'](`${source} ${reader}`)
      if (!isUp) links.get(`${source} ${reader}`)?.()
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
