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

const LAG_MS = 10_000

type Happening = (world: World, db: Database, what: string) => void

function stop(world: World, db: Database): void {
  world.agents.delete(db.node)
  db.stop()
}

function cut(world: World, db: Database): void {
  db.isCut = true
  for (const other of world.databases) db.severed.add(other)
}

/** As a forced takeover, it does not ask whether the copy is complete. */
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

/** It takes long enough for the other agents to notice. The agent is not started. */
function putBack(world: World, db: Database, disk: Disk | undefined, how: 'backup' | 'disk' | 'promotion'): void {
  if (disk === undefined) return
  stop(world, db)
  world.run(STALE_TICKS + 3)
  const before = db.disk
  db.disk = disk
  db.disk = db.snapshot()
  if (how !== 'disk') db.disk.slots.clear()
  if (how === 'promotion') db.disk.timeline = world.clock.nowMs
  db.start(how === 'promotion')
  world.ledger.afterRestore(db, before)
  world.ledger.unrecoverable.push(...unrecoverableKeys(world))
  if (how === 'disk') excuseUnmarked(world, db)
  excuseShortHoles(world, db)
}

/** A limit in restore.md: only a comparison finds a hole that lies between two marks. */
function excuseShortHoles(world: World, db: Database): void {
  for (const [name, { stream, origin, mark }] of db.disk.subscriptions) {
    const { wal, slots } = world.database(stream.source).disk
    const hole = wal.slice(origin, slots.get(name) ?? 0)
    if (mark && hole.some((commit) => commit.mark)) continue
    for (const row of hole.flatMap(({ inserted = [] }) => inserted)) world.ledger.unnoticed.get(db)?.add(row)
  }
}

/** A limit in restore.md: lost writes after a standby's last mark, on a copied disk. */
function excuseUnmarked({ databases, ledger }: World, db: Database): void {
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
      const isLater = (row: Row) => (ledger.owed.get(row) ?? 0) > mark.wallMs && ledger.commits.get(row)?.db === db
      for (const row of rows) if (isLater(row) && !db.disk.rows.has(row)) ledger.unnoticed.get(standby)?.add(row)
    }
  }
}

function needsHome({ agents, ranges }: World, node: NodeId): boolean {
  const facts = agents.get(node)?.facts()
  return facts !== undefined && whyNoStandbyOfHome(facts) !== undefined && !ranges.of(GLOBAL).standbys.includes(node)
}

/** While a restore keeps the home closed, a transfer of other keys waits for the global rows. So the home comes first. */
function awaitsHome(world: World, range: Range): boolean {
  const home = world.ranges.of(GLOBAL)
  if (range === home || !world.database(home.owner).observe().hasGlobalRows) return false
  return world.position(home.owner, home)?.obstacle?.includes('--accept-loss') === true
}

/** Each happens to one region. The last word is a tenant, which stands for its range, or as the name says. */
const EVENTS = {
  wait: (world, _, ticks) => world.run(Number(ticks)),
  write: (world, _, tenant) => world.applications.write(tenant),
  calm: ({ ledger }) => void (ledger.isCalm = true),
  /** Its streams from the owner stand still for a while. */
  lag: ({ lagsUntilMs, ranges, clock }, { node }, tenant) =>
    void lagsUntilMs.set(`${node} ${ranges.of(tenant).owner}`, clock.nowMs + LAG_MS),
  kill: (world, db) => void world.agents.delete(db.node),
  leave: (world, db) => world.stopAsPlanned(db),
  stop,
  cut,
  /** Only its link to the owner fails. */
  sever: (world, db, tenant) => void db.severed.add(world.database(world.ranges.of(tenant).owner)),
  slow: ({ agents }, { node }) => void Object.assign(agents.get(node) ?? {}, { isSlow: true }),
  deaf: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { deafUntilMs: clock.nowMs + LAG_MS }),
  /** Its word that the standby is in step arrives late. */
  delay: ({ synchronous }, { node }) => void synchronous.delayed.add(node),
  'slow-step': ({ agents }, { node }, slowKind) => void Object.assign(agents.get(node) ?? {}, { slowKind }),
  blind: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { blindUntilMs: clock.nowMs + LAG_MS }),
  mute: ({ agents, clock }, { node }) =>
    void Object.assign(agents.get(node) ?? {}, { muteUntilMs: clock.nowMs + LAG_MS }),
  keeps: ({ ledger }, db) => void (ledger.keeper = db),
  /** A session of another database of its server leaves a transaction open, until `start`. */
  'forget-commit': ({ clock }, db) => void (db.forgottenMs ??= clock.nowMs),
  /** It must take writes by now. */
  serves(world, db, tenant) {
    if (!db.admits(tenant)) throw new Violation('planning ends', `${db.node} is closed at ${world.clock.nowMs}`)
  },
  /** For a moment, the range is missing from its assignments. */
  gap({ agents }, { node }, tenant) {
    const agent = agents.get(node)
    if (agent?.assignments) agent.assign(agent.assignments.filter((assignment) => !isIn(assignment, tenant)))
  },
  start(world, db) {
    db.isCut = false
    db.forgottenMs = undefined
    db.severed.clear()
    world.synchronous.delayed.delete(db.node)
    if (!db.isUp) db.start(false)
    if (!world.agents.has(db.node)) world.startAgent(db)
  },
  'lose-slots': (_, db) => db.disk.slots.clear(),
  /** A clone of this standby reads its slots to their end. */
  clone(world, db) {
    for (const { name, source } of db.observe().streams) {
      const { wal, slots } = world.database(source).disk
      if (!slots.has(name) || !world.database(source).isUp) continue
      slots.set(name, wal.length)
      db.workers.delete(name)
    }
    excuseShortHoles(world, db)
  },
  'back-up': (world, db) => void world.backups.set(db.node, db.snapshot()),
  restore: (world, db) => putBack(world, db, world.backups.get(db.node), 'backup'),
  'restore-disk': (world, db) => putBack(world, db, world.backups.get(db.node), 'disk'),
  /** The physical standby lacks the last tick. */
  promote(world, db) {
    const disk = db.snapshot()
    world.run(1)
    putBack(world, db, disk, 'promotion')
  },
  split({ ranges, transfers }, _, tenant) {
    if (!transfers.has(ranges.of(tenant))) ranges.split(tenant)
  },
  merge: ({ ranges, transfers }, _, tenant) => ranges.merge(tenant, (range) => transfers.has(range)),
  /** A transfer that gets as far as its commit, and stays there. */
  freeze(world, { node }, tenant) {
    const range = world.ranges.of(tenant)
    play(world, `transfer ${node} ${tenant}`)
    Object.assign(world.transfers.get(range) ?? {}, { isHeld: true })
    while (world.transfers.has(range) && !world.transfers.get(range)?.isReached) world.run(1)
  },
  abort: (world, _, tenant) => abort(world, world.ranges.of(tenant)),
  /** A transfer in which the third database hears the new owner before the old one. */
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
  /** It is restored to the start of its first copy, while the handover of that is on its way. */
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
  /** Makes it a standby, or removes it. */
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
  /** A takeover from an owner that has lost only the global tier. Its streams go on. */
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
  /** The operator does what the obstacles of this agent say. Of two ways, he takes the one without loss. */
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
} satisfies Record<string, Happening>

export type Kind = keyof typeof EVENTS
/** Such as `takeover eu a`. */
export type Event = `${Kind} ${string}`

export const DAMAGES: readonly Kind[] = ['restore', 'restore-disk', 'promote', 'lose-slots', 'clone']

export function play(world: World, event: Event): void {
  const [kind, node = '', what = 'a'] = event.split(' ')
  if (kind !== 'wait' && kind !== 'advice') world.say(event)
  if ([...DAMAGES, 'drop'].includes(kind ?? '')) world.ledger.isIntact = false
  const happen: Happening = EVENTS[kind as Kind]
  happen(world, world.database(node), what)
}
