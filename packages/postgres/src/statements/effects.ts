import type { Access, Hook } from './catalog-sql.ts'
import { isBuiltIn, meanings } from './catalog.ts'
import type { Catalog, Table, TableKind } from './catalog.ts'
import { shapeOf } from './shape.ts'

/**
 * What each database has for itself, and one PostgreSQL shares between all sessions: advisory locks, the locks of global rows,
 * LISTEN and NOTIFY, and sequences.
 */
export type PerDatabase = 'locks' | 'row-locks' | 'notify' | 'ids'

/** Functions of PostgreSQL that read what an argument names. */
const RUNS_SQL = /^(?:(?:query|table|cursor|schema|database)_to_xml|ts_stat$|ts_rewrite$)/
const REGIONAL: readonly (readonly [RegExp, string])[] = [
  [/^pg_(?:try_)?advisory_/, 'uses an advisory lock'],
  [/^pg_notify$/, 'uses NOTIFY'],
  [/^(?:lo_[a-z]+(?:64|_bytea)?|loread|lowrite)$/, 'uses a large object'],
]
/** Giving up a lock is harmless, and pools do it whenever they reset a session. */
const PER_DATABASE: readonly (readonly [RegExp, PerDatabase])[] = [
  [/^pg_(?:try_)?advisory_(?:xact_)?lock/, 'locks'],
  [/^pg_notify$/, 'notify'],
  [/^nextval$/, 'ids'],
]
const TOKEN = /"(?:[^"]|"")*"|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*|\S/g
const NAME_BYTES_MAX = 63

function nameOf(token: string): string {
  const name = token.startsWith('"')
    ? token.slice(1, -1).replaceAll('""', '"')
    : token.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase())
  if (Buffer.byteLength(name) <= NAME_BYTES_MAX) return name
  return Buffer.from(name)
    .toString('utf8', 0, NAME_BYTES_MAX)
    .replace(/\ufffd$/, '')
}

/** What a statement does, with all that it sets off: views, functions, triggers, policies and cascades. */
export class Effects {
  readonly touches = new Set<TableKind>()
  readonly writes = new Set<TableKind>()
  readonly locks = new Set<TableKind>()
  /** Those that its functions, views and triggers may take. */
  readonly locksOfCode = new Set<TableKind>()
  readonly perDatabase = new Set<PerDatabase>()
  regional: string | undefined
  /** Why it may reach tenant rows that its text does not show. */
  doubt: string | undefined
  hasUnknownName = false
  readonly #catalog: Catalog
  readonly #followed = new Set<unknown>()

  constructor(catalog: Catalog) {
    this.#catalog = catalog
  }

  /** Undefined for a view, a catalog, and a name without one meaning. */
  table(schema: string | undefined, name: string, isWritten: boolean, isLocked: boolean): Table | undefined {
    const [table, other] = meanings(this.#catalog.tables.get(name), schema, ({ stored }) => stored)
    if (table === undefined) this.#expectBuiltIn(schema, name)
    else if (other !== undefined) this.doubt ??= `names ${name}, which several schemas have`
    else {
      this.#touch(table, isWritten, isLocked, `uses the view ${table.label}`)
      if (table.stored.view === null) return table
    }
    return undefined
  }

  /** @param isSure false for `row.name`, which is a call only if there is no such column */
  call(schema: string | undefined, name: string, isSure = true): void {
    if (isSure && meanings(this.#catalog.routines.get(name), schema, (each) => each).length === 0)
      this.#expectBuiltIn(schema, name)
    this.#call(schema, name, `calls ${name}()`)
  }

  /** @param columns those that an update sets, if they are known */
  access(table: Table, access: Access, columns?: readonly string[], cause?: string): void {
    const visit = JSON.stringify([table.stored.id, access, columns])
    if (this.#followed.has(visit)) return
    this.#followed.add(visit)
    for (const hook of table.hooks)
      if (hook.on.includes(access)) this.follow(hook, cause ?? `runs ${hook.name} of ${table.label}`)
    for (const { table: child, key } of table.cascades) {
      // Each owner repeats the cascade of a global row for its own tenants.
      if (table.kind === 'global' && child.kind === 'tenant') continue
      const changesKey = access === 'update' && (columns?.some((name) => key.targetColumns.includes(name)) ?? true)
      const action = access === 'delete' ? key.onDelete : changesKey ? key.onUpdate : null
      if (action !== null) this.access(child, action, key.columns, cause)
    }
  }

  /**
   * Code is judged by its words, so one rule serves SQL and PL/pgSQL: a word that could name a table or a function does.
   *
   * @param cause what the statement does to run it
   */
  follow(code: Pick<Hook, 'source'>, cause: string, isWritten = false, isLocked = false): void {
    if (code.source === '' || (this.#followed.has(code) && !isWritten && !isLocked)) return
    this.#followed.add(code)
    const tokens = code.source === null ? undefined : (shapeOf(code.source)?.shape.match(TOKEN) ?? undefined)
    const text = ` ${tokens?.filter((token) => !token.startsWith('"')).join(' ')} `.toLowerCase()
    const isDynamic = tokens === undefined || / (?:execute|do '|do language) /.test(text)
    if (isDynamic) this.doubt ??= `${cause}, which may use any table`
    if (tokens === undefined) return
    // As a command, and not as the name of a column.
    if (/(?:^| ;| begin| then| else| loop) (?:notify|listen) (?![:=])/.test(text)) this.perDatabase.add('notify')
    const names = tokens.map(nameOf)
    const locks = / for (?:no key |key )?(?:update|share) /.test(text)
    if (isDynamic) {
      for (const name of names) this.#notePerDatabase(name)
      for (const name of locks ? names : [])
        for (const { kind, stored } of this.#catalog.tables.get(name) ?? [])
          this.locksOfCode.add(stored.view === null ? kind : 'tenant')
      return
    }
    this.operators(tokens.join(''))
    const writes = isWritten || / (?:insert|delete|merge|truncate|copy|(?<! for | key )update) /.test(text)
    if (/ (?:notify|listen) /.test(text)) this.regional ??= 'uses NOTIFY'
    for (const [at, name] of names.entries()) {
      const schema = tokens[at - 1] === '.' ? names[at - 2] : undefined
      this.#call(undefined, name, cause)
      for (const table of meanings(this.#catalog.tables.get(name), schema, ({ stored }) => stored)) {
        if (table.kind === 'tenant') this.doubt ??= `${cause}, which may use ${table.label}`
        if (locks && table.stored.view === null) this.locksOfCode.add(table.kind)
        this.#touch(table, writes, isLocked || (locks && table.stored.view !== null), cause)
        for (const access of writes ? (['read', 'insert', 'update', 'delete'] as const) : (['read'] as const))
          this.access(table, access, undefined, cause)
      }
    }
  }

  /** Follows the application's operators whose names are in a text without literals. */
  operators(text: string): void {
    for (const hook of this.#catalog.everywhere)
      if (hook.spelling !== null && text.includes(hook.spelling)) this.follow(hook, `may run ${hook.name}`)
  }

  #notePerDatabase(name: string): void {
    for (const [names, use] of PER_DATABASE) if (names.test(name)) this.perDatabase.add(use)
  }

  #touch(table: Table, isWritten: boolean, isLocked: boolean, cause: string): void {
    const { view, hasHeirs, id } = table.stored
    if (view !== null) {
      const visit = `${id} ${isWritten} ${isLocked}`
      if (this.#followed.has(visit)) return
      this.#followed.add(visit)
      this.follow({ source: view }, cause, isWritten, isLocked)
      for (const hook of isWritten ? table.hooks : []) this.follow(hook, cause)
      return
    }
    if (hasHeirs) this.doubt ??= `uses ${table.label}, from which other tables inherit`
    this.touches.add(table.kind)
    if (isWritten) this.writes.add(table.kind)
    if (isLocked) this.locks.add(table.kind)
    if (table.kind === 'local') this.regional ??= `uses the local table ${table.label}`
  }

  #call(schema: string | undefined, name: string, cause: string): void {
    if (RUNS_SQL.test(name)) this.doubt ??= `${cause}, which may use any table`
    this.#notePerDatabase(name)
    if (isBuiltIn(this.#catalog, 'pg_catalog', name))
      this.regional ??= REGIONAL.find(([names]) => names.test(name))?.[1]
    for (const routine of meanings(this.#catalog.routines.get(name), schema, (each) => each))
      this.follow(routine, cause)
  }

  #expectBuiltIn(schema: string | undefined, name: string): void {
    if (isBuiltIn(this.#catalog, schema, name)) return
    this.hasUnknownName = true
    this.doubt ??= `names ${name}, which is temporary, new or missing`
  }
}
