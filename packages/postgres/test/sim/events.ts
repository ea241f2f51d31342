import { parseShardId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { overlapping } from '../../src/db/key-sets.ts'
import { hasStream, positionOf } from '../../src/stored/state-queries.ts'
import type { Copy, Position } from '../../src/stored/state.ts'
import { whyNoStandbyOfHome } from '../../src/streams/home/home-copy.ts'
import { detached } from '../../src/streams/steps/detach.ts'
import { GLOBAL, isIn } from './database.ts'
import type { Database, Disk, Row } from './database.ts'
import { Violation } from './ledger.ts'
import { replicate } from './replication.ts'
import { reached } from './steps/streams.ts'
import { abort } from './transfer.ts'
import { unrecoverableKeys } from './unrecoverable.ts'
import { STALE_TICKS } from './world.ts'
import type { Range } from './ranges.ts'
import type { World } from './world.ts'

// The faults and operator commands of which a simulated scenario consists. `play` runs one, such as `takeover eu a`:
// the region eu takes over the key range of tenant a.
//
// A copy is a database's record of its rows of a range. A mark is a numbered heartbeat row in a subscription, and a
// hole is a run of transactions that a subscription has skipped. The home is the range with the global rows, which all
// tenants read. The ledger checks the simulation's rules.

const LAG_MS = 10_000

type EventHandler = (world: World, db: Database, what: string) => void

function stop(world: World, db: Database): void {
  world.agents.delete(db.node)
  db.stop()
}

function cut(world: World, db: Database): void {
  db.isCut = true
  for (const other of world.databases) db.severed.add(other)
}

/**
 * Cuts the owner off, waits for its lease to end, and gives the range to `db`. Like a forced takeover, it does not
 * check that the copy is complete.
 *
 * @param keepsLinks the owner loses only the control plane, and its replication goes on
 */
function takeOver(world: World, db: Database, tenant: string, keepsLinks: boolean): void {
  const range = world.ranges.of(tenant)
  const owner = world.database(range.owner)
  if (!range.standbys.includes(db.node) || db.isCut) return
  if (keepsLinks) owner.isCut = true
  else cut(world, owner)
  while (world.hasLease(owner.node)) world.run(1)
  const isEndless = overlapping(world.endlessKeys.get(owner.node) ?? [], range).length > 0
  if (range.owner === owner.node && !isEndless) world.move(range, db.node)
}

/**
 * Restarts a database from an earlier state, after an outage that the other agents notice. Only a disk snapshot keeps
 * its slots. The agent stays stopped.
 */
function restoreFrom(world: World, db: Database, disk: Disk | undefined, how: 'backup' | 'disk' | 'promotion'): void {
  if (disk === undefined) return
  stop(world, db)
  world.run(STALE_TICKS + 3)
  const before = db.disk
  db.disk = disk
  db.disk = db.snapshot()
  if (how !== 'disk') db.disk.slots.clear()
  if (how === 'promotion') db.disk.timeline = world.clock.nowMs
  else db.physicalStandbysSinceMs = world.clock.nowMs
  db.start(how === 'promotion')
  world.ledger.afterRestore(db, before, how === 'promotion')
  world.ledger.unrecoverable.push(...unrecoverableKeys(world))
  if (how === 'disk') exemptUnmarked(world, db)
  if (how !== 'promotion') exemptShortHoles(world, db)
}

function promote(world: World, db: Database, lostTicks: number): void {
  const disk = db.snapshot()
  world.run(lostTicks)
  restoreFrom(world, db, disk, 'promotion')
}

/**
 * Exempts the rows of a hole that contains no mark. Only a comparison finds such a hole; see "Limits" in restore.md.
 */
function exemptShortHoles(world: World, db: Database): void {
  for (const [name, { stream, origin, mark }] of db.disk.subscriptions) {
    const { wal, slots } = world.database(stream.source).disk
    const hole = wal.slice(origin, slots.get(name) ?? 0)
    if (mark && hole.some((commit) => commit.mark)) continue
    for (const row of hole.flatMap(({ inserted = [] }) => inserted)) world.ledger.unnoticed.get(db)?.add(row)
  }
}

/**
 * Exempts the writes that an owner has lost to a disk snapshot, if they follow a standby's last mark. See "Limits" in
 * restore.md.
 */
function exemptUnmarked({ databases, ledger }: World, db: Database): void {
  for (const standby of databases) {
    const state = standby.observe()
    const positionsOf = (copy: Copy) =>
      copy.state === 'void' ? [copy.was] : [positionOf(state, copy), copy.history[db.node]]
    const held = [
      ...state.copies.flatMap((copy) => positionsOf(copy).map((at) => ({ at, rows: standby.rowsOf(copy) }))),
      ...standby.disk.lost.flatMap(({ savedAt, rows }) =>
        savedAt ? { at: JSON.parse(savedAt) as Position, rows } : [],
      ),
    ]
    for (const { at, rows } of held) {
      const { mark, boot } = db.disk
      if (at?.node !== db.node || at.n > mark.n || at.boot !== boot.id) continue
      const isLater = (row: Row) =>
        (ledger.protectedRows.get(row) ?? 0) > mark.wallMs && ledger.commits.get(row)?.db === db
      for (const row of rows) if (isLater(row) && !db.disk.rows.has(row)) ledger.unnoticed.get(standby)?.add(row)
    }
  }
}

function needsHome({ agents, ranges }: World, node: NodeId): boolean {
  const facts = agents.get(node)?.facts()
  return facts !== undefined && whyNoStandbyOfHome(facts) !== undefined && !ranges.of(GLOBAL).standbys.includes(node)
}

/** Whether a transfer must be postponed: it would wait for the global rows, whose owner is closed after a restore. */
function awaitsHome(world: World, range: Range): boolean {
  const home = world.ranges.of(GLOBAL)
  if (range === home || !world.database(home.owner).observe().hasGlobalRows) return false
  return world.position(home.owner, home)?.obstacle?.includes('--accept-loss') === true
}

/**
 * The handler of each kind of event. It gets the named region's database, and the event's last word. That word is
 * usually a tenant, which stands for its range.
 */
const EVENTS = {
  wait: (world, _, ticks) => world.run(Number(ticks)),
  write: (world, _, tenant) => world.applications.write(tenant),
  /** From now on, any new subscription breaks a rule. */
  calm: ({ ledger }) => void (ledger.isCalm = true),
  /** The database's subscriptions to the range's owner apply nothing for `LAG_MS`. */
  lag: ({ lagsUntilMs, ranges, clock }, { node }, tenant) =>
    void lagsUntilMs.set(`${node} ${ranges.of(tenant).owner}`, clock.nowMs + LAG_MS),
  kill: (world, db) => void world.agents.delete(db.node),
  leave: (world, db) => world.stopAsPlanned(db),
  stop,
  /** A restart that provably loses nothing: after a clean shutdown, or a crash that the agent has outlived. */
  restart(world, db) {
    stop(world, db)
    db.start(false, false)
    world.startAgent(db)
  },
  cut,
  /** The connection between the database and the range's owner fails. */
  sever: (world, db, tenant) => void db.severed.add(world.database(world.ranges.of(tenant).owner)),
  slow: ({ agents }, { node }) => void Object.assign(agents.get(node) ?? {}, { isSlow: true }),
  deaf: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { noAssignmentsUntilMs: clock.nowMs + LAG_MS }),
  /** The agent's requests to record its synchronous standby as `in-step` arrive late. */
  delay: ({ synchronous }, { node }) => void synchronous.delayed.add(node),
  'slow-step': ({ agents }, { node }, slowKind) => void Object.assign(agents.get(node) ?? {}, { slowKind }),
  blind: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { noPollsUntilMs: clock.nowMs + LAG_MS }),
  mute: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { noMarksUntilMs: clock.nowMs + LAG_MS }),
  /** From now on, this database breaks a rule if it replaces a complete copy. */
  keeps: ({ ledger }, db) => void (ledger.keeper = db),
  /** A session in another database of the same server leaves a transaction open, until the event `start`. */
  'forget-commit': ({ clock }, db) => void (db.openTransactionSinceMs ??= clock.nowMs),
  /** Asserts that the database accepts writes for the tenant. */
  serves(world, db, tenant) {
    if (!db.admits(tenant)) throw new Violation('planning ends', `${db.node} is closed at ${world.clock.nowMs}`)
  },
  /** Asserts that the database refuses writes for the tenant, and tells the operator how to open it. */
  'stays-closed'(world, db, tenant) {
    if (!world.position(db.node, world.ranges.of(tenant))?.obstacle?.includes('--accept-loss') || db.admits(tenant))
      throw new Violation('complete copy', `${db.node} does not wait for a person at ${world.clock.nowMs}`)
  },
  /** The range is missing from the agent's assignments for a moment. */
  gap({ agents }, { node }, tenant) {
    const agent = agents.get(node)
    if (agent?.assignments) agent.assign(agent.assignments.filter((assignment) => !isIn(assignment, tenant)))
  },
  start(world, db) {
    db.isCut = false
    db.openTransactionSinceMs = undefined
    db.severed.clear()
    world.synchronous.delayed.delete(db.node)
    if (!db.isUp) db.start(false)
    if (!world.agents.has(db.node)) world.startAgent(db)
  },
  'lose-slots': (_, db) => db.disk.slots.clear(),
  /** A physical clone of this standby consumes everything in the slots of the standby's subscriptions. */
  clone(world, db) {
    for (const [name, { stream }] of db.disk.subscriptions) {
      const source = world.database(stream.source)
      const { wal, slots } = source.disk
      if (!slots.has(name) || !source.isUp) continue
      slots.set(name, wal.length)
      db.workers.delete(name)
    }
    exemptShortHoles(world, db)
  },
  'back-up': (world, db) => void world.backups.set(db.node, db.snapshot()),
  restore: (world, db) => restoreFrom(world, db, world.backups.get(db.node), 'backup'),
  'restore-disk': (world, db) => restoreFrom(world, db, world.backups.get(db.node), 'disk'),
  /** As `restore-disk`, under an agent that keeps running, and so has seen later marks. */
  'restore-watched'(world, db) {
    restoreFrom(world, db, world.backups.get(db.node), 'disk')
    db.start(false, true)
  },
  /** Fails over to a physical standby that lacks the commits of the last tick. */
  promote: (world, db) => promote(world, db, 1),
  /** Fails over to a physical standby that lacks the commits of several ticks, which other regions have received. */
  'promote-behind': (world, db) => promote(world, db, STALE_TICKS + 1),
  /** Asserts that the database has listed lost transactions exactly, and has saved no rows instead. */
  lists(_, { node, disk }) {
    const kinds = new Set(disk.lost.map(({ kind }) => kind))
    if (!kinds.has('listed') || kinds.has('saved'))
      throw new Violation('exact list', `the quarantine of ${node} has [${[...kinds].join()}]`)
  },
  split({ ranges, transfers }, _, tenant) {
    if (!transfers.has(ranges.of(tenant))) ranges.split(tenant)
  },
  merge: ({ ranges, transfers }, _, tenant) => ranges.merge(tenant, (range) => transfers.has(range)),
  /** Starts a transfer, and holds it just before its commit, with writes stopped. */
  freeze(world, { node }, tenant) {
    const range = world.ranges.of(tenant)
    play(world, `transfer ${node} ${tenant}`)
    Object.assign(world.transfers.get(range) ?? {}, { isHeld: true })
    while (world.transfers.has(range) && !world.transfers.get(range)?.isReached) world.run(1)
  },
  abort: (world, _, tenant) => abort(world, world.ranges.of(tenant)),
  /** Runs a transfer in which the third database receives the new owner's changes before the old owner's last ones. */
  outrun(world, db, tenant) {
    const range = world.ranges.of(tenant)
    const third = world.databases.find(({ node }) => node !== db.node && node !== range.owner) ?? db
    play(world, `transfer ${db.node} ${tenant}`)
    while (world.transfers.has(range) && !range.isFrozen) world.run(1)
    const { owner } = range
    play(world, `lag ${third.node} ${tenant}`)
    while (world.lags(third, owner) && db.copyOf(tenant)?.state !== 'leading') world.run(1)
    world.lagsUntilMs.clear()
    for (const source of [db.node, owner])
      for (const each of third.disk.subscriptions.values())
        if (each.stream.source === source) replicate(world, third, each, Infinity)
  },
  /**
   * Restores a standby to the start of its initial copy, while the mark that ends that copy (the handover) is on its
   * way.
   */
  'restore-copying'(world, db, tenant) {
    const { disk } = world.database(world.ranges.of(tenant).owner)
    while (db.copyOf(tenant)?.state !== 'copying') world.run(1)
    const backup = db.snapshot()
    for (const each of backup.subscriptions.values()) Object.assign(each, { mark: undefined, enabled: true })
    while (disk.mark.handover === null) world.run(1)
    const at = disk.wal.findIndex(({ mark }) => mark?.handover)
    for (const name of backup.subscriptions.keys()) disk.slots.set(name, Math.min(at, disk.slots.get(name) ?? at))
    world.backups.set(db.node, backup)
    play(world, `restore ${db.node}`)
    play(world, `start ${db.node}`)
  },
  /** Adds the region to the range's standbys, or removes it if it is one. */
  standby({ ranges, transfers }, { node }, tenant) {
    const range = ranges.of(tenant)
    if (range.owner !== node && !transfers.has(range)) ranges.toggleStandby(range, node)
  },
  transfer({ ranges, transfers, clock }, { node }, tenant) {
    const range = ranges.of(tenant)
    if (range.owner === node || transfers.has(range)) return
    range.standbys = [...new Set([...range.standbys, node])]
    transfers.set(range, { to: node, sinceMs: clock.nowMs })
  },
  takeover: (world, db, tenant) => takeOver(world, db, tenant, false),
  /** Takes over from an owner that has lost only the control plane, so replication goes on. */
  seize: (world, db, tenant) => takeOver(world, db, tenant, true),
  'accept-loss'(_, db) {
    if (!db.isUp) return
    db.recordBoot()
    db.disk.boot.standing = 'resumed'
  },
  drop({ ledger }, db, shard) {
    ledger.beforeDrop(db, parseShardId(shard))
    db.disk.lost = db.disk.lost.filter((entry) => entry.shard !== shard)
    db.releaseKept(parseShardId(shard))
  },
  recopy({ ledger }, db, shard) {
    for (const copy of db.copies.filter(hasStream).filter((each) => each.shard === shard)) {
      ledger.giveUp(db.rowsOf(copy))
      db.put([detached({ ...copy, unproven: undefined }, { ...reached(db, copy), doubted: true, differs: undefined })])
    }
  },
  /**
   * The operator runs the commands that this agent's messages recommend, and prefers the remedy that loses no writes.
   */
  advice(world, { node }) {
    for (const range of world.ranges.all) {
      const waits = world.agents.get(node)?.planned.flatMap((it) => (it.kind === 'wait' ? (it.obstacle ?? []) : []))
      const obstacle = world.position(node, range)?.obstacle ?? waits?.find((text) => text.includes('quarantine')) ?? ''
      const kept = /quarantine drop ([\d.]+)/.exec(obstacle)?.[1]
      const ahead = /(\w+) has its writes.*range transfer/.exec(obstacle)?.[1]
      const awaited = /until commits wait for (\w+)/.exec(obstacle)?.[1]
      if (kept) play(world, `drop ${node} ${kept}`)
      else if (obstacle.includes('postgres recopy')) play(world, `recopy ${node} ${range.shard}`)
      else if (needsHome(world, node)) play(world, `standby ${node} ${GLOBAL}`)
      else if (world.transfers.size > 0 || (ahead && awaitsHome(world, range))) continue
      else if (awaited && !range.standbys.some((each) => each === awaited))
        play(world, `standby ${awaited} ${range.start || 'a'}`)
      else if (ahead) play(world, `transfer ${ahead} ${range.start || 'a'}`)
      else if (obstacle.includes('--accept-loss')) play(world, `accept-loss ${node}`)
    }
  },
} satisfies Record<string, EventHandler>

export type Kind = keyof typeof EVENTS
/** An event's kind, region and optional argument, such as `takeover eu a`. */
export type Event = `${Kind} ${string}`

/**
 * The events that damage a database or its slots. After one, the ledger no longer demands exact lists of lost
 * transactions.
 */
export const DAMAGES: readonly Kind[] = ['restore', 'restore-disk', 'promote', 'lose-slots', 'clone']

export function play(world: World, event: Event): void {
  const [kind, node = '', what = 'a'] = event.split(' ')
  if (kind !== 'wait' && kind !== 'advice') world.say(event)
  if ([...DAMAGES, 'promote-behind', 'restore-watched', 'drop'].includes(kind ?? '')) world.ledger.isIntact = false
  const handle: EventHandler = EVENTS[kind as Kind]
  handle(world, world.database(node), what)
}
