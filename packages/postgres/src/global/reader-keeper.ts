import { isDeepStrictEqual } from 'node:util'
import { RegionApi } from '@meridian/agent'
import { InterruptibleSleep } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { ReaderServiceDefinition } from '@meridian/protocol'
import type { GetReadersResponse, ReaderList } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { getOrInsert, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Pulse } from '../pulse/pulse.ts'
import { durably } from '../stored/durably.ts'
import type { Peer } from '../stored/peers.ts'
import { AWAITED_LSN, ownershipName } from '../stored/sql/readers-sql.ts'
import { BOOT_ID_SQL } from '../stored/sql/proof-sql.ts'
import { bootOf } from '../stored/state-queries.ts'
import { atHome } from '../streams/home/home-copy.ts'
import { followingOf } from '../streams/home/home-progress.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'
import { planReaders } from './reader-plan.ts'
import type { Candidate } from './reader-plan.ts'
import { TakeableRange } from './takeable-range.ts'

// The agent's part in exact reads of global rows (`stored/sql/readers-sql.ts`). Every agent renews its database's right to read
// while the global tier lists it. The agent of the home also maintains that list, by `reader-plan.ts`.

const ANSWER_MS_MAX = 5_000
/** The pause between two rounds: at rest, while a right is missing or about to end, and while the list changes. */
const PAUSE_MS = { idle: 2_000, eager: 500, busy: 100 }
/** A right that has less time left is renewed eagerly, ms. */
const RIGHT_MS_LOW = 5_000
/** A reader for which a commit has waited this long begins to leave. It can return before its right has ended, ms. */
const OVERDUE_MS = 2_500

/** The end is capped by the database's present time, because its clock may have been set back. */
const RENEW = `select meridian.now_ms() from (select case when ${BOOT_ID_SQL} = $1
  then setval('meridian.right_until', greatest(0, least($2::bigint, meridian.now_ms() + $3::bigint))) end offset 0) renewed`
/** Takes the LSN for which a commit waits. Whoever still waits sets it again. */
const TAKE_AWAITED = `select lsn from (select ${AWAITED_LSN} as lsn offset 0) seen where lsn > 0 and setval('meridian.awaited_lsn', 0) = 0`
const LACKING = `select reader from meridian.lacking_readers($1, '0/0'::pg_lsn + $2::numeric)`

interface KeeperParts {
  readonly self: NodeId
  readonly session: Session
  readonly peers: ReadonlyMap<string, Peer>
  readonly pulse: Pulse
  readonly assignments: () => readonly Assignment[] | undefined
  /** Resolves when the fence has the agent's present leases. */
  readonly passOnLeases: () => Promise<void>
  readonly pool: ChannelPool
  readonly servers: readonly string[]
  readonly clock: Clock
  readonly log: Logger
}

/** The row of `meridian.reader_list`. */
interface Stored {
  readonly home: string
  readonly ownership: string
  readonly awaited: readonly string[]
}

type Answer = GetReadersResponse & { readonly list: ReaderList }

export class ReaderKeeper {
  readonly #parts: KeeperParts
  readonly #api: RegionApi
  readonly #sleep: InterruptibleSleep
  readonly #takeable: TakeableRange
  #stored: Stored | undefined
  /** A lower bound of the database's clock minus that of this process. */
  #offsetMs: number | undefined
  /** The list that this agent has written last. While the global tier has it, no earlier request can commit any more. */
  #own: { readonly revision: bigint; readonly ownership: string } | undefined
  /** By node: the oldest commit that is known to wait for it. */
  readonly #waits = new Map<string, { readonly lsn: string; readonly sinceMs: number }>()
  /** By node: when this agent first saw it leaving on its own list. */
  readonly #leavingSinceMs = new Map<string, number>()
  /** By joining node: the run of its server, and the home's last mark after it began to wait for that node. */
  readonly #joins = new Map<string, { readonly boot: string; readonly n: number }>()
  #isAwaited = false
  #circumstances = ''
  #failure: string | undefined

  constructor(parts: KeeperParts) {
    this.#parts = parts
    this.#api = new RegionApi(parts.pool, parts.servers).spreadFor(parts.self)
    this.#sleep = new InterruptibleSleep(parts.clock)
    this.#takeable = new TakeableRange({ ...parts, onChange: () => this.#sleep.interrupt() })
    parts.pulse.onReading(({ awaitedReaders }) => {
      if (awaitedReaders?.[0] !== null || this.#isAwaited) return
      this.#isAwaited = true
      this.#sleep.interrupt()
    })
  }

  /** For `meridian status`. */
  get notes(): string[] {
    const overdue = [...this.#waits.keys()].filter((node) => this.#isOverdue(node))
    if (overdue.length === 0 || this.#failure === undefined) return []
    return [`global writes wait for ${overdue.join(', ')}, and the list of readers cannot be changed: ${this.#failure}`]
  }

  /** Call it after each change of the database's state or of the assignments. */
  look(): void {
    const { session, assignments } = this.#parts
    const { state } = session
    const [copy, assigned] = [atHome(state, state.copies), atHome(state, assignments() ?? [])]
    const now = [
      state.hasGlobalRows,
      copy?.state === 'leading' && copy.position.term,
      assigned && [assigned.generation, assigned.role, state.open[assigned.shard]],
      assignments()?.length,
      state.fenceRows.length,
    ].join()
    if (now !== this.#circumstances) this.#sleep.interrupt()
    this.#circumstances = now
  }

  async run(signal: AbortSignal): Promise<void> {
    const { session, peers, log } = this.#parts
    for (let pauseMs = 0; ; await this.#sleep.wait(pauseMs, signal)) {
      pauseMs = PAUSE_MS.idle
      if (peers.size === 0 || session.state.hasGlobalRows !== true) continue
      try {
        pauseMs = await this.#round(signal)
        this.#failure = undefined
      } catch (error) {
        signal.throwIfAborted()
        log.debug({ err: error }, 'the list of readers is not up to date')
        this.#failure = messageOf(error)
        pauseMs = PAUSE_MS.eager
      }
    }
  }

  /** @returns the pause before the next round */
  async #round(signal: AbortSignal): Promise<number> {
    const { self, session, clock } = this.#parts
    const { keyspace } = session.state
    this.#stored ??= await session.connections.use(
      async (db) => (await rows<Stored>(db, 'table meridian.reader_list'))[0],
    )
    await this.#findWaits()
    const sentMs = clock.nowMs()
    const call = { timeoutMs: ANSWER_MS_MAX, signal, isPeriodic: true }
    const { list, ...rest } = await this.#ask((client) => client.getReaders({ nodeId: self, keyspace }, call))
    if (list === undefined) return PAUSE_MS.idle
    const answer = { ...rest, list }
    const { state } = session
    const [boot, copy] = [bootOf(state), atHome(state, state.copies)]
    const isListed = list.readers.some((each) => each.nodeId === self && each.boot === boot && !each.leaving)
    if (answer.home !== '' || this.#stored === undefined) await this.#store({ home: answer.home })
    if (isListed && boot !== undefined) await this.#renewRight(boot, sentMs, answer.rightMs)
    const isHome = answer.home === self && copy?.state === 'leading' && boot !== undefined
    if (isHome) return await this.#keepList(answer, boot, ownershipName(copy.position.term, state.timeline), signal)
    this.#waits.clear()
    this.#joins.clear()
    const isNeeded = Object.values(answer.owners).includes(self)
    return isNeeded && (!isListed || answer.rightMs < RIGHT_MS_LOW) ? PAUSE_MS.eager : PAUSE_MS.idle
  }

  async #renewRight(boot: string, sentMs: number, rightMs: number): Promise<void> {
    const { session, clock } = this.#parts
    const offsetMs = this.#offsetMs ?? session.state.nowMs - clock.nowMs()
    const values = [boot, Math.floor(offsetMs + sentMs + rightMs), rightMs]
    this.#offsetMs = Number(await session.connections.use((db) => value(db, RENEW, values))) - clock.nowMs()
  }

  /** Finds the readers that commits wait for. It runs no query unless a commit has said that it waits. */
  async #findWaits(): Promise<void> {
    const { session, clock } = this.#parts
    if (!this.#isAwaited && this.#waits.size === 0) return
    this.#isAwaited = false
    await session.connections.use(async (db) => {
      const lacking = (nodes: readonly string[], lsn: string): Promise<{ reader: string }[]> =>
        rows(db, LACKING, [nodes, lsn])
      const awaited = this.#stored?.awaited ?? []
      for (const [node, { lsn }] of this.#waits)
        if (!awaited.includes(node) || (await lacking([node], lsn)).length === 0) this.#waits.delete(node)
      const lsn = await value<string>(db, TAKE_AWAITED)
      if (lsn === undefined) return
      for (const { reader } of await lacking(awaited, lsn))
        getOrInsert(this.#waits, reader, () => ({ lsn, sinceMs: clock.nowMs() }))
    })
  }

  #isOverdue(node: string): boolean {
    return this.#parts.clock.nowMs() - (this.#waits.get(node)?.sinceMs ?? Infinity) >= OVERDUE_MS
  }

  /** One round at the home. The database waits for a reader before it is listed, and until after it is not. */
  async #keepList(answer: Answer, boot: string, ownership: string, signal: AbortSignal): Promise<number> {
    const { self, session, peers, clock, log } = this.#parts
    const { list, owners } = answer
    const isOwn = this.#own?.revision === list.revision && this.#own.ownership === ownership
    for (const node of this.#leavingSinceMs.keys())
      if (!isOwn || !list.readers.some((each) => each.nodeId === node && each.leaving))
        this.#leavingSinceMs.delete(node)
    for (const { nodeId, leaving } of list.readers)
      if (isOwn && leaving) getOrInsert(this.#leavingSinceMs, nodeId, () => clock.nowMs())
    if (this.#stored?.ownership !== ownership) this.#joins.clear()

    const candidates = this.#candidates(answer)
    const plan = planReaders(list.readers, candidates)
    const awaited = [...new Set([...plan.readers, ...plan.joining].map(({ nodeId }) => nodeId))].toSorted()
    const region = Object.keys(owners).find((each) => owners[each] === self)
    if (region === undefined) throw new Error('the region has lost its lease')
    const next = {
      readers: [{ nodeId: self, region, boot, leaving: false }, ...plan.readers],
      takeableGeneration: this.#takeable.generation(answer.waitMs[region] ?? 0),
      revision: list.revision,
    }
    // Writing an unchanged list makes the delayed request of an earlier home or agent fail.
    const isChanged = !isOwn || !isDeepStrictEqual(next, list)
    if (isChanged) {
      this.#own = undefined
      const request = { nodeId: self, nodeEpoch: session.identity.nodeEpoch, keyspace: session.state.keyspace }
      const call = { timeoutMs: ANSWER_MS_MAX, signal }
      const { revision } = await this.#ask((client) => client.setReaders({ ...request, list: next }, call))
      this.#own = { revision, ownership }
      const readers = plan.readers.map((each) => each.nodeId + (each.leaving ? ' (leaving)' : ''))
      log.info({ readers, isTakeable: next.takeableGeneration > 0n }, 'readers listed')
    }
    for (const node of this.#joins.keys())
      if (!plan.joining.some((each) => each.nodeId === node)) this.#joins.delete(node)
    await this.#store({ ownership, awaited })
    for (const { nodeId, followingBoot = '' } of plan.joining) {
      peers.get(nodeId)?.wake()
      if (this.#joins.get(nodeId)?.boot === followingBoot) continue
      const lastMark = `select n from meridian.mark where shard = '' and term = ''`
      this.#joins.set(nodeId, {
        boot: followingBoot,
        n: Number(await session.connections.use((db) => value(db, lastMark))),
      })
    }
    if (isChanged) return 0
    if (plan.joining.length + this.#waits.size > 0 || plan.readers.some(({ leaving }) => leaving)) return PAUSE_MS.busy
    const isMissing = candidates.some(({ isWanted, nodeId }) => isWanted && !awaited.includes(nodeId))
    return isMissing ? PAUSE_MS.eager : PAUSE_MS.idle
  }

  #candidates({ list, owners, waitMs }: Answer): Candidate[] {
    const { self, session, peers, clock } = this.#parts
    const regions = new Map([
      ...Object.entries(owners).map(([region, node]) => [node, region] as const),
      ...list.readers.map(({ nodeId, region }) => [nodeId, region] as const),
    ])
    for (const node of ['', self]) regions.delete(node)
    return [...regions.keys()].toSorted().map((nodeId) => {
      const region = regions.get(nodeId) ?? ''
      const [following, join] = [followingOf(session.state, peers.get(nodeId)?.state), this.#joins.get(nodeId)]
      return {
        nodeId,
        region,
        isWanted: owners[region] === nodeId || owners[region] === '',
        isOverdue: this.#isOverdue(nodeId),
        hasLeft: clock.nowMs() - (this.#leavingSinceMs.get(nodeId) ?? Infinity) >= (waitMs[region] ?? Infinity),
        followingBoot: following?.boot,
        provenBoot: join !== undefined && (following?.n ?? 0) > join.n ? join.boot : undefined,
      }
    })
  }

  async #store(changes: Partial<Stored>): Promise<void> {
    const before = this.#stored
    const next = { home: '', ownership: '', awaited: [], ...before, ...changes }
    if (isDeepStrictEqual(next, before)) return
    const sql = `insert into meridian.reader_list (home, ownership, awaited) values ($1, $2, $3) on conflict (single)
      do update set (home, ownership, awaited) = (excluded.home, excluded.ownership, excluded.awaited)`
    // After a failure, the row is read again.
    this.#stored = undefined
    await this.#parts.session.connections.use((db) =>
      durably(db, () => db.query(sql, [next.home, next.ownership, next.awaited])),
    )
    this.#stored = next
  }

  #ask<T>(call: (client: ClientOf<typeof ReaderServiceDefinition>) => Promise<T>): Promise<T> {
    return this.#api.ask(() => call(clientOf(ReaderServiceDefinition, this.#parts.pool.channel(this.#api.address))))
  }
}
