import { loadModule, parseSync } from 'libpg-query'
import type { RawStmt } from 'libpg-query'
import { quoteName, quoteText } from '../db/quoting.ts'
import type { Catalog, TableKind } from './catalog.ts'
import { Constants } from './constants.ts'
import { copyTenantOf } from './copy-tenant.ts'
import { Effects } from './effects.ts'
import type { PerDatabase, PossibleUse } from './effects.ts'
import { Findings } from './findings.ts'
import type { Confinement } from './findings.ts'
import type { Pin } from './pins.ts'
import { shadowedSql } from './place.ts'
import { probePlanOf } from './probe-plan.ts'
import type { ProbePlan } from './probe-plan.ts'
import { replayPrefixOf } from './replay-prefix.ts'
import { insertsGlobalRow, isRepeatable } from './results.ts'
import type { Shaped } from './shape.ts'
import { Walk } from './walk.ts'
import { spend } from './work-limit.ts'

// Parses a statement and assembles its analysis, by which the proxy chooses a database or refuses it.
// `Analyzer` calls `judge` once for each shape: an SQL text with placeholders for its literals.
//
// Pins are the values that confine a statement to certain tenants; one that may reach any tenant is open. A tenant's
// owner is the only database that may write it, which triggers (the fence) enforce. Others may have a copy. The home is
// the database that writes the global tables.

await loadModule()

/** What holds for all statements of one shape. */
export interface StatementAnalysis extends Confinement {
  /** The text without its literals and comments. Empty if they could not be told from the rest. */
  readonly shape: string
  /** A narrower confinement, which holds in a session where its conditions and all `settingQueries` of its pins give a value. */
  readonly bySettings?: (Confinement & Pick<StatementAnalysis, 'unproven' | 'needsLatest'>) | undefined
  readonly touches: ReadonlySet<TableKind>
  readonly writes: ReadonlySet<TableKind>
  /** The kinds of tables that the statement locks, by `FOR UPDATE` and the like. */
  readonly locks: ReadonlySet<TableKind>
  /** What ties the statement to one database, as a phrase that continues "This statement", such as `uses NOTIFY`. */
  readonly regional: string | undefined
  /**
   * What the statement uses that databases do not share. `ids` counts only without a write: they are then for later
   * use.
   */
  readonly perDatabase: readonly PerDatabase[]
  /** Further such uses, which only the database can rule out. Forecasts assume that it does. */
  readonly possibleUses?: readonly PossibleUse[]
  /** A relation whose definition the statement changes, and whose name may also mean a temporary one. */
  readonly shadowableName?: string | undefined
  /** A query that gives a row if the statement is certain to change only temporary relations, and so not the schema. */
  readonly shadowedSql?: string | undefined
  /** The statement creates, alters or drops a role. It then has a reason in `homeOnly` too. */
  readonly changesRoles?: boolean
  /** The statement is COMMIT PREPARED, which may commit any write. */
  readonly commitsPrepared?: boolean
  /** The statement inserts a global row unless it fails, and does nothing else. Only the home could accept it. */
  readonly insertsGlobalRow?: boolean
  /** The statement has the same result in each database that has the same tenant and global rows, at any time. */
  readonly isRepeatable?: boolean
  /** An update assigns the tenant column, perhaps the value that it has. */
  readonly setsTenant: boolean
  /**
   * The statement is open because it may do more than its text shows. It may also write and lock more than is listed.
   */
  readonly isOpaque: boolean
  /** The parser could not read the statement. */
  readonly isUnparsed?: true
  /** The statement names a table or a function that the catalog lacks. */
  readonly hasUnknownName: boolean
  /** Why only the owner can serve the statement's reads of tenant rows, as in `reads the system column xmin`. */
  readonly ownerOnly?: string | undefined
  /** Why only the home can serve the statement, as in `uses the materialized view totals`. */
  readonly homeOnly?: string | undefined
  /**
   * What the statement does that is not known to be safe on a copy. It then runs only at the owner of a tenant that it
   * or its session names.
   */
  readonly unproven?: string | undefined
  /** The statement's writes depend on the tenant rows that it finds, so a copy must have every earlier commit. */
  readonly needsLatest?: boolean
  /** The statement updates or deletes the global rows that it finds. */
  readonly searchesGlobal?: boolean
  /** The statement uses tenant tables only as the targets of INSERT or COPY, so the fence sees each of its rows. */
  readonly onlyInserts?: boolean
  /** The statement's only use of a tenant table inserts or upserts one row, which cannot have two owners. */
  readonly insertsOneRow?: boolean
  /** The statement calls `meridian.owns`, which describes the database that runs it. */
  readonly callsOwns?: boolean
  /** The conditions by which queries can find the statement's tenants, if its values do not name them. */
  readonly probePlan?: ProbePlan | undefined
  /** The tenant column of a COPY FROM STDIN to which a WHERE clause can be added. */
  readonly copyTenant?: string | undefined
  /** The names of the local (unreplicated) tables that the statement uses, in lower case and without schema. */
  readonly localNames?: readonly string[]
  /** The statement may change a setting or the role of its session. */
  readonly changesSettings?: boolean
  /**
   * Once its transaction has ended, the statement and all code that it runs have left the session unchanged. The exceptions
   * are the values of `currval()`, and custom settings that a SET LOCAL in its own text has defined.
   */
  readonly keepsSession?: boolean
  /** The statement may leave a cursor open. A `held` cursor is one WITH HOLD. */
  readonly opensCursor?: 'plain' | 'held' | undefined
  /** The statement may fetch from a cursor that an earlier one has opened. */
  readonly readsCursor?: boolean
}

const ONLY_DO = /^\s*do\s*''(?:\s*language\s+plpgsql)?[\s;]*$/i
const NO_KINDS: ReadonlySet<TableKind> = new Set()

export const unreadable = (shape: string, why: string): StatementAnalysis => ({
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

/**
 * Returns why any expression in this database may reach any tenant, if so: a cast may read a tenant table, for example.
 */
export const doubtOf = (catalog: Catalog): string | undefined => implicitEffectsOf(catalog).doubt

const IMPLICIT_EFFECTS = new WeakMap<Catalog, Effects>()

/** Returns the effects of the operators, casts and domains that any expression may run without naming them. */
function implicitEffectsOf(catalog: Catalog): Effects {
  const known = IMPLICIT_EFFECTS.get(catalog)
  if (known !== undefined) return known
  const effects = new Effects(catalog)
  for (const hook of catalog.everywhere) if (hook.spelling === null) effects.follow(hook, `may run ${hook.name}`)
  IMPLICIT_EFFECTS.set(catalog, effects)
  return effects
}

const keepsSession = ({ changesSession, hasUnknownName, opensCursor }: Effects): boolean =>
  !changesSession && !hasUnknownName && opensCursor !== 'held'

const perDatabaseOf = ({ perDatabase, writes }: Effects): PerDatabase[] =>
  [...perDatabase].filter((use) => use !== 'ids' || writes.size === 0)

type Facts = Omit<StatementAnalysis, keyof Confinement | 'shape' | 'setsTenant' | 'isOpaque'>

/** Returns the part of an analysis that does not depend on the conditions of its statement. */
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
    callsOwns: effects.callsOwns,
    opensCursor: effects.opensCursor,
    readsCursor: effects.readsCursor,
    perDatabase: perDatabaseOf(effects),
    possibleUses: effects.possibleUses,
    shadowableName: effects.shadowableName,
    changesRoles: effects.changesRoles,
    commitsPrepared: effects.commitsPrepared,
    localNames: [...effects.localNames],
    ownerOnly: ownerOnly.get('tenant') ?? (onlyReads ? effects.transactionCall : undefined),
    homeOnly: ownerOnly.get('global'),
    needsLatest: searches.has('tenant') || (writes.has('global') && (onlyReads || ownerOnly.has('global'))),
    searchesGlobal: searches.has('global'),
  }
}

/** Adds the effects of code whose statements the analysis does not show, as that of DO and PREPARE. */
export function withCode(
  analysis: StatementAnalysis,
  sources: readonly (string | undefined)[],
  catalog: Catalog,
): StatementAnalysis {
  const effects = new Effects(catalog)
  for (const source of sources) effects.follow({ source: source ?? null }, 'runs code')
  const code = factsOf(effects)
  const perDatabase = [...new Set([...analysis.perDatabase, ...code.perDatabase])]
  // PREPARE alone runs nothing, and the walk has analyzed what an EXECUTE in the same text runs.
  if (!analysis.isOpaque || sources[0] === analysis.shape) return { ...analysis, perDatabase }
  const usesNoTenant = ONLY_DO.test(analysis.shape) && (effects.doubt ?? doubtOf(catalog)) === undefined
  return {
    ...analysis,
    bySettings: usesNoTenant ? { reach: 'none', pins: [], why: undefined } : undefined,
    perDatabase,
    possibleUses: [...(analysis.possibleUses ?? []), ...effects.possibleUses],
    shadowableName: analysis.shadowableName ?? effects.shadowableName,
    changesRoles: analysis.changesRoles === true || effects.changesRoles,
    locks: analysis.locks.union(code.locks),
    changesSettings: analysis.changesSettings === true || effects.changesSettings,
    readsCursor: analysis.readsCursor === true || effects.readsCursor,
    localNames: [...(analysis.localNames ?? []), ...effects.localNames],
    ownerOnly: analysis.ownerOnly ?? code.ownerOnly,
    homeOnly: analysis.homeOnly ?? code.homeOnly,
    unproven: analysis.unproven ?? code.unproven,
    needsLatest: analysis.needsLatest === true || code.needsLatest === true,
  }
}

/** Returns the analysis with each of its pins replaced. */
export function mapPins(analysis: StatementAnalysis, replace: (pin: Pin) => Pin): StatementAnalysis {
  const mapped = <T extends Confinement>(each: T): T => ({
    ...each,
    pins: each.pins.map(replace),
    targetPins: each.targetPins?.map(replace),
  })
  return { ...mapped(analysis), bySettings: analysis.bySettings && mapped(analysis.bySettings) }
}

/** Returns a query that gives a row if the name means a temporary table without triggers, rules or policies. */
const isTemporaryTableSql = (name: string): string =>
  `select relname from pg_catalog.pg_class where oid = pg_catalog.to_regclass(${quoteText(quoteName(name))})
   and relpersistence = 't' and relkind = 'r' and not (relhastriggers or relhasrules or relrowsecurity)`

/** The result of a condition for a relation that does not exist. It holds for one statement only. */
export const MISSING_RELATION: string = '(missing relation)'

/** Like {@link isTemporaryTableSql}, but also gives a row if the name means nothing, so that the database reports that. */
const isTemporaryOrMissingSql = (name: string): string =>
  `${isTemporaryTableSql(name)}
   union all select '${MISSING_RELATION}' where pg_catalog.to_regclass(${quoteText(quoteName(name))}) is null`

/** Whether the statement's settings have the values of its session wherever it reads them. */
function hasSessionSettings(
  { changesSettings, overriddenSettings }: Effects,
  found: Findings,
  catalog: Catalog,
): boolean {
  // A function of the application may hide the built-in one, depending on the search path.
  if (changesSettings || (found.settingPins.size > 0 && catalog.routines.has('current_setting'))) return false
  return !found.settingPins.values().some(({ setting }) => overriddenSettings.has(setting?.name?.toLowerCase() ?? ''))
}

/** Analyzes the statements of one shape. @param schemaDoubt the result of {@link doubtOf} for this catalog */
export function judge(shaped: Shaped, catalog: Catalog, schemaDoubt: string | undefined): StatementAnalysis {
  const { shape } = shaped
  const [effects, found] = [new Effects(catalog), new Findings()]
  let statements: RawStmt[]
  try {
    statements = shape.trim() === '' ? [] : (parseSync(shape).stmts ?? [])
    const walk = new Walk(catalog, effects, found, { constants: new Constants(shaped, statements), hasPolicies: true })
    for (const [at, { stmt }] of statements.entries())
      if (stmt !== undefined) walk.statement(stmt, at === statements.length - 1)
  } catch {
    // An exceeded limit of steps is no syntax error, so this throws it again.
    spend(0)
    return unreadable(shape, 'has a syntax error, or is nested too deeply')
  }
  if (found.hasExpressions) effects.operators(shape)
  for (const name of found.strayColumns) for (const kind of effects.touches) effects.systemColumn(kind, name)
  // This drops the table uses in triggers that the fence checks anyway. It returns true if a trigger may lock other tenants'
  // rows.
  if (found.removeFenced()) effects.locks.add('tenant')
  // Targets are the table uses that must run at their owner. If some are unknown, the known ones cannot choose the database.
  if (effects.unproven !== undefined && found.targets.size === 0)
    for (const use of found.uses.keys()) found.targets.add(use)
  if (effects.hasHiddenTarget || found.strayColumns.size > 0) found.targets.clear()
  // A doubt is a reason why the statement may reach tenants that its conditions do not show. Any doubt makes it open.
  const codeDoubt = effects.doubt ?? (found.hasExpressions ? schemaDoubt : undefined)
  const [unknownTable] = found.unknownTables
  const doubt = codeDoubt ?? (unknownTable && `names ${unknownTable}, which is temporary, new or missing`)
  // An earlier statement of the same text may create a relation that is missing now.
  const conditions = [...found.unknownTables].map(/;\s*\S/.test(shape) ? isTemporaryTableSql : isTemporaryOrMissingSql)
  const confinement = found.confinement(doubt)
  // The statement is loose if it names no tenants, or names some only by the keys of rows, as in `WHERE id = 7`.
  const isLoose = confinement.reach === 'open' || confinement.pins.some(({ key }) => key)
  // The proxy asks for the settings before the statement runs, so a statement that changes them cannot rely on them.
  const maySettingsConfine =
    isLoose && found.settingPins.size + conditions.length > 0 && hasSessionSettings(effects, found, catalog)
  const facts = factsOf(effects)
  const { unproven, needsLatest = false } = facts
  const { lockedUnknownTable: locked } = found
  // A proxy puts SET LOCAL commands before a text that it runs again in another database. They do not count as statements. Each
  // ends with a semicolon, so the split gives their number plus one.
  const isSingle = statements.length === replayPrefixOf(shape).split(';').length
  // Any other command of the text or of its functions could drop the temporary relation, or change the search path.
  const onlyChange = statements.length === 1 && effects.schemaChanges === 1 ? statements[0]?.stmt : undefined
  return {
    shape,
    ...confinement,
    ...facts,
    // Unless the conditions hold, an unknown name may be a temporary view of a tenant table.
    unproven: unproven ?? (locked && `locks rows of ${locked}, which is a temporary view, new or missing`),
    needsLatest: needsLatest || found.writesUnknownTable,
    bySettings: maySettingsConfine
      ? { ...found.confinement(codeDoubt, found.settingPins), conditions, unproven, needsLatest }
      : undefined,
    onlyInserts: doubt === undefined && found.uses.keys().every(({ insert }) => insert !== undefined),
    insertsOneRow: doubt === undefined && found.uses.size === 1 && found.uses.keys().every(({ isOneRow }) => isOneRow),
    // Probes run before the text, so they would miss what an earlier statement of it writes.
    probePlan: isLoose && isSingle && (doubt ?? unproven) === undefined ? probePlanOf(found) : undefined,
    copyTenant: doubt === undefined ? copyTenantOf(statements, [...found.uses.keys()]) : undefined,
    keepsSession: keepsSession(effects) && found.unknownTables.size === 0 && keepsSession(implicitEffectsOf(catalog)),
    insertsGlobalRow: confinement.reach === 'none' && insertsGlobalRow(statements, effects),
    isRepeatable: doubt === undefined && isRepeatable(statements, catalog),
    shadowedSql: onlyChange && shadowedSql(onlyChange, catalog),
    setsTenant: found.setsTenant,
    isOpaque: doubt !== undefined,
  }
}
