import { messageOf } from '@meridian/topology'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { awaitReaders, NOT_EVERYWHERE } from './await-readers.ts'
import type { Line } from './line.ts'
import { PASSING } from './phase.ts'
import { readTenant, stateQuestion } from './session-state.ts'

/** Something for which the last answers of a transaction wait. It may ask `line.server`. If it rejects, the session ends with that error. */
type Wait = () => Promise<void>

/** The one place where the answer to a commit is held back. It is asked when a transaction has ended, before `finish`. */
function waitsOf(line: Line): Wait[] | undefined {
  return line.globalWrite.end() ? [() => awaitGlobalRows(line)] : undefined
}

/** No transaction runs in the database, and the client has not got the last answers. @returns whether they wait */
export function holdCommit(line: Line): boolean {
  const waits = waitsOf(line)
  if (waits === undefined) return false
  line.endPermit()
  void line.busy({ name: 'committed' }, async () => {
    for (const wait of waits) await wait()
    return PASSING
  })
  return true
}

/** The application then reads its own write in every region. */
async function awaitGlobalRows(line: Line): Promise<void> {
  const { server } = line
  // Its way back then needs no further round trip.
  const more = line.recorder.detours > 0 ? stateQuestion(line.watch, line.destinations.typeLists, server.address) : []
  const rows = await line.step((signal) => awaitReaders(server, signal, { more }))
  if (rows === undefined) line.toClient.add(NOT_EVERYWHERE)
  else if (more.length > 0) line.upstream.noteState(rows)
}

/** No transaction runs any more, and the client knows. */
export function finish(line: Line): void {
  const { tenancy } = line
  line.endPermit()
  line.refusals.clear()
  line.meter?.finish(tenancy.current)
  if (line.hasSent) tenancy.endTransaction()
  line.hasSent = false
  if (tenancy.change === 'undone') void line.aside(() => followSetting(line))
  tenancy.change = undefined
}

async function followSetting(line: Line): Promise<void> {
  const { tenancy, server } = line
  const tenant = await line
    .step((signal) => readTenant(server, tenancy.setting, signal))
    .catch((error: unknown) => {
      throw new SqlError(SQLSTATE.connectionFailure, `the database did not tell the tenant: ${messageOf(error)}`)
    })
  tenancy.set(tenant === '' ? undefined : line.destinations.keyOf(tenant))
}
