import { codeOf, counted, messageOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { isMarked } from '../db/own-statements.ts'
import { quoteName } from '../db/quoting.ts'
import { findOriginalState } from '../stored/original-state.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import { Analyzer } from '../statements/analyzer.ts'
import { UNLISTED_CATALOG_SQL } from '../statements/catalog-sql.ts'
import { parseCatalog } from '../statements/catalog.ts'
import { missingIndexes } from './missing-keys.ts'
import { needsOf } from './need.ts'
import type { Need, Needed } from './need.ts'
import { shownText } from './seen.ts'

// Predicts for `meridian postgres inspect` which of an application's statements would stop working once its tenants are spread
// over regions. It runs the proxy's analyzer and routing function over `pg_stat_statements`. A statement's need is what it
// requires of the placement of tenants: `select * from jobs for update`, for example, needs one database to own them all.
//
// A tenant's owner is the one database that may write it. A restriction keeps a tenant's rows out of some regions. A shape is a
// statement's text without its literals, and its `reach` is `none` if it uses no tenant table.

export interface RankedStatement extends Pick<Needed, 'route'> {
  /** The statement without its literals and comments. */
  readonly text: string
  readonly calls: number
  /** What the statement requires. Null in the list `review`. */
  readonly need: Need | null
  /** The reason, as a phrase that continues "This statement". */
  readonly why: string
}

/** What will become of the statements that a database has run, in sessions that name no tenant. The most frequent are first. */
export interface Forecast {
  /** What could not be seen, and what to do about that. The lists are complete only if this is empty. */
  readonly unknown: readonly string[]
  /** The total calls of all statements that may use a tenant table. */
  readonly calls: number
  /** When PostgreSQL began to count. */
  readonly since: string | null
  /** Statements that may be refused once tenants have different owner regions. */
  readonly refusedAfterMove: readonly RankedStatement[]
  /** Statements that may be refused once a region no longer has a copy of every tenant, even if another region has one. */
  readonly refusedAfterRestriction: readonly RankedStatement[]
  /**
   * Statements that such a region forwards to an owner with a copy of every tenant. They are refused if there is none. For one
   * with the route `probed`, the proxy can instead ask all owners for its rows, so it is refused only if they have two owners.
   */
  readonly forwardedAfterRestriction: readonly RankedStatement[]
  /** Statements that need a current copy of all tenants, and so wait while another region is unreachable. */
  readonly waitingInOutage: readonly RankedStatement[]
  /**
   * Statements that run only at the home, the region that writes global tables: LISTEN and NOTIFY, for
   * example. They are also refused in a session whose tenant has left the home.
   */
  readonly refusedAwayFromHome: readonly RankedStatement[]
  /** Updates that assign the tenant column. Only their values tell whether they change it. */
  readonly review: readonly RankedStatement[]
  /** CREATE UNIQUE INDEX statements, with which a database could find rows without asking other regions. */
  readonly indexes: readonly string[]
}

interface History {
  readonly statements: readonly { readonly query: string; readonly calls: number }[]
  readonly since: string | null
  readonly unknown: readonly string[]
}

const THEN_RUN = 'let the application and its jobs run, and inspect again'
const PRELOAD = 'Add pg_stat_statements to shared_preload_libraries, restart PostgreSQL'
/** PostgreSQL's own check of a deferred foreign key. */
const KEY_CHECK = /^SELECT .* OPERATOR\(.* FOR KEY SHARE OF x$/s
/**
 * Commands that are skipped: they use no table, and pg_stat_statements puts parameters in them where SQL allows none.
 */
const CONTROL = /^\s*(?:savepoint|release|rollback|commit|deallocate|set|fetch|move)\b/i
/** Since PostgreSQL 17, the extension records the name of a prepared transaction as a parameter. */
const NAMED_BY_PARAMETER = /(?<=^\s*prepare\s+transaction\s+)\$1/i
/** The extension counts an EXECUTE under the text of its PREPARE. */
const PREPARED = /^\s*prepare\s+(?!\s|transaction\s*')((?:"[^"]*")+|[^\s(]+)/i

/**
 * Meridian's schema, or one of the objects that it creates elsewhere, such as a test publication of `meridian postgres check`.
 */
const OWN_OBJECT = /\bmeridian"?\.|\bschema meridian\b|\bmeridian_check_|^listen meridian_/
const DDL = /^\s*(?:create|alter|drop|grant|revoke|comment|do)\b/i

const UNPARSED_SHOWN_MAX = 5

/**
 * Describes the settings of this session, and of any role in this database, with which statements go unrecorded. The pattern
 * matches `off`, `no`, `none`, `false` and `0`.
 */
async function hidingSettings(db: Database): Promise<string[]> {
  const found = await rows<{ name: string; setting: string; role: string | null }>(
    db,
    `select * from (
       select name, setting, null::name as role from pg_settings
       union select split_part(entry, '=', 1), split_part(entry, '=', 2), rolname
       from pg_db_role_setting join pg_roles r on r.oid = setrole, unnest(setconfig) entry
       where setdatabase in (0, (select oid from pg_database where datname = current_database()))) settings
     where name in ('compute_query_id', 'pg_stat_statements.track', 'pg_stat_statements.track_utility')
       and setting ~* '^(of|n|f|0)' order by name, role`,
  )
  return found.map(({ name, setting, role }) => {
    const hidden = name.endsWith('utility')
      ? 'LISTEN, NOTIFY, COPY, cursors and other utility statements'
      : 'statements'
    return `${name} is ${setting}${role === null ? '' : ` for the role ${role}`}, which hides ${hidden}. Reset it, ${THEN_RUN}`
  })
}

/**
 * Describes the texts that the parser refuses. pg_stat_statements also replaces constants where SQL allows no parameter, as
 * in `normalize(name, $1)`. The proxy gets the original, so the failure says nothing about how it will be routed.
 */
function unparsedNotes(texts: ReadonlySet<string>): string[] {
  const more = texts.size - UNPARSED_SHOWN_MAX
  return [
    ...[...texts]
      .slice(0, UNPARSED_SHOWN_MAX)
      .map((text) => `the recorded text "${text}" cannot be parsed. Check that it confines each table to a tenant`),
    ...(more > 0 ? [`${counted(more, 'rarer text')} cannot be parsed either`] : []),
  ]
}

/**
 * The OID of the agent's role, if Meridian has created it or its name says so. Any other owner of the schema `meridian` may be a
 * role that the application uses too. The agent is Meridian's process beside the database, and its statements are left out.
 */
async function agentRoleOf(db: Database): Promise<number | undefined> {
  const sql = `select nspowner from pg_namespace where nspname = 'meridian' and ($1 or pg_get_userbyid(nspowner) ~ '^meridian(_|$)')`
  return value<number>(db, sql, [(await findOriginalState(db))?.isRoleNew === true])
}

async function readHistory(db: Database): Promise<History> {
  const nothing = (why: string): History => ({ statements: [], since: null, unknown: [why] })
  const schema = await value<string>(
    db,
    `select nspname from pg_extension join pg_namespace n on n.oid = extnamespace where extname = 'pg_stat_statements'`,
  )
  if (schema === undefined) {
    // Not every role may read shared_preload_libraries, but only the loaded library defines this setting.
    const isLoaded = await value(db, `select true from pg_settings where name = 'pg_stat_statements.max'`)
    const remedy = isLoaded
      ? 'Its library is loaded, so run "create extension pg_stat_statements", and inspect again'
      : `${PRELOAD}, run "create extension pg_stat_statements", ${THEN_RUN}`
    return nothing(`this database lacks pg_stat_statements. ${remedy}`)
  }
  try {
    const all = await rows<{ query: string | null; calls: number; isHidden: boolean }>(
      db,
      `select query, calls::float8, queryid is null as "isHidden" from ${quoteName(schema)}.pg_stat_statements
       where toplevel and dbid = (select oid from pg_database where datname = current_database())
         and userid is distinct from $1 order by calls desc`,
      [await agentRoleOf(db)],
    )
    const [info] = await rows<{ evictions: number; since: Date | null }>(
      db,
      `select dealloc::float8 as evictions, stats_reset as since from ${quoteName(schema)}.pg_stat_statements_info`,
    )
    const hidden = all.filter(({ isHidden }) => isHidden).length
    const lost = all.filter(({ query }) => query === null).length
    const unknown = [
      ...(await hidingSettings(db)),
      hidden > 0 && `this role may not read ${counted(hidden, 'statement')} of other roles. Grant it pg_read_all_stats`,
      (lost > 0 || (info?.evictions ?? 0) > 0) &&
        'PostgreSQL has dropped rare statements. Raise pg_stat_statements.max',
    ]
    return {
      statements: all.flatMap(({ query, calls, isHidden }) =>
        // `isMarked` recognizes Meridian's own statements.
        query === null || isHidden || isMarked(query) ? [] : { query, calls },
      ),
      since: info?.since?.toISOString() ?? null,
      unknown: unknown.filter((text) => text !== false),
    }
  } catch (error) {
    // These SQLSTATEs mean that the library is not loaded, that an old version lacks a column, and that a privilege is missing.
    const remedies: Record<string, string> = {
      '55000': `${PRELOAD}, ${THEN_RUN}`,
      '42703': 'Run "alter extension pg_stat_statements update"',
      '42501': 'Inspect as a role that may read it',
    }
    const remedy = remedies[String(codeOf(error))]
    if (remedy === undefined) throw error
    return nothing(`pg_stat_statements cannot be read: ${messageOf(error)}. ${remedy}`)
  }
}

/** Whether the proxy can still serve a statement in a database that lacks tenants, by forwarding it or by asking all owners. */
const isServed = ({ route }: RankedStatement): boolean => route === 'forwarded' || route === 'probed'

/**
 * Reads `pg_stat_statements` and the catalog, and changes nothing.
 *
 * @param tables which tables will belong to tenants, and which will be global. Meridian need not be installed yet.
 */
export async function forecast(db: Database, tables: Parameters<typeof parseCatalog>[1]): Promise<Forecast> {
  const { statements, since, unknown: unseen } = await readHistory(db)
  const judged: { analysis: StatementAnalysis; calls: number }[] = []
  const indexes = new Set<string>()
  const unparsed = new Set<string>()
  if (statements.length > 0) {
    const catalog = parseCatalog((await value<string>(db, UNLISTED_CATALOG_SQL)) ?? '', tables)
    const analyzer = new Analyzer(catalog)
    for (const { query, calls } of statements) {
      const { analysis } = analyzer.analyze(query.replace(NAMED_BY_PARAMETER, `''`))
      if (CONTROL.test(analysis.shape) || KEY_CHECK.test(query)) continue
      // Not all of Meridian's statements have the comment that `isMarked` looks for: the proxy's do not, and a setup script's may
      // not. So also skip those that name one of its objects, if they are DDL or use none of the application's tables.
      if (OWN_OBJECT.test(query) && (analysis.touches.size === 0 || DDL.test(analysis.shape))) continue
      if (analysis.isUnparsed === true && /\$\d/.test(analysis.shape)) {
        unparsed.add(shownText(analysis.shape))
        continue
      }
      for (const sql of missingIndexes(analysis, catalog)) indexes.add(sql)
      // The calls of a PREPARE are those of its EXECUTEs, so it is analyzed with an EXECUTE appended. It keeps its own text, and
      // its own list of the features that databases do not share (`perDatabase`).
      const prepared = PREPARED.exec(analysis.shape)?.[1]
      const run = prepared
        ? {
            ...analyzer.analyze(`${analysis.shape}; execute ${prepared}`).analysis,
            shape: analysis.shape,
            perDatabase: analysis.perDatabase,
          }
        : analysis
      if (run.reach !== 'none' || needsOf(run).length > 0) judged.push({ analysis: run, calls })
    }
  }
  // Lists the statements for which `describe` has an entry, and sums the calls of those with the same text and need.
  const ranked = (
    describe: (analysis: StatementAnalysis) => readonly Pick<RankedStatement, 'need' | 'why' | 'route'>[],
  ): RankedStatement[] => {
    const byText = new Map<string, RankedStatement>()
    for (const { analysis, calls } of judged) {
      const text = shownText(analysis.shape)
      for (const described of describe(analysis)) {
        const key = `${described.need} ${text}`
        byText.set(key, { text, calls: calls + (byText.get(key)?.calls ?? 0), ...described })
      }
    }
    return [...byText.values()].toSorted((a, b) => b.calls - a.calls || a.text.localeCompare(b.text))
  }
  const needy = ranked((analysis) =>
    needsOf(analysis).map(({ need, why, route }) => ({ need, why, ...(route && { route }) })),
  )
  const having = (...needs: (Need | null)[]): RankedStatement[] => needy.filter(({ need }) => needs.includes(need))
  const unknown = [...unseen, ...unparsedNotes(unparsed)]
  const isIdle =
    since !== null && unknown.length === 0 && !judged.some(({ analysis }) => analysis.touches.has('tenant'))
  return {
    unknown: isIdle
      ? [`pg_stat_statements has no statement on a tenant table. Check pg_stat_statements.track, ${THEN_RUN}`]
      : unknown,
    calls: judged.reduce((sum, { analysis, calls }) => sum + (analysis.reach === 'none' ? 0 : calls), 0),
    since,
    // `one-owner`: one database must own all tenants. `tenant-at-home`: the statement's tenant must not move.
    // `rows-of-one-owner`: it may write any tenant, but the rows that it finds must have one owner.
    refusedAfterMove: having('one-owner', 'tenant-at-home', 'rows-of-one-owner'),
    // `complete-copy`: its database must have a copy of all tenants. `row-in-copy`: it must have the rows that the statement
    // uses.
    refusedAfterRestriction: having('rows-of-one-owner', 'complete-copy', 'row-in-copy').filter(
      (each) => !isServed(each),
    ),
    forwardedAfterRestriction: needy.filter(isServed),
    waitingInOutage: having('rows-of-one-owner', 'complete-copy'),
    refusedAwayFromHome: having('at-home'),
    indexes: [...indexes].toSorted(),
    review: ranked(({ setsTenant }) => (setsTenant ? [{ need: null, why: 'assigns the tenant column' }] : [])),
  }
}
