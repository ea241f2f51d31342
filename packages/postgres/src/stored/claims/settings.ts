import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'

/** Whether a database claims unique values, which `claim-sql.ts` explains. All databases of a keyspace must agree. */
export interface ClaimSettings {
  readonly isOn: boolean
  /** Claims are on, or have been. Their table is then replicated, if the keyspace has global rows. */
  readonly wasOn: boolean
  /** The names of the indexes that the operator has exempted. */
  readonly exempt: readonly string[]
}

/** The settings of a new keyspace. */
export const CLAIMS_ON: ClaimSettings = { isOn: true, wasOn: true, exempt: [] }

/** Undefined if claims were never switched on or off, as after an upgrade. */
export async function readClaimSettings(db: Database): Promise<ClaimSettings | undefined> {
  if ((await value(db, `select to_regclass('meridian.claim_settings')`)) === undefined) return undefined
  return (
    await rows<ClaimSettings>(db, 'select is_on as "isOn", was_on as "wasOn", exempt from meridian.claim_settings')
  )[0]
}

export const storeClaimSettingsSql = ({ isOn, wasOn, exempt }: ClaimSettings): string =>
  `insert into meridian.claim_settings as s values (true, ${isOn}, ${wasOn}, array[${exempt.map(quoteText).join(', ')}]::text[])
    on conflict (single) do update set is_on = excluded.is_on, was_on = s.was_on or excluded.was_on, exempt = excluded.exempt;`

/** The names of the indexes whose values are claimed. Every region stores the hashes of these values. */
export async function claimedIndexNames(db: Database): Promise<string[]> {
  if ((await readClaimSettings(db))?.isOn !== true) return []
  return (await value<string[]>(db, 'select array(select name from meridian.claimed_index order by 1)')) ?? []
}
