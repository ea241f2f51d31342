import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { quoteText } from '../../quoting.ts'

const SETTING = 'synchronous_standby_names'
/** A missing right, a file that cannot be written, and a statement that is switched off. */
const REFUSALS = new Set(['42501', '0A000'])

/** Sets the streams that commits wait for. @throws MeridianError FORBIDDEN if the server does not allow it */
export async function synchronize(db: Database, names: string): Promise<void> {
  if (await value(db, `select source = 'command line' from pg_settings where name = $1`, [SETTING]))
    throw new MeridianError('FORBIDDEN', `${SETTING} is fixed by the command line of the server`)
  try {
    await db.query(names === '' ? `alter system reset ${SETTING}` : `alter system set ${SETTING} = ${quoteText(names)}`)
    await db.query('select pg_reload_conf()')
  } catch (error) {
    throw REFUSALS.has(String(codeOf(error))) ? new MeridianError('FORBIDDEN', messageOf(error)) : error
  }
}
