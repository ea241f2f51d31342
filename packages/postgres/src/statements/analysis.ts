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
import { queueTenantOf } from './queue.ts'
import { replayPrefixOf } from './replay-prefix.ts'
import { insertsGlobalRow, isRepeatable } from './results.ts'
import type { Shaped } from './shape.ts'
import { Walk } from './walk.ts'
import { spend } from './work-limit.ts'

// Parses an SQL statement and describes what it can read, write and lock. The proxy uses this description, `StatementAnalysis`,
// to choose the database that runs the statement, or to refuse it. `Analyzer` (`analyzer.ts`) calls `judge` when its cache lacks
// the statement's shape: the SQL text with placeholders for its literals.
//
// Each tenant has one owner, the only database that may write its rows. Triggers, called the fence, enforce that. Other databases
// may have a copy, a replica that can lag. Global tables belong to no tenant, and only one database, the home, writes them.
//
// The main result is the `Confinement`, which says whose rows the statement can reach (`reach`), and which of its literals or
// parameters name those tenants (`pins`). A use is one mention of a table, and each use of a tenant table needs a pin. Examples:
//
// - `select * from orders where tenant_id = $1` is `pinned`: `$1` is the tenant.
// - `select * from orders where id = $1` is `keyed`: `$1` is a unique key, whose tenant the proxy must look up.
// - `select * from orders` is `open`: it may reach any tenant, and `why` has the reason.
// - `select * from users`, on a global table, has the reach `none`.
//
// The catalog is the analyzer's snapshot of the schema. `Effects` collects what a statement does, including the views, functions
// and triggers that it runs. `Findings` collects its uses of tenant tables, and the conditions on them.

await loadModule()

/** The facts that hold for every statement of one shape, whatever its literals and parameters are. */
export interface StatementAnalysis extends Confinement {
  /** The text without its literals and comments. Empty if they could not be told from the rest. */
  readonly shape: string
  /**
   * A narrower confinement that depends on the session, as for `where tenant_id = current_setting('app.tenant')::bigint`.
   * Before the proxy uses it, it runs some queries in the session, which must each return a row: those in `conditions`, which
   * check that unknown tables are temporary, and those that read the settings of its pins.
   */
  readonly bySettings?: (Confinement & Pick<StatementAnalysis, 'unproven' | 'needsLatest'>) | undefined
  /**
   * The kinds of tables that the statement uses in any way. Beside tenant and global tables, there are two unreplicated kinds:
   * shared tables, which the user fills alike in every region, and local ones, which have each region's own rows.
   */
  readonly touches: ReadonlySet<TableKind>
  readonly writes: ReadonlySet<TableKind>
  /** The kinds of tables that the statement locks, by `FOR UPDATE` and the like. */
  readonly locks: ReadonlySet<TableKind>
  /** What ties the statement to one database, as a phrase that continues "This statement", such as `uses NOTIFY`. */
  readonly regional: string | undefined
  /**
   * The features that the statement uses and that each database has for itself, such as advisory locks. `ids` (a call of
   * `nextval`) is listed only if the statement writes nothing, because the client then fetches the ids for a later statement.
   */
  readonly perDatabase: readonly PerDatabase[]
  /**
   * Features of that kind that the statement only may use. Each has a query (`unless`) that rules the use out if it returns a
   * row in the session. `meridian postgres inspect` ignores them when it predicts refusals.
   */
  readonly possibleUses?: readonly PossibleUse[]
  /** A relation that the statement's DDL changes, and whose name a temporary relation of the session could hide (shadow). */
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
  /** An UPDATE assigns the tenant column, though perhaps only to its present value. */
  readonly setsTenant: boolean
  /**
   * The statement may do more than its text shows, as through a function that the analyzer cannot follow. It is then open, and
   * may also write and lock more than `writes` and `locks` list.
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
   * Something that the statement does and that is not known to behave on a copy as it does at the owner. The statement then runs
   * only at the owner of a tenant, which the statement or its session must name.
   */
  readonly unproven?: string | undefined
  /** The statement's writes depend on the rows that it reads, so it may run on a copy only if that has every earlier commit. */
  readonly needsLatest?: boolean
  /** The statement updates or deletes the global rows that it finds. */
  readonly searchesGlobal?: boolean
  /** The statement uses tenant tables only as the targets of INSERT or COPY, so the fence sees each of its rows. */
  readonly onlyInserts?: boolean
  /** The statement's only use of a tenant table inserts or upserts one row, which cannot have two owners. */
  readonly insertsOneRow?: boolean
  /** The statement calls `meridian.owns`, which says if this database owns a tenant, so its result depends on where it runs. */
  readonly callsOwns?: boolean
  /** If the statement's values name no tenant: its conditions, from which the proxy builds queries (probes) that find them. */
  readonly probePlan?: ProbePlan | undefined
  /** The tenant column of the table from which the statement takes rows by SKIP LOCKED, if those confine it. See `queue.ts`. */
  readonly queueTenant?: string | undefined
  /** The tenant column of the target table, if the statement is a COPY FROM STDIN to which the proxy can add a WHERE clause. */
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

/** Matches the shape of a text that is a single DO block. In a shape, the body is an empty string. */
const ONLY_DO = /^\s*do\s*''(?:\s*language\s+plpgsql)?[\s;]*$/i
const NO_KINDS: ReadonlySet<TableKind> = new Set()

/** The analysis of a statement that cannot be parsed: it may reach any tenant. */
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
 * Returns a reason if the schema lets even a plain expression reach any tenant, as when a user-defined cast reads a tenant table.
 * Such a reason is called a doubt, and makes every statement with an expression open.
 */
export const doubtOf = (catalog: Catalog): string | undefined => implicitEffectsOf(catalog).doubt

const IMPLICIT_EFFECTS = new WeakMap<Catalog, Effects>()

/**
 * Returns the effects of the operators, casts and domains that any expression may run without naming them. An operator with a
 * `spelling` is left out, because it runs only if the text contains that spelling.
 */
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

/** `ids` stands for a call of `nextval`. It is left out if the statement also writes. */
const perDatabaseOf = ({ perDatabase, writes }: Effects): PerDatabase[] =>
  [...perDatabase].filter((use) => use !== 'ids' || writes.size === 0)

type Facts = Omit<StatementAnalysis, keyof Confinement | 'shape' | 'setsTenant' | 'isOpaque'>

/** Returns the fields of an analysis that follow from the effects alone, whatever the statement's WHERE conditions are. */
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
    // A read that calls a function such as `txid_current()` (`transactionCall`) needs the owner too, because a copy has other
    // transaction ids.
    ownerOnly: ownerOnly.get('tenant') ?? (onlyReads ? effects.transactionCall : undefined),
    homeOnly: ownerOnly.get('global'),
    // `searches` has the kinds of tables in which an UPDATE or DELETE looks for rows, and a lagging copy would miss some. A
    // write of global rows may likewise depend on the rows that the statement reads.
    needsLatest: searches.has('tenant') || (writes.has('global') && (onlyReads || ownerOnly.has('global'))),
    searchesGlobal: searches.has('global'),
  }
}

/**
 * Adds the effects of code that the parse tree does not cover, such as the body of a DO block, or the query of a PREPARE.
 *
 * @param sources the texts of that code, which are scanned for names instead of parsed. For PREPARE, it is the shape itself.
 */
export function withCode(
  analysis: StatementAnalysis,
  sources: readonly (string | undefined)[],
  catalog: Catalog,
): StatementAnalysis {
  const effects = new Effects(catalog)
  for (const source of sources) effects.follow({ source: source ?? null }, 'runs code')
  const code = factsOf(effects)
  const perDatabase = [...new Set([...analysis.perDatabase, ...code.perDatabase])]
  // For a fully analyzed statement and for PREPARE, only `perDatabase` is added. PREPARE alone runs nothing, and `judge` has
  // already analyzed what an EXECUTE in the same text runs.
  if (!analysis.isOpaque || sources[0] === analysis.shape) return { ...analysis, perDatabase }
  // A DO block is open by default. If its body can reach no tenant table, `bySettings` offers the narrower reach `none`.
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
    // If only the statement's reads are open, these pins confine the rows that it writes or locks.
    targetPins: each.targetPins?.map(replace),
  })
  return { ...mapped(analysis), bySettings: analysis.bySettings && mapped(analysis.bySettings) }
}

/** Returns a query that gives a row if the name means a temporary table without triggers, rules or policies. */
const isTemporaryTableSql = (name: string): string =>
  `select relname from pg_catalog.pg_class where oid = pg_catalog.to_regclass(${quoteText(quoteName(name))})
   and relpersistence = 't' and relkind = 'r' and not (relhastriggers or relhasrules or relrowsecurity)`

/**
 * What a query in `conditions` returns if its relation does not exist. The proxy must not keep this answer for later statements,
 * because any session may create the relation.
 */
export const MISSING_RELATION: string = '(missing relation)'

/** Like {@link isTemporaryTableSql}, but also gives a row if the name means nothing, so that the database reports that. */
const isTemporaryOrMissingSql = (name: string): string =>
  `${isTemporaryTableSql(name)}
   union all select '${MISSING_RELATION}' where pg_catalog.to_regclass(${quoteText(quoteName(name))}) is null`

/** Whether each `current_setting()` that names a tenant is sure to return the value that the session had before the statement. */
function hasSessionSettings(
  { changesSettings, overriddenSettings }: Effects,
  found: Findings,
  catalog: Catalog,
): boolean {
  // A function of the application may hide the built-in one, depending on the search path.
  if (changesSettings || (found.settingPins.size > 0 && catalog.routines.has('current_setting'))) return false
  // `settingPins` are the pins that read a setting. None may read one that a called function overrides with a SET clause.
  return !found.settingPins.values().some(({ setting }) => overriddenSettings.has(setting?.name?.toLowerCase() ?? ''))
}

/**
 * Analyzes one shape, which may have several statements.
 *
 * 1. Parse the shape, and walk the tree, which fills `effects` and `found`.
 * 2. Settle the targets: the table uses that must run at their owner, such as the table of an UPDATE.
 * 3. Derive the confinement from the conditions. A doubt, which is a reason why the statement may reach tenants that its
 *    conditions do not show, makes it open instead.
 * 4. If that does not name the tenants directly, offer the proxy two other ways to find them: `bySettings` and `probePlan`.
 *
 * @param schemaDoubt the result of {@link doubtOf} for this catalog
 */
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
    // The error may be that the analysis has exceeded its work limit, which is no syntax error. `spend` then throws it again.
    spend(0)
    return unreadable(shape, 'has a syntax error, or is nested too deeply')
  }
  // Add the effects of the application's operators, casts and domains whose names are in the text.
  if (found.hasExpressions) effects.operators(shape)
  // A stray column is a system column, such as `xmin`, whose table is unknown. It counts for each kind of table that is used.
  for (const name of found.strayColumns) for (const kind of effects.touches) effects.systemColumn(kind, name)
  // A trigger's uses of the written row's own tenant need no pin, because the fence checks that write. `removeFenced` drops them,
  // and returns true if a trigger may lock other tenants' rows.
  if (found.removeFenced()) effects.locks.add('tenant')
  // An `unproven` statement must run at an owner even if it only reads. So if it has no target, every use becomes one.
  if (effects.unproven !== undefined && found.targets.size === 0)
    for (const use of found.uses.keys()) found.targets.add(use)
  // A target is hidden if it is in code that was only scanned for names. If some targets are unknown, the known ones are not
  // enough to choose the database.
  if (effects.hasHiddenTarget || found.strayColumns.size > 0) found.targets.clear()
  // A doubt comes from code that the statement runs, or from a table that the catalog lacks.
  const codeDoubt = effects.doubt ?? (found.hasExpressions ? schemaDoubt : undefined)
  const [unknownTable] = found.unknownTables
  const doubt = codeDoubt ?? (unknownTable && `names ${unknownTable}, which is temporary, new or missing`)
  // The session can remove the second kind of doubt: these queries ask it whether each unknown table is temporary, or missing.
  // "Missing" proves nothing in a text of several statements, because an earlier one may create the relation.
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
  // When the proxy repeats a text in another database, it puts SET LOCAL commands before it. Each ends with a semicolon, so the
  // split gives their number plus one, and `isSingle` means that the client's own text is one statement.
  const isSingle = statements.length === replayPrefixOf(shape).split(';').length
  // The proxy can check in advance that DDL affects only a temporary relation (`shadowedSql`), but only for a lone command. Any
  // other command of the text or of its functions could drop that relation, or change the search path.
  const onlyChange = statements.length === 1 && effects.schemaChanges === 1 ? statements[0]?.stmt : undefined
  const onlyReads = facts.writes.size + facts.locks.size === 0 && facts.ownerOnly === undefined
  // Probes run before the text, so they would miss what an earlier statement of it writes.
  const probePlan = isLoose && isSingle && (doubt ?? unproven) === undefined ? probePlanOf(found, onlyReads) : undefined
  // Global rows may then come from a copy, for which the rules of global tables apply.
  if (probePlan?.readsGlobalRows === true || confinement.pins.some(({ orGlobal }) => orGlobal))
    effects.touches.add('global')
  return {
    shape,
    ...confinement,
    ...facts,
    // Until the session has answered the `conditions`, an unknown name may be a temporary view of a tenant table.
    unproven: unproven ?? (locked && `locks rows of ${locked}, which is a temporary view, new or missing`),
    needsLatest: needsLatest || found.writesUnknownTable,
    bySettings: maySettingsConfine
      ? { ...found.confinement(codeDoubt, found.settingPins), conditions, unproven, needsLatest }
      : undefined,
    onlyInserts: doubt === undefined && found.uses.keys().every(({ insert }) => insert !== undefined),
    insertsOneRow: doubt === undefined && found.uses.size === 1 && found.uses.keys().every(({ isOneRow }) => isOneRow),
    probePlan,
    queueTenant: confinement.reach === 'open' && (doubt ?? unproven) === undefined ? queueTenantOf(found) : undefined,
    copyTenant: doubt === undefined ? copyTenantOf(statements, [...found.uses.keys()]) : undefined,
    keepsSession: keepsSession(effects) && found.unknownTables.size === 0 && keepsSession(implicitEffectsOf(catalog)),
    insertsGlobalRow: confinement.reach === 'none' && insertsGlobalRow(statements, effects),
    isRepeatable: doubt === undefined && isRepeatable(statements, catalog),
    shadowedSql: onlyChange && shadowedSql(onlyChange, catalog),
    setsTenant: found.setsTenant,
    isOpaque: doubt !== undefined,
  }
}
