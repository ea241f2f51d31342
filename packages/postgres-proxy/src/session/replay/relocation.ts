// Moves a running transaction to another database, so that the client does not get an error for starting in the wrong one. For
// example, after `BEGIN; SELECT ...`, an INSERT for a tenant of another region is refused by the fence, the database's check of
// tenant ownership. The proxy holds that error back, rolls back, moves the session to the owner, and replays the recorded
// messages there. A write to a global table goes to the home, the region that owns those tables, in the same way.
//
// `relocate` does that work. `session.ts` reaches it through `reroute` after a refusal of the fence. `naming.ts` and
// `requests.ts` call it when the proxy sees by itself that a running transaction needs another database or a new snapshot.
//
// Global rows, such as users, belong to no tenant. A transaction that also writes a tenant of another region than the home
// needs two databases, and is called mixed. It runs at the tenant's owner, where its global writes are tentative: they go to
// the local replica, and reach the home only at the commit.
//
// - A recording has the messages that a transaction has `sent`, and the responses that its client has `received`.
// - A key is an encoded tenant. A permit is a transaction's right to use its database.
// - A transaction visits a database if the proxy has led it there although the client named no tenant of it.
// - A local table is not replicated, so each region has its own rows.

import { GLOBAL_WRITES, MIXED } from '@meridian/postgres'
import { refusal as namedRefusal } from '@meridian/postgres/routing'
import { keyBytes } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { HOME_IS_BEHIND } from '../../routing/admission.ts'
import type { Reason } from '../../routing/admission.ts'
import { SETTINGS_SQL } from '../../routing/facts/settings.ts'
import { closeStatement, parseStatement, statement } from '../../server-connection.ts'
import { localUse } from '../../sql/local-use.ts'
import { cannotLeave } from '../../sql/obstacles.ts'
import { NAME_BYTES } from '../../sql/statements.ts'
import type { Statement } from '../../sql/statements.ts'
import { CLIENT, errorOf, errorResponse, FAILED, Fields, IDLE, SERVER } from '../../wire/messages.ts'
import { refusalError, SqlError, SQLSTATE, unlessRefused } from '../../wire/sql-error.ts'
import { abort } from '../abort.ts'
import { AbortedTransaction } from '../aborted-transaction.ts'
import { CANCELED, unlessCanceled } from '../cancel.ts'
import type { SessionContext } from '../context.ts'
import { countRefusal } from '../count-refusal.ts'
import { awaitOpenHome } from '../moving-home.ts'
import { askOwn, DISCARD_SEQUENCES, ROLLBACK } from '../own-queries.ts'
import { PASSING } from '../phase.ts'
import type { Reroute, Resumed } from '../phase.ts'
import { readObstacles } from '../session-state.ts'
import { namedTooLate } from '../tenancy.ts'
import { usesLocal } from '../visit.ts'
import { askHasWritten } from './hidden-write.ts'
import { needsUnnamed, preparedBy } from './recording.ts'
import type { Recording } from './recording.ts'
import { acceptsSetting, failedReplay, Replay, withoutSetting, withSetting } from './replay.ts'
import { mayRepeat, mayReplay } from './resend.ts'
import { kindOf } from './statistics.ts'
import { awaitSnapshotAtHome } from './home-snapshot.ts'
import { shouldStay } from './staying.ts'

/**
 * How often one transaction may be rerouted. A database that generates a random tenant may generate one of another owner
 * again.
 */
export const REROUTES_MAX = 8

const READ_SETTINGS = statement(SETTINGS_SQL, [])
/** Matches the modes that a transaction can choose only before its first snapshot. */
const NEEDS_NO_SNAPSHOT = /isolation|snapshot|deferrable|read[\s_]+(?:write|only\W+(?:to\W+)?(?:off|false))/i

const TENANT_IS_MOVING = new SqlError(
  SQLSTATE.tryAgain,
  'meridian: the transaction has written rows, and then named a tenant that is moving',
  'Run the transaction again.',
)

const cannotReplay = (why: string): SqlError => refusalError(namedRefusal('cannot-replay', { cause: why }))

/**
 * Puts the recorded messages back into the client's input, as if the client had only just sent them. They are followed by the
 * prelude: messages that the proxy has buffered, and not sent yet, because their tenant was not known.
 */
export function play(session: SessionContext, { sent, received }: Recording): void {
  session.transaction.beginReplay()
  session.locks.beginReplay()
  session.recorder.restart(session.watch.unnamed, received)
  session.client.reader.unshift(Buffer.concat([...sent, ...session.prelude.take()]))
}

/**
 * Retries a batch that the fence has refused, once, if it is a single statement of which the client has seen nothing. A proxy
 * far from the owner learns too late that a move has paused writes, and the retry then waits for the move like any statement.
 */
export function repeat(session: SessionContext): void {
  const { recorder, client } = session
  session.enter(PASSING)
  // `isRepeat` marks a batch that is a retry already. `locks.hasRun` means that it has run advisory lock calls on a second
  // connection.
  const taken = session.isIdle && client.reader.unread === 0 && !recorder.isRepeat ? recorder.take() : undefined
  if (session.exchange.status === IDLE) recorder.forget()
  if (taken === undefined || session.locks.hasRun || !mayRepeat(taken, session.watch.statementOf)) return
  recorder.willRepeat()
  session.toClient.clear()
  client.reader.push(Buffer.concat(taken.sent))
  session.block()
}

/**
 * Sends the transaction to the owner of the refused row. If it cannot go, the client gets the fence's refusal, or the reason
 * if a retry would fail too. No response may be outstanding.
 */
export function reroute(session: SessionContext, { key, isGlobal, staysFor, error }: Reroute): void {
  if (staysFor !== undefined) return replayInPlace(session, key, staysFor, error)
  session.enter(PASSING)
  session.recorder.reroutes++
  completeAnswer(session, error)
  const visited = (session.recorder.visited ??= [])
  // A transaction that writes the tenants 1 and 2 of two owners would go back and forth: the owner of 1 refuses 2, and the
  // owner of 2 refuses 1. So it fails when an earlier key comes up again after another.
  const isCircle = visited.includes(key) && visited.at(-1) !== key && session.upstream.isOwnedElsewhere(key)
  visited.push(key)
  const obstacle = isCircle ? permanentRefusal(false) : relocate(session, key, isGlobal ? 'global' : 'rows', error)
  // If the transaction cannot go, the fence's retryable error stands while a tenant is moving. If the row simply belongs in
  // another database (`isOwnedElsewhere`), a retry would fail too, so the obstacle replaces that error.
  if (obstacle === undefined) return session.events.onRoute(isGlobal ? 'writes-global-rows' : 'writes-tenant')
  if (!session.upstream.isOwnedElsewhere(key)) return
  countRefusal(session, obstacle, session.refusals.suspect)
  session.toClient.add(replaced(session.toClient.take(), error, obstacle))
}

/** Replays the transaction in its present database. If that cannot be done, the client gets the error. */
function replayInPlace(session: SessionContext, key: Key, cause: 'home' | 'copy', error: Buffer): void {
  session.enter(PASSING)
  completeAnswer(session, error)
  relocate(session, key, cause, error)
}

/**
 * A replay can compare only whole responses. If the client has only the start of one, such as the first rows of a result, this
 * sends it the held-back responses that came before the refusal.
 */
function completeAnswer({ recorder, toClient, client }: SessionContext, refusal: Buffer): void {
  const recording = recorder.read()
  if (recording !== undefined && Replay.of(recording) !== undefined) return
  const heldBack = toClient.take()
  const before = heldBack.subarray(0, Math.max(0, heldBack.indexOf(refusal)))
  toClient.add(heldBack, before.length)
  if (before.length === 0) return
  recorder.received(before)
  client.socket.write(before)
}

/**
 * Rolls the transaction back, to play it again at the owner of `target`. Call it only when the database has answered every
 * message. It has three parts:
 * 1. Check that the recording can be replayed. If not, return the reason, and leave the transaction running.
 * 2. Route the transaction by the new key.
 * 3. In the background (`work`): roll back, move the session, put settings for the fence before the recorded messages, and send
 *    them again. From here on, an obstacle fails the transaction (`failWith`).
 *
 * @param cause the client has `named` a tenant, or the transaction writes `global` rows, or it uses `rows` of a tenant that it
 *   has not named. With `home` and `copy`, it keeps its route. With `home`, it waits until the home accepts writes
 * @param refusal the fence's error among the responses that the client has not got
 * @returns the error that says why it cannot be done, or undefined if the replay has begun
 */
export function relocate(
  session: SessionContext,
  target: Key,
  cause: Reason | 'home' | 'copy',
  refusal?: Buffer,
): SqlError | undefined {
  const { recorder, tenancy, watch, server, exchange } = session
  const [{ unnamed }, current] = [recorder, watch.statement]
  const keepsRoute = cause === 'home' || cause === 'copy'
  const replayable = takeReplayable(session)
  if (replayable instanceof SqlError) return replayable
  const { taken, sent, replayValue } = replayable
  // A global write normally takes the transaction to the home. But a replay there would fail if the transaction has locked a
  // tenant's rows, or has read a tenant of which the home has no replica. Such a transaction stays: it is replayed here, as a
  // mixed one. If this database cannot commit that, it refuses the write again, and the second replay goes to the home after
  // all.
  const stays = cause === 'global' && !recorder.hasStayed && shouldStay(session, sent, refusal !== undefined)
  // `target` and `cause` are what the caller has asked for. `key` and `reason` are what is done, and differ only if the
  // transaction stays: it then keeps its present key, as if it needed that key's `rows`.
  const [key, reason] = stays ? [session.destinations.routedKey(session.upstream.key), 'rows'] : [target, cause]
  // This `Replay` only shows that one is possible, and fills the session's phase during the move. The real one may begin with
  // an added setting, for which the recording must have a place (`acceptsSetting`). Only a transaction that goes to a tenant
  // that it has named, and has written no global rows, does without.
  const provisional = Replay.of(taken)
  if (provisional === undefined || ((reason !== 'named' || replayValue !== undefined) && !acceptsSetting(taken)))
    return cannotReplay('its last statement was answered only in part')
  const statements = taken.sent.flatMap((whole) => watch.statementOf(whole) ?? [])
  // True if the key belongs in another database than the session, and no move of a tenant is the cause.
  const isOwnedElsewhere = session.upstream.isOwnedElsewhere(key)
  // A use of something that each database has for itself, such as NOTIFY or a local table, would be lost in another database.
  // Advisory lock calls that run on the proxy's second connection work anywhere (`isPortable`). A transaction that only returns
  // from a visit (`returnsBy`) is exempt too.
  const use = statements
    .filter((each) => !session.locks.isPortable(each))
    .map((each) => localUse(each, session.destinations.catalog.forSessions.localTables))
    .find(Boolean)
  if (use !== undefined && isOwnedElsewhere && !tenancy.returnsBy(key)) return usesLocal(use)

  const { isSkipping } = exchange
  // The transaction status for the client if the replay is given up. A BEGIN in the open batch has started a block, although no
  // ReadyForQuery has reported that yet.
  const status = exchange.isInBatch && session.transaction.boundaries.hasBegin ? FAILED : exchange.status
  const [before, tenant] = [new Map(server.parameters), tenancy.current]
  const heldBack = session.toClient.isEmpty ? Buffer.of() : session.toClient.take()
  // A transaction that has written a tenant must not follow a tenant that it names later. Command tags do not show a write in a
  // function or in WITH, so after any query or data change (`isAtomic`), CALL or DO, the database is asked below.
  const mayHaveWritten =
    reason === 'named' &&
    replayValue === undefined &&
    statements.some(({ shape }) => shape.isAtomic || shape.hasProcedure)
  session.transaction.endPermit()
  session.transaction.globalWrite.forget()
  // Both calls route the transaction by the key. `visit` also records that the client has not asked for that.
  if (reason === 'named') tenancy.divert(key)
  else if (!keepsRoute) tenancy.visit(key)
  if (stays) recorder.noteStay()
  session.meter?.replays()

  /** Gives the replay up after the rollback: the client sees its transaction fail with this error. */
  const failWith = (error: SqlError): Resumed => {
    countRefusal(session, error, refusal === undefined ? watch.statement : session.refusals.suspect)
    session.toClient.add(replaced(heldBack, refusal, error))
    const aborted = AbortedTransaction.after(error, status, isSkipping)
    // Without a refusal to replace, the error answers the next message of the client.
    if (refusal === undefined) session.client.reader.unshift(Buffer.concat(session.prelude.take()))
    return aborted.isOver && refusal !== undefined ? PASSING : { name: 'aborted', aborted }
  }
  /** Rolls back, checks that the session may leave, moves it, and starts the replay. The client waits meanwhile. */
  const work = async (): Promise<Resumed> => {
    const hasWritten = mayHaveWritten && (await askHasWritten(session))
    await session.step((signal) => undoAttempt(session, isSkipping, signal))
    // Whether the added settings may be made by a SELECT, whose snapshot would come before the client's first statement.
    const mayTakeSnapshot = !session.router.settings.keepsSnapshot && ![...statements, current].some(mayChooseMode)
    session.reportParameters(before)
    if (hasWritten) return failWith(isOwnedElsewhere ? namedTooLate(undefined) : TENANT_IS_MOVING)
    // These obstacles are session state that cannot be recreated in another database, such as a temporary table.
    if (refusal !== undefined && isOwnedElsewhere && watch.mayHaveObstacle) {
      const obstacles = await session.step((signal) => readObstacles(server, watch, signal))
      if (obstacles.length > 0) return failWith(cannotLeave(obstacles))
    }
    // The destination must have applied this database's commits: a global write at the home may refer to rows from here, and a
    // tentative one needs the latest global rows. Undefined means that the client has canceled.
    const writesGlobal = reason === 'global' || replayValue !== undefined
    const isCurrent = !writesGlobal || (await unlessCanceled(session, () => session.isHomeCurrent(key)))
    if (isCurrent !== true) return failWith(isCurrent === false ? HOME_IS_BEHIND : CANCELED)
    if (reason === 'global' && (await unlessCanceled(session, () => awaitSnapshotAtHome(session, statements))) !== true)
      return failWith(CANCELED)
    // Prepared statements survive a rollback, and the replay will prepare these again.
    const closes = preparedBy(taken.sent).map(closeStatement)
    if (closes.length > 0) await session.step((signal) => server.ask(closes, signal))
    // The move restores the unnamed statement from before the transaction only if the recorded messages use it.
    watch.unnamed = needsUnnamed(taken.sent) ? unnamed : undefined
    const settle = async (): Promise<true> => {
      if (cause === 'home') await awaitOpenHome(session)
      await session.settle()
      return true
    }
    if ((await unlessCanceled(session, settle)) === undefined) {
      keepPrepared(session, taken)
      return failWith(CANCELED)
    }
    return startReplay(writesGlobal, mayTakeSnapshot)
  }
  /** Sends the recorded messages to the destination, after the settings that its fence needs. */
  const startReplay = (writesGlobal: boolean, mayTakeSnapshot: boolean): Resumed => {
    // The first attempt has deallocated these statements, and the replay will use them again. Those in `missing` are prepared
    // at their next use. `known`, the proxy's copy of the session's settings and prepared statements, no longer holds.
    if (watch.deallocated.length > 0) session.upstream.known = undefined
    for (const [name, { sql, types }] of watch.deallocated)
      if (sql !== undefined) session.upstream.missing.set(name, parseStatement(name, sql, types))
    // The home may have only a replica of the transaction's former `tenant`, which is not enough for a row lock, for example.
    // So a replay that writes global rows at the home gets a check at its commit. That includes one which goes there for
    // another tenant that the home happens to own.
    const visitsHome = reason === 'global' || (writesGlobal && !tenancy.isAwayFrom(session.destinations.homeKey))
    const checked = withCommitCheck(session, taken, visitsHome ? tenant : undefined, mayTakeSnapshot)
    // A database outside the home refuses a global write that comes before any use of its tenants. The setting `MIXED.replayed`
    // asks it to make the write tentative instead. Three kinds of replay get a `value` for it:
    // - One that keeps its route also keeps the value of the last replay, if any.
    // - One that stays gets `mayStay`, which asks for tentative writes if this database can commit them.
    // - One that has written only global rows must generate the same ids again, because the client may have seen them.
    //   `replayValue` is an `x` followed by those ids. `currval` fails after an id was reused, so a transaction that calls it
    //   gets the `x` alone, and new ids.
    const kept = statements.some(({ sql }) => /\b(?:curr|last)val\b/i.test(sql ?? '')) ? 'x' : replayValue
    const value = keepsRoute ? recorder.replayedWith : stays ? MIXED.mayStay : replayValue && kept
    recorder.replayedWith = value
    const recording = value ? withSetting(checked, MIXED.replayed, value, mayTakeSnapshot) : checked
    play(session, recording)
    const replay = Replay.of(recording)
    if (replay === undefined) throw new Error('a setting has made a recording unfit for a replay')
    // If the client has no response yet (`isUnseen`), an error of the replay can simply go to it.
    replay.isUnseen = taken.received.length === 0
    replay.isBlock = statements[0]?.shape.begins === true
    // `kind` identifies the statements in the statistics by which `giveUp` recognizes replays that always differ. A replay
    // that keeps its route is not counted, because the transaction's next attempt needs none.
    if (replay.isChecking && !keepsRoute && !isRepeatable(session, statements))
      replay.kind = kindOf(statements.map(({ sql }) => sql ?? ''))
    return { name: 'replaying', replay }
  }
  void session.aside(work, { name: 'replaying', replay: provisional })
  return undefined
}

interface Replayable {
  readonly taken: Recording
  /** The messages of `taken`, after the Parse of the unnamed statement if they need it. */
  readonly sent: readonly Buffer[]
  readonly replayValue: string | undefined
}

/** Takes the recording of the transaction, or returns why it cannot be replayed. */
function takeReplayable(session: SessionContext): Replayable | SqlError {
  const { recorder, tenancy, watch } = session
  const { unnamed } = recorder
  if (tenancy.change !== undefined) return cannotReplay('it has changed the tenant of its session')
  const recorded = session.client.reader.isInMessage ? undefined : recorder.take()
  // `replayValue` is set if the transaction has written only global rows. It has the values, such as ids, that the database
  // generated for them, which the replay gets in a setting. The replay writes those rows tentatively, unless it goes to the
  // home.
  const { replayValue } = session.transaction.globalWrite
  // An earlier replay has added settings to the recording that were meant for its destination. For example, `relocated` forbids
  // local tables, which the transaction may use again if it now returns to its session's database. `work` adds those that the
  // new destination needs. `visitor`, which asks for the home's check at the commit, is removed only from a transaction that
  // goes on to a tenant after its global writes (`replayValue`).
  const outdated = [MIXED.replayed, GLOBAL_WRITES.relocated, ...(replayValue ? [GLOBAL_WRITES.visitor] : [])]
  const taken = recorded && outdated.reduce(withoutSetting, recorded)
  if (taken === undefined) return cannotReplay('it is larger than 1 MiB, uses COPY FROM, or a part of it has committed')
  // A driver that waits for a Describe's result has prepared the unnamed statement before the recording began. The check below
  // needs that Parse too.
  const bindsUnnamed = taken.sent.some((whole) => whole[0] === CLIENT.bind && watch.statementOf(whole) === undefined)
  const sent = unnamed !== undefined && bindsUnnamed && needsUnnamed(taken.sent) ? [unnamed, ...taken.sent] : taken.sent
  if (!mayReplay({ ...taken, sent }, watch.statementOf))
    return cannotReplay('CALL or DO may have committed a part of it')
  // A replay would run the canceled statement again, and nobody would cancel it a second time.
  if (taken.received.some((whole) => whole[0] === SERVER.error && errorOf(whole).code === SQLSTATE.canceled))
    return cannotReplay('one of its statements was canceled')
  return { taken, sent, replayValue }
}

/** Whether a statement may set a transaction mode, such as the isolation level, that must come before the first snapshot. */
const mayChooseMode = (given: Statement | undefined): boolean =>
  given !== undefined && !given.shape.isAtomic && (given.sql === undefined || NEEDS_NO_SNAPSHOT.test(given.sql))

/** Whether only a concurrent write can make a replay of these statements differ, so that a retry can always succeed. */
const isRepeatable = ({ destinations, server }: SessionContext, statements: readonly Statement[]): boolean =>
  statements.every((each) => !each.shape.rewinds && destinations.catalog.analyze(each, server)?.analysis.isRepeatable)

/** The named statements of a transaction that is not replayed after all are prepared again at their next use. */
function keepPrepared({ upstream }: SessionContext, { sent }: Recording): void {
  upstream.known = undefined
  for (const whole of sent) {
    const name = whole[0] === CLIENT.parse ? new Fields(whole).string().slice(0, NAME_BYTES) : ''
    if (name !== '') upstream.missing.set(name, Buffer.from(whole))
  }
}

/** Fails a replay whose responses differ from those that the client has. @param wasChecking nothing was sent that could commit */
export function giveUp(session: SessionContext, replay: Replay, wasChecking: boolean): void {
  const why = 'the transaction had to go to another database, and got other answers there'
  // If such transactions have differed several times and never matched, the error does not ask the client to retry.
  const alwaysDiffers =
    wasChecking &&
    replay.kind !== '' &&
    replay.refusal === undefined &&
    session.replayStatistics.noteReplay(replay.kind, true)
  const error = alwaysDiffers
    ? cannotReplay(
        'it gets other answers there each time, as from now(), nextval(), or a write that ROLLBACK TO has undone',
      )
    : ((wasChecking ? replay.refusal : undefined) ?? failedReplay(why, wasChecking))
  countRefusal(session, error, undefined)
  session.enter(PASSING)
  // The session must end if the replay may have committed, if the client relies on prepared statements that may not exist now,
  // or if the database is skipping messages up to a Sync. Otherwise only the transaction fails.
  if (!wasChecking || replay.hasPrepared || session.exchange.isSkipping) return session.events.onEnd(error)
  // The replayed BEGIN has failed too. The client is in a block all the same, so what it sends next must not run by itself.
  if (
    replay.isBlock &&
    session.exchange.status === IDLE &&
    session.exchange.isAnswered &&
    !session.exchange.isInBatch
  ) {
    session.transaction.endPermit()
    const aborted = AbortedTransaction.after(error, FAILED, false)
    return void session.aside(() => Promise.resolve(), { name: 'aborted', aborted })
  }
  session.transaction.permit?.end()
  abort(session, error.code === SQLSTATE.tryAgain ? why : error)
}

/**
 * Returns the error that replaces the fence's 40001 when no retry would help.
 *
 * @param neededReplay true if a replay at the owner would have helped, false if the transaction needs two owners
 */
export const permanentRefusal = (neededReplay: boolean): SqlError =>
  neededReplay
    ? cannotReplay('it is larger than 1 MiB, uses COPY FROM, or a part of it has committed')
    : refusalError(namedRefusal('two-owners'))

/**
 * Adds the setting that makes the database check, at the commit, a transaction that runs away from its session's database. With
 * `relocated`, it refuses the use of local tables and advisory locks. With `visitor`, the home also refuses what only the
 * tenant's owner could serve, such as SELECT FOR UPDATE.
 *
 * @param visitor the tenant of a transaction that goes to the home. The setting has its key in hex, after an `x`
 */
function withCommitCheck(
  { tenancy }: SessionContext,
  taken: Recording,
  visitor: Key | undefined,
  mayTakeSnapshot: boolean,
): Recording {
  if (visitor === undefined)
    return tenancy.isVisiting ? withSetting(taken, GLOBAL_WRITES.relocated, 'on', mayTakeSnapshot) : taken
  const value = `x${Buffer.from(keyBytes(visitor)).toString('hex')}`
  return withSetting(taken, GLOBAL_WRITES.visitor, value, mayTakeSnapshot)
}

/**
 * Rolls the first attempt back. The same round trip reads the session's isolation level, unless that is known.
 *
 * @param isSkipping the database is ignoring messages until the next Sync
 */
async function undoAttempt(
  { server, exchange, upstream, router: { settings } }: SessionContext,
  isSkipping: boolean,
  signal: AbortSignal,
): Promise<void> {
  // A Sync would commit an open batch, unless that has failed.
  if (isSkipping) await server.ask([], signal).catch(unlessRefused)
  // A failed statement outside a block has rolled back already, and a ROLLBACK would log a warning.
  const status = isSkipping ? server.askedStatus : exchange.status
  const rollback = status === IDLE && (isSkipping || !exchange.isInBatch) ? [] : [ROLLBACK]
  // `currval` must not return the ids of an attempt that was undone.
  const messages = [...rollback, ...(settings.isKnown ? [] : [READ_SETTINGS]), DISCARD_SEQUENCES]
  const [row] = await askOwn(server, signal, () => server.ask(messages, signal))
  if (row !== undefined) settings.note(row)
  if (upstream.known !== undefined) upstream.known.mayHaveIds = false
  exchange.restart(IDLE)
}

/** Returns the responses with `error` in place of the fence's refusal. */
function replaced(answers: Buffer, refusal: Buffer | undefined, error: SqlError): Buffer {
  const at = refusal === undefined ? -1 : answers.indexOf(refusal)
  if (refusal === undefined || at < 0) return answers
  return Buffer.concat([answers.subarray(0, at), errorResponse('ERROR', error), answers.subarray(at + refusal.length)])
}
