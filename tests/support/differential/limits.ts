// The permanent refusals that the manual lists. Any other one fails the differential test.

import type { Answer } from './client.ts'

interface Listing {
  /** Matches the SQLSTATE, the message and the hint, joined by spaces. */
  readonly error: RegExp
  /** A path from `docs/postgres`. */
  readonly page: string
  /** The words with which that page lists the refusal. */
  readonly words: string
}

export const LIMITS = {
  'two owners': {
    error:
      /two tenants that have different owners|may own: it does not name tenants of one owner|its transaction has written or locked rows here|a tenant that is not at the home|^25001 .* too late/,
    page: '../reference/refusals.md',
    words: '# two-owners',
  },
  'local table': {
    error: /^0A000 .*uses (a|the) local table/,
    page: '../reference/refusals.md',
    words: '# tied-to-region',
  },
  'text after commit': {
    error: /^0A000 .*(goes on after the end of a transaction|may go on after a commit|rolls back to a savepoint from)/,
    page: 'global-tables.md',
    words: 'in the same query string',
  },
  'hidden reason': {
    error: /^0A000 .*the home has refused the global rows .* under READ COMMITTED/,
    page: 'global-tables.md',
    words: 'may only say that the home has refused the global rows',
  },
  'unclear tenant': {
    error: /^0A000 .*cannot tell for which tenant/,
    page: 'proxy.md',
    words: 'computes the tenant and goes on to use rows',
  },
  'no replay': {
    error: /^0A000 .*cannot be replayed there/,
    page: 'proxy.md',
    words: 'had a statement canceled',
  },
  'old snapshot': {
    error: /^0A000 .*the snapshot of this transaction may lack rows/,
    page: '../reference/refusals.md',
    words: '# old-snapshot',
  },
  'no complete copy': {
    error: /^0A000 .*(keeps no copy of some tenants|the home has no copy of its tenant)/,
    page: '../reference/refusals.md',
    words: '# no-complete-copy',
  },
  'portal with a setting': {
    error: /^0A000 .*takes its tenant from a setting/,
    page: 'statements.md',
    words: 'A cursor or portal reads the setting',
  },
  'last id': { error: /^55000 .*not yet defined/, page: 'proxy.md', words: 'fail until the next `nextval()`' },
} as const satisfies Record<string, Listing>
export type Limit = keyof typeof LIMITS

/** Whether the manual tells the application to run the transaction again after this error. */
export const isTemporary = ({ text }: Answer): boolean => ['40001', '57P01', '57P03'].includes(text)

export const limitOf = ({ text, message, hint }: Answer): Limit | undefined =>
  (Object.keys(LIMITS) as Limit[]).find((limit) => LIMITS[limit].error.test(`${text} ${message} ${hint}`))
