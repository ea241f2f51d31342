import { statement } from '../server-connection.ts'
import { CLIENT, IDLE, IN_TRANSACTION, message, ready } from '../wire/messages.ts'
import { awaitReaders, NOT_EVERYWHERE } from './await-readers.ts'
import type { Line } from './line.ts'
import { followSessionTenant, hasFailed } from './naming.ts'
import { askOwn, ROLLBACK } from './own-queries.ts'
import { PASSING } from './phase.ts'
import type { Resumed } from './phase.ts'
import { begunBy } from './replay.ts'
import { stateQuestion } from './session-state.ts'

const SHOW_MODES = ['isolation', 'read_only', 'deferrable'].map((mode) => statement(`show transaction_${mode}`, []))
const READY = ready(IDLE)

/** Something for which the last answers of a transaction wait. It may ask `line.server`. If it rejects, the session ends with 08007. */
type Wait = () => Promise<void>

/** The one place where the answer to a commit is held back. It is asked once, when a transaction has ended and before `finish`. */
function waitsOf(line: Line): Wait[] | undefined {
  const ofTenants = line.reads.commitWait()
  if (!line.globalWrite.end()) return ofTenants && [ofTenants]
  return [() => awaitGlobalRows(line), ...(ofTenants ? [ofTenants] : [])]
}

/** Keeps the last answers back if a transaction has just ended, and they have to wait. All must be answered. */
export function holdCommit(line: Line): void {
  const { exchange, seams } = line
  const isAtSeam = !exchange.isIdle
  if (line.hasWaited || (isAtSeam && !hasEndedAtSeam(line))) return
  const waits = waitsOf(line)
  line.hasWaited = true
  if (waits === undefined && !isAtSeam) return
  line.endPermit()
  void line.busy({ name: 'committed' }, async () => {
    const next = isAtSeam ? await closeSeam(line, seams.due === 'chain') : PASSING
    for (const wait of waits ?? []) await wait()
    return next
  })
}

/** Whether the last statement has ended a transaction, although the database is not idle. */
function hasEndedAtSeam(line: Line): boolean {
  const { exchange, seams, isBlocked } = line
  if ((seams.due !== 'end' && seams.due !== 'chain') || hasFailed(line) || exchange.isLost) return false
  // The database has kept an older text under that name if it has skipped the Close or the Parse.
  if (exchange.hasGoneOn) return false
  // In a batch, the client's own Sync may be next.
  return exchange.isInBatch ? isBlocked : seams.due === 'chain' && exchange.status === IN_TRANSACTION
}

/** Makes the database idle. A chained transaction has run nothing yet, so it can begin again wherever it belongs. */
async function closeSeam(line: Line, isChained: boolean): Promise<Resumed> {
  const { server } = line
  const modes = await line.step(async (signal) => {
    const rows = await server.ask(isChained ? SHOW_MODES : [], signal)
    if (server.askedStatus === IDLE) return undefined
    if (!isChained) throw new Error('a transaction has outlived its end')
    await askOwn(server, signal, () => server.ask([ROLLBACK], signal))
    return rows.map(([mode]) => mode)
  })
  line.exchange.restart(IDLE)
  if (modes === undefined) return PASSING
  const [isolation, isReadOnly, isDeferrable] = modes
  const sql = `begin isolation level ${isolation}, read ${isReadOnly === 'on' ? 'only' : 'write'}, ${isDeferrable === 'on' ? '' : 'not '}deferrable`
  return { name: 'begun', begun: begunBy(message(CLIENT.query, sql), 'BEGIN') }
}

/** The application then reads its own write in every region. */
async function awaitGlobalRows(line: Line): Promise<void> {
  const { server } = line
  // Its way back then needs no further round trip.
  const more = line.recorder.detours > 0 ? stateQuestion(line.watch, line.destinations.typeLists, server) : []
  const rows = await line.step((signal) => awaitReaders(server, signal, { more }))
  if (rows === undefined) warn(line, NOT_EVERYWHERE)
  else if (more.length > 0) line.upstream.noteState(rows)
}

/** A driver stops reading at ReadyForQuery. It would show a later warning with the next statement, or never. */
function warn({ toClient }: Line, warning: Buffer): void {
  const kept = toClient.take()
  const endsReady = kept.subarray(-READY.length, -1).equals(READY.subarray(0, -1))
  const at = kept.length - (endsReady ? READY.length : 0)
  toClient.add(Buffer.concat([kept.subarray(0, at), warning, kept.subarray(at)]))
}

/** No transaction runs any more, and the client knows. */
export function finish(line: Line): void {
  const { tenancy, seams } = line
  const isUnsure = tenancy.change === 'undone' || seams.isUnsure
  line.endPermit()
  line.refusals.clear()
  line.meter?.finish(tenancy.current)
  if (line.hasSent) {
    tenancy.endTransaction()
    line.reads.finish()
    line.longTexts.endTransaction()
  }
  line.hasSent = line.hasWaited = false
  tenancy.change = undefined
  seams.clear()
  if (isUnsure) void line.aside(() => followSessionTenant(line))
}
