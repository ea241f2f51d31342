import { statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import { SETTING_BYTES_MAX, SETTINGS_MAX } from './effects.ts'
import type { KeyFunctions } from './effects.ts'

/** Matches a SET or `set_config` in a function's source, and captures the setting's name if that is written out. */
const SETS = String.raw`\mset_config"?\s*\(\s*(?:''+([^'']+)''+\s*[,:])?|\mset\s+(?:session\s+|local\s+)?(?:([\w$"]+\.[\w$".]+)\s*(?:=|to\M)|%|''\s*\|\|)`
/** Lists each setting that a function may set, also through another function. */
const FUNCTIONS = statement(
  `with recursive routine as materialized (
    select proname, pg_catalog.lower(coalesce(pg_get_function_sqlbody(p.oid), prosrc)) as source
    from pg_proc p join pg_namespace n on n.oid = pronamespace
    where p.oid >= 16384 and prolang not in (12, 13) and nspname <> 'meridian'
  ), setter (name, setting) as (
    select proname, replace(coalesce(found[1], found[2], ''), '"', '') from routine, regexp_matches(source, E'${SETS.replaceAll('\\', '\\\\')}', 'g') found
    union select proname, setting from setter join routine on strpos(source, lower(name)) > 0
  ) select 'function', encode(convert_to(lower(name), 'UTF8'), 'hex'), encode(convert_to(setting, 'UTF8'), 'hex') from setter`,
  [],
)
const TABLES = statement(
  `select 'local', encode(convert_to(lower(name), 'UTF8'), 'hex') from meridian.local_names() name`,
  [],
)

const bytesOf = (hex = ''): string => Buffer.from(hex, 'hex').toString('latin1')

/**
 * What the proxy needs from the schema to read any session's SQL: which stored functions set settings, since
 * `SELECT log_in('ann')` may change the tenant, and which tables are local (not replicated between regions). All sessions
 * share one instance. Names are in lower case, without their schema.
 */
export class SessionCatalog {
  isRead = false
  localTables: ReadonlySet<string> = new Set()
  /** Custom settings that stored functions set. */
  settings: readonly string[] = []
  /** Names of functions, and of a setting that each may set; that is empty if it is not known. */
  #setters: readonly (readonly [string, string])[] = []
  #found: { readonly keyNames: readonly string[]; readonly functions: KeyFunctions | undefined } | undefined

  /** The functions that may set one of these settings. Undefined if there is none. */
  keyFunctions(keyNames: readonly string[]): KeyFunctions | undefined {
    if (this.#found?.keyNames === keyNames) return this.#found.functions
    const names = new Set(this.#setters.flatMap(([name, set]) => (set === '' || keyNames.includes(set) ? name : [])))
    const mentioned = new RegExp([...names].map((name) => RegExp.escape(name)).join('|'), 'i')
    this.#found = { keyNames, functions: names.size === 0 ? undefined : { names, mentioned } }
    return this.#found.functions
  }

  /** Loads the catalog. @param server a connection of the proxy itself @throws as `ServerConnection.ask` */
  async read(server: ServerConnection, signal: AbortSignal): Promise<void> {
    const rows = await server.ask([FUNCTIONS, TABLES], signal)
    this.isRead = true
    this.#found = undefined
    this.#setters = rows.filter(([kind]) => kind === 'function').map(([, name, set]) => [bytesOf(name), bytesOf(set)])
    this.localTables = new Set(rows.filter(([kind]) => kind === 'local').map(([, name]) => bytesOf(name)))
    const custom = this.#setters.flatMap(([, set]) => (set.includes('.') && set.length <= SETTING_BYTES_MAX ? set : []))
    this.settings = [...new Set(custom)].slice(0, SETTINGS_MAX)
  }
}
