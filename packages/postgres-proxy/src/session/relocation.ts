import { GLOBAL_WRITES } from '@meridian/postgres'
import { keyBytes } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { closeStatement, statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import { ROLLBACK } from './aborted-transaction.ts'
import { Replay, withSetting } from './replay.ts'
import { preparedBy } from './transcript.ts'
import type { Recording } from './transcript.ts'

/** How often one transaction is led elsewhere. A database that draws a random key may draw one of another owner again. */
export const DETOURS_MAX = 8

/** The fence has refused a transaction's first write, which belongs to the owner of this key. */
export interface Detour {
  readonly key: Key
  readonly isGlobal: boolean
}

/** A transaction that leaves its database, to be played again in another. */
export interface Relocation {
  readonly recording: Recording
  readonly replay: Replay
}

/** Undefined if it cannot be played again. @param visitor the tenant of a transaction that goes to the home */
export function relocationOf(taken: Recording, visitor: Key | undefined): Relocation | undefined {
  const hex = visitor === undefined ? undefined : `x${Buffer.from(keyBytes(visitor)).toString('hex')}`
  const recording = hex === undefined ? taken : withSetting(taken, GLOBAL_WRITES.visitor, hex)
  const replay = recording && Replay.of(recording)
  return recording && replay && { recording, replay }
}

/** Leaves nothing of the first attempt in its database. @param isSkipping see `Exchange.isSkipping` */
export function undoAttempt(
  server: ServerConnection,
  { sent }: Recording,
  isSkipping: boolean,
  signal: AbortSignal,
): Promise<unknown> {
  // `currval` must not tell the ids of this attempt.
  const undo = [ROLLBACK, statement('discard sequences', []), ...preparedBy(sent).map(closeStatement)]
  // A Sync would commit an open batch, unless that has failed.
  return isSkipping ? server.ask([], signal, Buffer.concat(undo)) : server.ask(undo, signal)
}
