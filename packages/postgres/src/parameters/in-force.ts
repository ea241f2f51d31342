import type { ValueInForce } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { ParameterRecord } from '../stored/held-parameters.ts'
import { readFiles, readOverrides } from './catalog.ts'
import { valueSql } from './value-syntax.ts'

// Compares the settings that Meridian has rolled out with ALTER SYSTEM to the values that the server really uses. The agent
// (the process that manages this database) reports the result, so that operators see manual changes, overrides and pending
// restarts.

interface Shown {
  readonly name: string
  readonly value: string
  readonly source: string
  readonly file: string | null
  readonly isPending: boolean
}

/** With these values of `pg_settings.source`, the agent's session has its own value, and cannot see what applications get. */
const HIDING = ['user', 'database user', 'client', 'session']

/**
 * The state of each parameter in `held`, the version that the agent applied last. The result also has removed parameters
 * whose values stay until a restart.
 *
 * @param db a new session without options of its own
 */
export async function valuesInForce(db: Database, held: ParameterRecord): Promise<ValueInForce[]> {
  if (held.touched.length === 0) return []
  const found = await rows<Shown>(
    db,
    `select lower(name) as name, current_setting(name) as value, source, sourcefile as file, pending_restart as "isPending"
     from pg_settings where lower(name) = any($1)`,
    [held.touched.map(({ name }) => name)],
  )
  const { altered, fault } = await readFiles(db)
  const overrides = await readOverrides(db)
  const values = new Map(held.values)
  const judged = (key: string, wanted: string): ValueInForce => {
    const shown = found.find(({ name }) => name === key)
    if (shown === undefined) return { key, value: '', state: 'differs', note: 'the server has no such parameter now' }
    const isHidden = HIDING.includes(shown.source)
    const inFile = altered.get(key)
    const as = (state: ValueInForce['state'], note: string): ValueInForce => {
      return { key, value: isHidden ? (inFile ?? '') : shown.value, state, note }
    }
    if (fault !== undefined) return as('differs', `PostgreSQL cannot read its configuration: ${fault}`)
    if (inFile === undefined) return as('differs', 'removed by ALTER SYSTEM RESET, outside Meridian')
    if (valueSql(key, inFile) !== valueSql(key, wanted))
      return as('differs', `set to ${inFile} by ALTER SYSTEM, outside Meridian`)
    if (shown.source === 'command line') return as('overridden', 'by the command line of the server')
    if (shown.isPending) return as('pending-restart', `${wanted} after a restart of PostgreSQL`)
    return overrides.has(key) ? as('overridden', overrides.get(key) ?? '') : as('applied', '')
  }
  // PostgreSQL keeps `pending_restart` for a value that was set and removed again between two starts. Such a value has no file.
  const staying = found.filter(({ name, isPending, file }) => !values.has(name) && isPending && file !== null)
  return [
    ...held.values.map(([key, wanted]) => judged(key, wanted)),
    ...staying.map(({ name, value }): ValueInForce => {
      return { key: name, value, state: 'pending-restart', note: 'reset at the next restart of PostgreSQL' }
    }),
  ]
}
