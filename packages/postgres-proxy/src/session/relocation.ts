import { GLOBAL_WRITES } from '@meridian/postgres'
import { keyBytes } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { closeStatement, statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import { IDLE } from '../wire/messages.ts'
import { ROLLBACK } from './aborted-transaction.ts'
import { awaitReaders } from './await-readers.ts'
import type { Line } from './line.ts'
import { PASSING } from './phase.ts'
import type { Detour } from './phase.ts'
import { needsUnnamed, preparedBy } from './recording.ts'
import type { Recording } from './recording.ts'
import { failedReplay, Replay, withSetting } from './replay.ts'
import { mayRepeat, mayReplay } from './resend.ts'

/** How often one transaction is led elsewhere. A database that draws a random key may draw one of another owner again. */
export const DETOURS_MAX = 8

/** Takes the messages as if the client had only just sent them. */
export function play(line: Line, { sent, told }: Recording): void {
  line.hasSent = false
  line.recorder.restart(line.watch.unnamed, told)
  line.client.reader.unshift(Buffer.concat([...sent, ...line.prelude.take()]))
}

/** The refused batch is answered. It is sent once more if it may be: a proxy far from the owner learns of a freeze too late. */
export function repeat(line: Line): void {
  const { recorder, client } = line
  line.enter(PASSING)
  const taken = line.isIdle && client.reader.unread === 0 && !recorder.isRepeat ? recorder.take() : undefined
  if (line.exchange.status === IDLE) recorder.forget()
  if (taken === undefined || !mayRepeat(taken, line.watch.shapeOf)) return
  recorder.willRepeat()
  line.toClient.clear()
  client.reader.push(Buffer.concat(taken.sent))
  line.isBlocked = true
}

/** All is answered. If the transaction cannot go, its client gets the refusal. */
export function takeDetour(line: Line, { key, isGlobal }: Detour): void {
  line.enter(PASSING)
  line.recorder.detours++
  relocate(line, key, isGlobal ? line.tenancy.current : undefined)
}

/**
 * Rolls the transaction back, to play it again at the owner of `key`. All must be answered. False if that cannot be done.
 *
 * @param visitor the tenant of a transaction that goes to the home
 */
export function relocate(line: Line, key: Key, visitor?: Key): boolean {
  const { recorder, tenancy, watch, server, exchange } = line
  const { unnamed } = recorder
  const taken = tenancy.change === undefined && !line.client.reader.isInMessage ? recorder.take() : undefined
  if (taken === undefined || !mayReplay(taken, watch.shapeOf)) return false
  const hex = visitor === undefined ? undefined : `x${Buffer.from(keyBytes(visitor)).toString('hex')}`
  const recording = hex === undefined ? taken : withSetting(taken, GLOBAL_WRITES.visitor, hex)
  const replay = recording && Replay.of(recording)
  if (recording === undefined || replay === undefined) return false
  const before = new Map(server.parameters)
  line.toClient.clear()
  line.endPermit()
  line.globalWrite.table = undefined
  tenancy.divert(key)
  line.meter?.replays()
  watch.unnamed = needsUnnamed(recording.sent) ? unnamed : undefined
  play(line, recording)
  const work = async (): Promise<void> => {
    await line.step((signal) => undoAttempt(server, recording, exchange.isSkipping, signal))
    exchange.restart(IDLE)
    line.tellParameters(before)
    // It may read its tenant there.
    const home = visitor === undefined ? undefined : line.destinations.find(key)
    if (typeof home === 'object') await line.step((signal) => awaitReaders(server, signal, { reader: home.leader }))
    await line.settle()
  }
  void line.aside(work, { name: 'replaying', replay })
  return true
}

/** The answers of a replay differ from those that the client has. @param wasChecking see `Replay.isChecking` */
export function giveUp(line: Line, replay: Replay, wasChecking: boolean): void {
  const why = 'the transaction had to go to another database, and got other answers there'
  line.enter(PASSING)
  if (wasChecking && !replay.hasPrepared) line.permit?.lose(why)
  else line.events.onEnd(failedReplay(why, wasChecking))
}

/** Leaves nothing of the first attempt in its database. @param isSkipping see `Exchange.isSkipping` */
function undoAttempt(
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
