import { parseShardId } from '@meridian/topology'
import { hasStream, positionOf } from '../../src/agent/state.ts'
import type { Copy, Position } from '../../src/agent/state.ts'
import { isIn } from './database.ts'
import type { Database, Disk, Row } from './database.ts'
import { STALE_TICKS } from './world.ts'
import type { World } from './world.ts'

type Happening = (world: World, db: Database, what: string) => void

function stop(world: World, db: Database): void {
  world.agents.delete(db.node)
  db.isUp = false
  db.workers.clear()
  db.disk.fences.clear()
}

/** It takes long enough for the other agents to notice. The agent is not started. */
function putBack(world: World, db: Database, disk: Disk | undefined, how: 'backup' | 'disk' | 'promotion'): void {
  if (disk === undefined) return
  stop(world, db)
  world.run(STALE_TICKS + 3)
  const before = db.disk
  db.disk = disk
  db.disk = db.snapshot()
  if (how !== 'disk') for (const lost of [db.disk.slots, db.disk.fences]) lost.clear()
  if (how === 'promotion') db.disk.timeline = world.clock.nowMs
  db.start(how === 'promotion')
  world.ledger.afterRestore(db, before)
  excuseUnmarked(world, db, how === 'disk')
  excuseShortHoles(world, db)
}

/** A limit in restore.md: only a comparison finds a hole that lies between two marks. */
function excuseShortHoles(world: World, db: Database): void {
  for (const [name, { source, keys, origin }] of db.disk.streams) {
    const { wal, slots } = world.database(source).disk
    const hole = wal.slice(origin, slots.get(name) ?? 0)
    if (hole.some(({ mark }) => mark?.shard === keys.shard)) continue
    for (const row of hole.flatMap(({ inserted = [] }) => inserted))
      if (isIn(keys, row)) world.ledger.unnoticed.get(db)?.add(row)
  }
}

/** A limit in restore.md: lost writes after a standby's last mark, on a copied disk or beyond the end of a term. */
function excuseUnmarked({ databases, ledger }: World, db: Database, isDisk: boolean): void {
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
      const mark = at?.node === db.node ? db.disk.marks.get(at.term) : undefined
      if (!at || !mark || at.n > mark.n || !(mark.ended || (isDisk && at.boot === db.disk.boot.id))) continue
      const isLater = (row: Row) => (ledger.owed.get(row) ?? 0) > mark.wallMs && ledger.writers.get(row) === db
      for (const row of rows) if (isLater(row) && !db.disk.rows.has(row)) ledger.unnoticed.get(standby)?.add(row)
    }
  }
}

/** Each happens to one region. The last word is a tenant, which stands for its range, or as the name says. */
const EVENTS = {
  wait: (world, _, ticks) => world.run(Number(ticks)),
  write: (world, _, tenant) => world.write(tenant),
  kill: (world, db) => void world.agents.delete(db.node),
  stop,
  cut: (_, db) => void (db.isCut = true),
  start(world, db) {
    db.isCut = false
    if (!db.isUp) db.start(false)
    if (!world.agents.has(db.node)) world.startAgent(db)
  },
  'lose-slots': (_, db) => db.disk.slots.clear(),
  /** A clone of this standby reads its slots to their end. */
  clone(world, db) {
    for (const [name, { source }] of db.disk.streams) {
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
  /** It cuts the owner off. As a forced takeover, it does not ask whether the copy is complete. */
  takeover(world, db, tenant) {
    const range = world.ranges.of(tenant)
    const { owner } = range
    if (!range.standbys.includes(db.node) || db.isCut) return
    world.database(owner).isCut = true
    while (world.hasLease(owner)) world.run(1)
    if (range.owner === owner) world.move(range, db.node)
  },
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
    for (const copy of db.disk.copies.filter(hasStream).filter((each) => each.shard === shard)) {
      ledger.giveUp(db.rowsOf(copy))
      db.disk.proofs.set(copy.position.term, { hasHole: true })
    }
  },
  /** The operator does what the obstacles of this agent say. Of two ways, he takes the one without loss. */
  advice(world, { node }) {
    for (const range of world.ranges.all) {
      const waits = world.agents.get(node)?.planned.flatMap((it) => (it.kind === 'wait' ? (it.obstacle ?? []) : []))
      const obstacle = world.position(node, range)?.obstacle ?? waits?.find((text) => text.includes('quarantine')) ?? ''
      const kept = /quarantine drop ([\d.]+)/.exec(obstacle)?.[1]
      const ahead = /(\w+) has its writes.*range transfer/.exec(obstacle)?.[1]
      if (kept) play(world, `drop ${node} ${kept}`)
      else if (obstacle.includes('postgres recopy')) play(world, `recopy ${node} ${range.shard}`)
      else if (world.transfers.size > 0) continue
      else if (ahead) play(world, `transfer ${ahead} ${range.start || 'a'}`)
      else if (obstacle.includes('--accept-loss')) play(world, `accept-loss ${node}`)
    }
  },
} satisfies Record<string, Happening>

export type Kind = keyof typeof EVENTS
/** Such as `takeover eu a`. */
export type Event = `${Kind} ${string}`

export function play(world: World, event: Event): void {
  const [kind, node = '', what = 'a'] = event.split(' ')
  if (kind !== 'wait' && kind !== 'advice') world.say(event)
  const happen: Happening = EVENTS[kind as Kind]
  happen(world, world.database(node), what)
}
