import { loadModule, parseSync } from 'libpg-query'
import { quoteName, quoteText } from '../db/quoting.ts'
import type { Catalog, TableKind } from './catalog.ts'
import { Constants } from './constants.ts'
import { Effects } from './effects.ts'
import type { PerDatabase } from './effects.ts'
import { Findings } from './findings.ts'
import type { Confinement } from './findings.ts'
import type { Pin } from './pins.ts'
import type { Shaped } from './shape.ts'
import { Walk } from './walk.ts'

await loadModule()

/** What holds for all statements of one shape. */
export interface Verdict extends Confinement {
  /** The text without its literals and comments. Empty if they could not be told from the rest. */
  readonly shape: string
  /** A narrower confinement, which holds in a session where its conditions and all `settingQueries` of its pins give a value. */
  readonly bySettings?: Confinement | undefined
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
  /** Why only their owner can answer for the tenant rows that it reads, as in `reads the system column xmin`. */
  readonly ownerOnly?: string | undefined
  /** Why only the home can answer it, as in `uses the materialized view totals`. */
  readonly homeOnly?: string | undefined
  /** What it does that the allow-list lacks. It then runs only at the owner of a tenant that it or its session names. */
  readonly unproven?: string | undefined
  /** What it writes depends on the tenant rows that it finds, so a copy must have every commit from before the statement. */
  readonly needsLatest?: boolean
  /** It updates or deletes the global rows that it finds. */
  readonly searchesGlobal?: boolean
  /** It uses tenant tables only as the targets of INSERT or COPY, so the fence sees each of its rows. */
  readonly onlyInserts?: boolean
  /** The names of the local tables that it uses, in lower case and without schema. */
  readonly localNames?: readonly string[]
  /** It may change a setting or the role of its session. */
  readonly changesSettings?: boolean
}

const ONLY_DO = /^\s*do\s*''(?:\s*language\s+plpgsql)?[\s;]*$/i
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

type Facts = Omit<Verdict, keyof Confinement | 'shape' | 'setsTenant' | 'isOpaque'>

/** Returns the part of a verdict that does not depend on the conditions of its statement. */
export function factsOf(effects: Effects): Facts {
  const { touches, writes, locks, searches, ownerOnly, regional, unproven, hasUnknownName, changesSettings } = effects
  const onlyReads = touches.has('tenant') && !writes.has('tenant')
  return {
    touches,
    writes,
    locks,
    regional,
    unproven,
    hasUnknownName,
    changesSettings,
    perDatabase: perDatabaseOf(effects),
    localNames: [...effects.localNames],
    ownerOnly: ownerOnly.get('tenant') ?? (onlyReads ? effects.transactionCall : undefined),
    homeOnly: ownerOnly.get('global'),
    needsLatest: searches.has('tenant') || (writes.has('global') && (onlyReads || ownerOnly.has('global'))),
    searchesGlobal: searches.has('global'),
  }
}

/** Adds the effects of code whose statements the verdict does not show, as that of DO and PREPARE. */
export function withCode(verdict: Verdict, sources: readonly (string | undefined)[], catalog: Catalog): Verdict {
  const effects = new Effects(catalog)
  for (const source of sources) effects.follow({ source: source ?? null }, 'runs code')
  const code = factsOf(effects)
  const perDatabase = [...new Set([...verdict.perDatabase, ...code.perDatabase])]
  // PREPARE alone runs nothing, and the walk has analyzed what an EXECUTE in the same text runs.
  if (!verdict.isOpaque || sources[0] === verdict.shape) return { ...verdict, perDatabase }
  const usesNoTenant = ONLY_DO.test(verdict.shape) && (effects.doubt ?? doubtOf(catalog)) === undefined
  return {
    ...verdict,
    bySettings: usesNoTenant ? { reach: 'none', pins: [], why: undefined } : undefined,
    perDatabase,
    locks: verdict.locks.union(code.locks),
    localNames: [...(verdict.localNames ?? []), ...effects.localNames],
    ownerOnly: verdict.ownerOnly ?? code.ownerOnly,
    homeOnly: verdict.homeOnly ?? code.homeOnly,
    unproven: verdict.unproven ?? code.unproven,
    needsLatest: verdict.needsLatest === true || code.needsLatest === true,
  }
}

/** Returns the verdict with each of its pins replaced. */
export function mapPins(verdict: Verdict, replace: (pin: Pin) => Pin): Verdict {
  const mapped = <T extends Confinement>(each: T): T => ({
    ...each,
    pins: each.pins.map(replace),
    targetPins: each.targetPins?.map(replace),
  })
  return { ...mapped(verdict), bySettings: verdict.bySettings && mapped(verdict.bySettings) }
}

/** Returns a query that gives a row if the name means a temporary table without triggers, rules or policies. */
const isTemporaryTableSql = (name: string): string =>
  `select relname from pg_catalog.pg_class where oid = pg_catalog.to_regclass(${quoteText(quoteName(name))})
   and relpersistence = 't' and relkind = 'r' and not (relhastriggers or relhasrules or relrowsecurity)`

/** @param standing from {@link doubtOf} */
export function judge(shaped: Shaped, catalog: Catalog, standing: string | undefined): Verdict {
  const { shape } = shaped
  const [effects, found] = [new Effects(catalog), new Findings()]
  try {
    const statements = shape.trim() === '' ? [] : (parseSync(shape).stmts ?? [])
    const walk = new Walk(catalog, effects, found, { constants: new Constants(shaped, statements), hasPolicies: true })
    for (const [at, { stmt }] of statements.entries())
      if (stmt !== undefined) walk.statement(stmt, at === statements.length - 1)
  } catch {
    return unreadable(shape, 'has a syntax error, or is nested too deeply')
  }
  if (found.hasExpressions) effects.operators(shape)
  for (const name of found.strayColumns) for (const kind of effects.touches) effects.systemColumn(kind, name)
  if (found.removeFenced()) effects.locks.add('tenant')
  if (effects.unproven !== undefined && found.targets.size === 0)
    for (const use of found.uses.keys()) found.targets.add(use)
  if (effects.hasHiddenTarget || found.strayColumns.size > 0) found.targets.clear()
  const codeDoubt = effects.doubt ?? (found.hasExpressions ? standing : undefined)
  const [unknownTable] = found.unknownTables
  const doubt = codeDoubt ?? (unknownTable && `names ${unknownTable}, which is temporary, new or missing`)
  const conditions = [...found.unknownTables].map(isTemporaryTableSql)
  const confinement = found.confinement(doubt)
  const isLoose = confinement.reach === 'open' || confinement.pins.some(({ key }) => key)
  // The proxy asks for the settings before the statement runs, so a statement that changes them cannot rely on them.
  const maySettingsConfine = isLoose && found.settingPins.size + conditions.length > 0 && !effects.changesSettings
  return {
    shape,
    ...confinement,
    ...factsOf(effects),
    bySettings: maySettingsConfine ? { ...found.confinement(codeDoubt, found.settingPins), conditions } : undefined,
    onlyInserts: doubt === undefined && found.uses.keys().every(({ insert }) => insert !== undefined),
    setsTenant: found.setsTenant,
    isOpaque: doubt !== undefined,
  }
}
