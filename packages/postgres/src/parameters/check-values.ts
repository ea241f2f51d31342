import { codeOf, messageOf } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import { missingGrants, otherManager } from '../db/providers.ts'
import { readDefinitions, readFiles, readOverrides } from './catalog.ts'
import type { ByName, Definition } from './catalog.ts'
import { refusalOf, warningsOf } from './rules.ts'
import { valueProblem } from './value-syntax.ts'

// Validates a parameter set (server settings that Meridian rolls out to all regions) against one server. The agent, the
// process that manages this database, does so in a rollout's check, and again just before it runs ALTER SYSTEM.

export interface Checked {
  /** If there is any problem, the values must not be applied. */
  readonly problems: readonly string[]
  readonly warnings: readonly string[]
}

/**
 * Finds out whether the server can take these values, without changing anything.
 *
 * @param present the values that the agent has set so far. Those that `values` lacks will be reset
 */
export async function checkValues(db: Database, values: ByName<string>, present: ByName<string>): Promise<Checked> {
  const names = [...new Set([...values.keys(), ...present.keys()])]
  if (names.length === 0) return { problems: [], warnings: [] }
  // An empty set is allowed even if another tool, such as Patroni, has taken over the configuration.
  const manager = values.size > 0 ? await otherManager(db) : undefined
  if (manager !== undefined) return { problems: [manager], warnings: [] }
  const definitions = await readDefinitions(db, names)
  const overrides = await readOverrides(db)
  const problems: string[] = []
  const warnings: string[] = []
  const forbidden: string[] = []
  for (const name of names) {
    const [definition, text] = [definitions.get(name), values.get(name)]
    const problem = text === undefined ? undefined : await problemOf(db, definition, text)
    if (problem !== undefined) problems.push(`${name}: ${problem}`)
    if (problem !== undefined || definition === undefined) continue
    if (!definition.mayAlter) forbidden.push(name)
    if (text === present.get(name)) continue
    const restart = definition.context === 'postmaster' ? ['is reset at the next restart of PostgreSQL'] : []
    const own = text === undefined ? restart : warningsOf(definition, text)
    if (text !== undefined && overrides.has(name)) own.push(`is overridden: ${overrides.get(name)}`)
    warnings.push(...own.map((warning) => `${name}: ${warning}`))
  }
  const grants = await missingGrants(db, forbidden)
  if (grants.length > 0) {
    problems.push(`the agent lacks rights. As a superuser, run in its database: ${grants.join('; ')};`)
  } else {
    const { fault } = await readFiles(db)
    if (fault !== undefined) problems.push(`PostgreSQL cannot reload its configuration. Correct ${fault}`)
  }
  return { problems, warnings }
}

async function problemOf(db: Database, definition: Definition | undefined, text: string): Promise<string | undefined> {
  if (definition === undefined)
    return 'this server has no such parameter. Check its spelling, the version, and that its extension is preloaded'
  const problem = refusalOf(definition, text) ?? valueProblem(definition, text)
  if (problem !== undefined || definition.type !== 'string' || !definition.maySet) return problem
  try {
    // Only the server knows its time zones and locales. The value ends with this statement.
    await db.query('select set_config($1, $2, true)', [definition.name, text])
    return undefined
  } catch (error) {
    if (!/^(22|42|0A)/.test(String(codeOf(error)))) throw error
    return messageOf(error)
  }
}
