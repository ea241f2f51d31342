import { loadModule, parseSync } from 'libpg-query'
import type { Catalog, TableKind } from './catalog.ts'
import { Constants } from './constants.ts'
import { Effects } from './effects.ts'
import type { PerDatabase } from './effects.ts'
import { pinsOf } from './pins.ts'
import type { Pin } from './pins.ts'
import type { Use } from './scope.ts'
import type { Shaped } from './shape.ts'
import { Walk } from './walk.ts'

await loadModule()

/**
 * Which rows of tenants a statement can reach.
 *
 * - `none`: it uses no tenant table.
 * - `pinned`: its answer and effect would be the same without the rows of all tenants but those that its values name.
 * - `keyed`: the same, but some values are keys of rows, whose tenants must be looked up.
 * - `insert`: it only adds rows, which the fence checks. It has no pins if their tenants are new.
 * - `open`: anything else, and whatever is in doubt.
 */
export type Reach = 'none' | 'pinned' | 'keyed' | 'insert' | 'open'

/** What holds for all statements of one shape. */
export interface Verdict {
  /** The text without its literals and comments. Empty if they could not be told from the rest. */
  readonly shape: string
  readonly reach: Reach
  readonly pins: readonly Pin[]
  readonly touches: ReadonlySet<TableKind>
  readonly writes: ReadonlySet<TableKind>
  /** By `FOR UPDATE` and the like. */
  readonly locks: ReadonlySet<TableKind>
  /** What binds it to one database. It continues "This statement", as in `uses NOTIFY`. */
  readonly regional: string | undefined
  /** Ids count only if it writes nothing, so that they are drawn for a later statement. */
  readonly perDatabase: readonly PerDatabase[]
  /** An update assigns the tenant column, perhaps the value that it has. */
  readonly setsTenant: boolean
  /** It is open because it may do more than its text shows. So it may also write and lock more than is said here. */
  readonly isOpaque: boolean
  /** The parser could not read the statement. */
  readonly isUnparsed?: true
  /** It names a table or a function that the catalog lacks. */
  readonly hasUnknownName: boolean
  /** Why it is open. It continues "This statement". */
  readonly why: string | undefined
}

const NO_KINDS: ReadonlySet<TableKind> = new Set()

export const unreadable = (shape: string, why: string): Verdict => ({
  shape,
  reach: 'open',
  pins: [],
  touches: NO_KINDS,
  writes: NO_KINDS,
  locks: NO_KINDS,
  regional: undefined,
  perDatabase: [],
  setsTenant: false,
  isOpaque: true,
  isUnparsed: true,
  hasUnknownName: false,
  why,
})

/** Why every expression in this database is in doubt, if it is. */
export function doubtOf(catalog: Catalog): string | undefined {
  const effects = new Effects(catalog)
  for (const hook of catalog.everywhere) if (hook.spelling === null) effects.follow(hook, `may run ${hook.name}`)
  return effects.doubt
}

const perDatabaseOf = ({ perDatabase, writes }: Effects): PerDatabase[] =>
  [...perDatabase].filter((use) => use !== 'ids' || writes.size === 0)

/** A write ends at the owner of its rows, and so do the locks of its triggers. */
const locksOf = ({ writes, locks, locksOfCode }: Effects): ReadonlySet<TableKind> =>
  writes.has('tenant') ? locks : locks.union(locksOfCode)

/** Adds the effects of code whose statements the verdict does not show, as that of DO and PREPARE. */
export function withCode(verdict: Verdict, sources: readonly (string | undefined)[], catalog: Catalog): Verdict {
  const effects = new Effects(catalog)
  for (const source of sources) effects.follow({ source: source ?? null }, 'runs code')
  const perDatabase = [...new Set([...verdict.perDatabase, ...perDatabaseOf(effects)])]
  // PREPARE alone locks nothing.
  return { ...verdict, perDatabase, locks: verdict.isOpaque ? verdict.locks.union(locksOf(effects)) : verdict.locks }
}

function whyLoose({ table: { label, tenant, columns }, insert }: Use): string {
  if (insert === 'blind') return `may conflict with a row of any tenant in ${label}`
  const column = columns.has(tenant ?? '') ? tenant : 'its parent'
  if (insert !== undefined) return `adds rows to ${label} without a plain value for ${column}`
  return `does not confine ${label} to a tenant, by ${column} or by a key`
}

/** @param standing from {@link doubtOf} */
export function judge(shaped: Shaped, catalog: Catalog, standing: string | undefined): Verdict {
  const { shape } = shaped
  const effects = new Effects(catalog)
  let walk: Walk
  try {
    const statements = shape.trim() === '' ? [] : (parseSync(shape).stmts ?? [])
    walk = new Walk(effects, new Constants(shaped, statements))
    for (const { stmt } of statements) if (stmt !== undefined) walk.statement(stmt)
  } catch {
    return unreadable(shape, 'has a syntax error, or is nested too deeply')
  }
  if (walk.hasExpressions) effects.operators(shape)
  const { touches, writes, regional, hasUnknownName } = effects
  const perDatabase = perDatabaseOf(effects)
  const locks = locksOf(effects)
  const { uses, setsTenant } = walk
  const doubt = effects.doubt ?? (walk.hasExpressions ? standing : undefined)
  const byUse = pinsOf(walk.equalities)
  const loose = uses.filter((use) => !byUse.has(use))
  const onlyAdds = uses.every(({ insert }) => insert === 'plain')
  const [cause] = uses.every(({ isSignUp }) => isSignUp) ? [] : loose
  const why = doubt ?? (cause && whyLoose(cause))
  const pins = why === undefined && loose.length === 0 ? [...new Set(byUse.values())] : []
  const confined = onlyAdds ? 'insert' : pins.some(({ key }) => key) ? 'keyed' : 'pinned'
  const reach = why === undefined ? (uses.length === 0 ? 'none' : confined) : 'open'
  const isOpaque = doubt !== undefined
  return {
    shape,
    reach,
    pins,
    touches,
    writes,
    locks,
    regional,
    perDatabase,
    setsTenant,
    isOpaque,
    hasUnknownName,
    why,
  }
}
