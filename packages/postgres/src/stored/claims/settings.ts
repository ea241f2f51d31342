import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { claimName } from './unique-index-sql.ts'

// Reads and stores the operator's settings for claims, which `meridian postgres claims` and the tables file change. A claim is
// a row of `meridian.claim` that reserves a unique value, such as a slug, for one tenant in all regions. Claims slow writes
// down, so they can be switched off, and single indexes can be exempt.

/**
 * Whether a database claims unique values. All databases of a keyspace (one application's databases in all regions) must agree.
 */
export interface ClaimSettings {
  readonly isOn: boolean
  /** Claims are on, or have been. Their table is then replicated, if the keyspace has global rows (rows without a tenant). */
  readonly wasOn: boolean
  /** The names of the indexes that the operator has exempted. */
  readonly exempt: readonly string[]
  /** Set if primary keys of type uuid, which are random, are exempt by default. It names those that are claimed nevertheless. */
  readonly includedUuidKeys?: readonly string[]
}

/** What the operator has chosen for single indexes, by the names that `meridian postgres claims` shows. */
export interface ClaimChoices {
  readonly exempt: readonly string[]
  readonly include: readonly string[]
}

/** The settings of a new keyspace. */
export const CLAIMS_ON: ClaimSettings = { isOn: true, wasOn: true, exempt: [], includedUuidKeys: [] }

/** Undefined if claims were never switched on or off, as before an upgrade. */
export async function readClaimSettings(db: Database): Promise<ClaimSettings | undefined> {
  const has = async (table: string): Promise<boolean> =>
    (await value(db, 'select to_regclass($1)', [table])) !== undefined
  if (!(await has('meridian.claim_settings'))) return undefined
  const sql = 'select is_on as "isOn", was_on as "wasOn", exempt from meridian.claim_settings'
  const [settings] = await rows<ClaimSettings>(db, sql)
  if (settings === undefined || !(await has('meridian.uuid_key_rule'))) return settings
  const includedUuidKeys = await value<string[]>(db, 'select included from meridian.uuid_key_rule')
  return { ...settings, ...(includedUuidKeys && { includedUuidKeys }) }
}

const arrayOf = (names: readonly string[]): string => `array[${names.map(quoteText).join(', ')}]::text[]`

/** SQL that stores the settings. Each table has at most one row, whose key `single` is true. `was_on` never returns to false. */
export const storeClaimSettingsSql = ({ isOn, wasOn, exempt, includedUuidKeys }: ClaimSettings): string =>
  `insert into meridian.claim_settings as s values (true, ${isOn}, ${wasOn}, ${arrayOf(exempt)})
    on conflict (single) do update set is_on = excluded.is_on, was_on = s.was_on or excluded.was_on, exempt = excluded.exempt;` +
  (includedUuidKeys === undefined
    ? ''
    : `\ninsert into meridian.uuid_key_rule values (true, ${arrayOf(includedUuidKeys)})
    on conflict (single) do update set included = excluded.included;`)

/** Each choice replaces an earlier one for the same index. */
export function withChoices(settings: ClaimSettings, { exempt, include }: ClaimChoices): ClaimSettings {
  const { includedUuidKeys } = settings
  const changed = (names: readonly string[], added: readonly string[], removed: readonly string[]): string[] =>
    [...new Set([...names, ...added])].filter((name) => !removed.includes(name))
  return {
    ...settings,
    exempt: changed(settings.exempt, exempt, include),
    ...(includedUuidKeys && { includedUuidKeys: changed(includedUuidKeys, include, exempt) }),
  }
}

/** The choices of a tables file, the operator's description of the tables. Only the database knows which names need quotes. */
export async function choicesOf(db: Database, { claims }: Pick<Tables, 'claims'>): Promise<ClaimChoices> {
  const sql = `select array(select ${claimName('quote_ident(schema)', 'name')} from json_to_recordset($1) given (schema text, name text))`
  const namesOf = async (indexes: readonly QualifiedName[] = []): Promise<string[]> =>
    indexes.length === 0 ? [] : ((await value<string[]>(db, sql, [JSON.stringify(indexes)])) ?? [])
  return { exempt: await namesOf(claims?.exempt), include: await namesOf(claims?.include) }
}

/** The names of the indexes whose values are claimed. Every region stores the hashes of these values. */
export async function claimedIndexNames(db: Database): Promise<string[]> {
  if ((await readClaimSettings(db))?.isOn !== true) return []
  return (await value<string[]>(db, 'select array(select name from meridian.claimed_index order by 1)')) ?? []
}
