import { MeridianError } from '@meridian/topology'
import { holds, overlapping } from '../db/key-sets.ts'
import type { ShardRow } from '../stored/fence/mirror.ts'
import { ownMark, positionOf, hasInItsPast } from '../stored/state-queries.ts'
import type { DatabaseState, Standing } from '../stored/state.ts'

// Decides what `force-open` may open. That emergency command lets a database take writes while the control plane is down,
// and must not knowingly create a second writer: if eu-west has taken a shard (an interval of tenants) over from us-east,
// the shard stays closed in us-east.
//
// The evidence is each database's `copies`, its records of the key ranges that it has. Unless a copy is `void` (given
// up), its position names the writing node and the generation, which rises with each change of owner. A barrier is the
// position at which an owner has stopped writes.

/**
 * Why a shard stays closed.
 *
 * - `frozen`: a transfer has stopped its writes, and may have committed.
 * - `not-owned`: this database has given it up, or has not begun with it.
 * - `taken`: another database has it in a later generation.
 */
export type Hindrance = 'frozen' | 'not-owned' | 'taken'

const RESTORED =
  'Other databases may have later rows. To accept that, first run: meridian postgres rejoin URL --accept-loss'

/**
 * Refuses a database that may have lost writes in a restore, or whose writes a schema change has paused.
 *
 * `standing` is the state of the check for a restore that follows each start of the server:
 * - `restored` (its replication slots are gone) and `behind` (another database has writes that it lost) are refused.
 * - `unrecorded` and `started` mean that the check has not finished. It is made here instead, against `others`.
 * - `resumed` means that the check has passed, or that the operator has accepted the loss.
 *
 * @param others the other regions' databases, by their names in messages
 * @throws MeridianError if no shard of this database may open
 */
export function assertForcible(
  local: DatabaseState,
  standing: Standing,
  others: ReadonlyMap<string, DatabaseState>,
): void {
  if (standing === 'restored' || standing === 'behind')
    throw new MeridianError('CONFIG_INVALID', `this database was restored from a backup. ${RESTORED}`)
  // A barrier in the database's own heartbeat row (mark) has told the others that all writes are paused.
  if (local.schema.isPaused || typeof ownMark(local)?.barrier === 'string')
    throw new MeridianError(
      'RANGE_BUSY',
      'a change of the schema has paused all writes, and other databases may have made it already. Start the agent: it ends the change',
    )
  for (const [name, other] of others) {
    if (other.keyspace !== local.keyspace || other.node === local.node)
      throw new MeridianError('INVALID_ARGUMENT', `${name} is no other database of the keyspace ${local.keyspace}`)
    const positions = other.copies.flatMap((copy) => (copy.state === 'void' ? [] : [positionOf(other, copy)]))
    const hasWritesLostHere = positions.some((at) => at.node === local.node && hasLostWrites(local, at))
    if (hasWritesLostHere && standing !== 'resumed')
      throw new MeridianError('CONFIG_INVALID', `${name} has writes that this database has lost. ${RESTORED}`)
  }
}

/**
 * Whether this database has lost its own writes up to a position. If no agent has recorded this start of the server,
 * the time of the database's last heartbeat row (mark) decides.
 */
function hasLostWrites(local: DatabaseState, at: Parameters<typeof hasInItsPast>[1]): boolean {
  const known = hasInItsPast(local, at)
  return known === undefined ? at.wallMs > (ownMark(local)?.wallMs ?? 0) : !known
}

/** Returns why a shard must stay closed, or undefined if, as far as these databases know, this one still writes it. */
export function hindranceOf(
  row: ShardRow,
  local: DatabaseState,
  others: readonly DatabaseState[],
): Hindrance | undefined {
  const generation = Number(row.token.generation)
  const isTaken = others.some(({ copies }) =>
    overlapping(copies, row).some(
      (copy) => copy.state !== 'void' && copy.position.generation > generation && copy.position.node !== local.node,
    ),
  )
  if (isTaken) return 'taken'
  // This database must be the writer (`leading`) of all the shard's keys, in the shard's generation.
  const owned = overlapping(local.copies, row).flatMap((copy) =>
    copy.state === 'leading' && copy.position.generation === generation ? [copy] : [],
  )
  if (!holds(owned, row)) return 'not-owned'
  return row.state === 'frozen' || owned.some(({ position }) => position.barrier !== undefined) ? 'frozen' : undefined
}
