// What an operator can do about a statement that needs another region, or is refused. `adviser.ts` works out the remedies that
// depend on the schema. This file has the others, which follow from the cause alone.

import type { RefusalText } from '../db/refusal-text.ts'
import { REFUSALS } from '../routing/reasons.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'

/** A remedy has names of the schema, and no values, so it may leave its region. */
export interface Remedy {
  readonly kind: 'directory' | 'foreign-key' | 'parent' | 'index' | 'tenant-condition' | 'none' | 'other'
  /** Whole sentences. */
  readonly text: string
  /** The tables to make directory tables, with the columns that every region would then store. */
  readonly tables: { readonly name: string; readonly columns: string[] }[]
  /** The statement that adds the key or the index. */
  readonly sql: string
  /** The table that should get another parent, and all its `via` columns then. */
  readonly child?: { readonly name: string; readonly via: string[] }
}

export const remedy = (
  kind: Remedy['kind'],
  text: string,
  more?: Partial<Pick<Remedy, 'tables' | 'sql' | 'child'>>,
): Remedy => ({
  kind,
  text,
  tables: [],
  sql: '',
  ...more,
})

/** The needs, routes and refusals whose cause is that the proxy cannot tell a statement's tenants. */
const OF_ROWS: ReadonlySet<string> = new Set([
  'complete-copy',
  'row-in-copy',
  'rows-of-one-owner',
  'needs-complete-copy',
  'asks-all-owners',
  'awaits-all-owners',
  'awaits-row',
  'needs-one-owner',
  'no-complete-copy',
  'read-after-write',
  'read-tied-to-region',
  'write-needs-all-tenants',
  'old-snapshot',
  'copy-is-late',
  'complete-copy-is-late',
  'probe-unanswered',
])

/** These have the same cause if the statement may reach any tenant. */
const OF_OWNER: ReadonlySet<string> = new Set([
  'one-owner',
  'writes-tenant',
  'owner-must-run',
  'no-local-copy',
  'needs-tenant-copies',
])

/** Whether the remedy for a need, route or refusal of this name depends on the statement's conditions. */
export const isAboutRows = (cause: string, { touches, reach, unproven }: StatementAnalysis): boolean =>
  touches.has('tenant') && unproven === undefined && (OF_ROWS.has(cause) || (OF_OWNER.has(cause) && reach === 'open'))

const AT_OWNER = "Send the tenant's requests to the proxy of its own region, or move the tenant to its clients."
const AT_HOME = 'Only the home can run it. If it is frequent, move the home to its clients.'
const SPLIT = 'Split the transaction, so that the part for the tenant stands alone.'
const OTHERS: Readonly<Record<string, string>> = {
  'writes-tenant': AT_OWNER,
  'owner-must-run': AT_OWNER,
  'no-local-copy': AT_OWNER,
  'needs-tenant-copies':
    'Each call waits for a round trip. If it is frequent, keep its tenants in one region, or make its tables directory tables.',
  'awaits-owner': AT_OWNER,
  'awaits-home': 'See meridian status for why this database has lost its right to read global rows.',
  'awaits-snapshot': 'Name the tenant first, by SET LOCAL meridian.key, or use READ COMMITTED.',
  'late-local-copy': 'See meridian status for the lag of the copy, or allow older rows with meridian.max_age.',
  'takes-turn': 'Run a worker in each region, so that it finds its work there.',
  'writes-global-rows': AT_HOME,
  'locks-global-rows': AT_HOME,
  'needs-home': AT_HOME,
  'one-owner': 'Name the tenant that it works for, by SET LOCAL meridian.key.',
  'tenant-at-home': SPLIT,
  'tenant-with-home': SPLIT,
  'mixed-write': SPLIT,
  'at-home': 'Run it in a session at the home, or see meridian.regional.',
  'owner-at-home': 'Run it in a session at the home, or see meridian.regional.',
}

/** Returns the remedy that the name of a need, route or refusal implies. */
export function remedyByCause(cause: string): Remedy {
  const refusals: Readonly<Partial<Record<string, RefusalText>>> = REFUSALS
  const text = OTHERS[cause] ?? refusals[cause]?.remedy ?? refusals[cause]?.hint
  return remedy('other', text?.replaceAll('`', '') ?? 'Confine each tenant table to one tenant in WHERE.')
}
