import { rows, transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { Column, Relation, UniqueIndex } from '../../setup/catalog.ts'
import { readUniqueRules } from '../../setup/check/unique-rules.ts'
import { digestSql } from '../row-buckets.ts'

// The queries with which a table is compared between two databases, from coarse to fine: one checksum, a checksum for
// each hash bucket of row keys, a digest for each row, and the values.

/** A key, as the text of a JSON object, and the digest of the rows that have it. */
export interface Digest {
  readonly key: string
  readonly digest: string
  readonly part: number
}

/** The row count and checksum of each bucket, and of each part, that has rows. */
export type Checksums = Readonly<
  Record<'buckets' | 'parts', ReadonlyMap<number, { readonly count: number; readonly digest: string }>>
>

/** Values as PostgreSQL prints them, by column. */
export type RowValues = Readonly<Record<string, string | null>>

const BUCKETS = 1_024
const FETCH_ROWS = 5_000
/** The key of a row in a table without a unique key. */
const WHOLE_ROW = 'md5 of the row'

/** Settings under which equal values have equal text in every database. */
export const SAME_TEXT = `set timezone = 'GMT'; set datestyle = 'ISO, YMD'; set intervalstyle = 'postgres';
  set extra_float_digits = 3; set bytea_output = 'hex'; set lc_monetary = 'C'`

const sumOf = (md5: string): string => `sum(${digestSql(md5)})::text`

/**
 * Whether a column's values survive a round trip through JSON. Arrays, `json` and extension types may not, so they go
 * as text.
 */
const isPlain = ({ base }: Pick<Column, 'base'>): boolean => base !== null && !/^(_|json)/.test(base)

interface Field extends Pick<Column, 'name' | 'type' | 'base'> {
  readonly sql: string
}

/** SQL for the text of a JSON object. */
function jsonOf(fields: readonly Field[]): string {
  const named = fields.map(({ name, sql, ...column }) => {
    const shown = isPlain(column) ? sql : `case when num_nulls(${sql}) = 0 then concat(${sql}) end`
    return `${shown} as ${quoteName(name)}`
  })
  return `(select to_jsonb(k.*)::text from (select ${named.join(', ')}) k)`
}

/** Reads the rows of a table that meet a condition, in the same way from any database. */
export class TableRows {
  readonly #from: string
  readonly #table: Relation
  readonly #index: UniqueIndex | undefined
  readonly #columns: readonly Field[]
  readonly #key: readonly Field[]
  readonly #keyText: string
  readonly #md5: string
  readonly #part: string
  /** The equality operator of the index, by key column. The operators of extensions are not on the search path. */
  #equals: ReadonlyMap<string, string | undefined> | undefined

  /** @param part SQL for a number by which results are told apart, such as that of a row's range */
  constructor(table: Relation, condition: string, part = '0') {
    this.#part = `(${part})::int`
    const notNull = (name: string): boolean => table.columns.some((column) => column.name === name && column.notNull)
    const keys = table.indexes.filter(({ usable, columns }) => usable && columns.every(notNull))
    const index = keys.find(({ identity }) => identity) ?? keys.find(({ primary }) => primary) ?? keys[0]
    this.#from = `from ${quoteTable(table)} t where ${condition}`
    this.#table = table
    this.#index = index
    this.#columns = table.columns.map(({ name, type, base }) => ({ name, type, base, sql: `t.${quoteName(name)}` }))
    const md5 = `md5(row(${this.#columns.map(({ sql }) => sql).join(', ')})::text)`
    this.#key = index
      ? this.#columns.filter(({ name }) => index.columns.includes(name))
      : [{ name: WHOLE_ROW, type: 'text', base: 'text', sql: md5 }]
    this.#keyText = jsonOf(this.#key)
    this.#md5 = md5
  }

  /** A query for one checksum of all rows, in the column `total`. */
  get totalSql(): string {
    return `select ${sumOf(this.#md5)} as total ${this.#from}`
  }

  async checksums(db: Database): Promise<Checksums> {
    const found = await rows<{ bucket: number | null; part: number | null; count: number; digest: string }>(
      db,
      `select bucket, part, count(*)::float8 as count, sum(digest)::text as digest
       ${this.#fromDigests(`${this.#bucket()} as bucket`)} group by grouping sets (1, 2)`,
    )
    return {
      buckets: new Map(found.flatMap((each) => (each.bucket === null ? [] : [[each.bucket, each]]))),
      parts: new Map(found.flatMap((each) => (each.bucket === null ? [[each.part ?? 0, each]] : []))),
    }
  }

  /** The digests in these buckets, in the order of the UTF-8 bytes of their keys. It holds no transaction open. */
  async *digests(db: Database, buckets: readonly number[]): AsyncGenerator<Digest, undefined> {
    await db.query(
      `declare digests cursor with hold for select * from (
         select key, sum(digest)::text as digest, min(part) as part
         ${this.#fromDigests(`${this.#keyText} as key`, `${this.#bucket()} = any('{${buckets.join()}}')`)} group by 1
       ) found order by convert_to(key, 'UTF8')`,
    )
    try {
      for (let part: Digest[]; (part = await rows<Digest>(db, `fetch ${FETCH_ROWS} from digests`)).length > 0;)
        yield* part
    } finally {
      await db.query('close digests').catch(() => {})
    }
  }

  /** A digest of each column, for those of these keys that exist. */
  async digestsOf(db: Database, keys: readonly string[]): Promise<Map<string, string[]>> {
    const sums = this.#columns.map(({ sql }) => sumOf(`md5(row(${sql})::text)`))
    const sql = `select ${this.#keyText} as key, array[${sums.join(', ')}] as digests ${await this.#withKeys(db)} group by 1`
    const found = await rows<{ key: string; digests: string[] }>(db, sql, [`[${keys.join()}]`])
    return new Map(found.map(({ key, digests }) => [key, digests]))
  }

  async valuesOf(db: Database, keys: readonly string[]): Promise<RowValues[]> {
    const texts = this.#columns.map(({ sql }) => `${sql}::text`)
    return rows(db, `select ${texts.join(', ')} ${await this.#withKeys(db)}`, [`[${keys.join()}]`])
  }

  /** Runs `work` while nobody can change these rows. @throws an error of `isLockTimeout` if one stays locked. */
  whileLocked<T>(db: Database, keys: readonly string[], work: () => Promise<T>): Promise<T> {
    const locked = async (): Promise<T> => {
      await db.query(`select ${await this.#withKeys(db)} for share of t`, [`[${keys.join()}]`])
      return work()
    }
    // With several rows, time out early, before the deadlock detector could abort a transaction of the application.
    return transaction(db, locked, {
      lock_timeout: keys.length > 1 ? '50ms' : '5s',
      idle_in_transaction_session_timeout: '30s',
    })
  }

  /** The row as the text of a JSON object, and a digest of each value, by column. */
  async rowOf(db: Database, key: string): Promise<{ text: string; values: Record<string, string> } | undefined> {
    const digests = this.#columns.map(({ sql }) => `md5(row(${sql})::text)`)
    const [row] = await rows<{ text: string; digests: string[] }>(
      db,
      `select ${jsonOf(this.#columns)} as text, array[${digests.join(', ')}] as digests ${await this.#withKeys(db)} limit 1`,
      [`[${key}]`],
    )
    return (
      row && {
        text: row.text,
        values: Object.fromEntries(this.#columns.map(({ name }, at) => [name, row.digests[at] ?? ''])),
      }
    )
  }

  get hasKey(): boolean {
    return this.#key[0]?.name !== WHOLE_ROW
  }

  /** Each row's `digest` and `part`, and one more column. `offset` keeps PostgreSQL from sorting whole rows to group them. */
  #fromDigests(column: string, condition = 'true'): string {
    return `from (select ${column}, ${this.#part} as part, ${digestSql(this.#md5)} as digest
      ${this.#from} and ${condition} offset 0) digests`
  }

  #bucket(): string {
    return `('x' || left(md5(row(${this.#key.map(({ sql }) => sql).join(', ')})::text), 4))::bit(16)::int % ${BUCKETS}`
  }

  async #withKeys(db: Database): Promise<string> {
    const equals = (this.#equals ??= await this.#readEquals(db))
    const types = this.#key.map((field) => `${quoteName(field.name)} ${isPlain(field) ? field.type : 'text'}`)
    const same = this.#key.map(({ name, type, base, sql }) => {
      const [given, operator] = [`k.${quoteName(name)}`, base === null ? equals.get(name) : '=']
      return operator === undefined ? `concat(${sql}) = ${given}` : `${sql} ${operator} ${given}::${type}`
    })
    return `${this.#from} and exists (select from jsonb_to_recordset($1::jsonb) as k (${types.join(', ')}) where ${same.join(' and ')})`
  }

  /**
   * Reads the equality operators of key columns with an extension or enum type. Other types that are not built in are
   * compared as text: `=` accepts no domain over an enum, and the operator of a period is `&&`.
   */
  async #readEquals(db: Database): Promise<Map<string, string | undefined>> {
    const index = this.#index
    if (index === undefined || this.#key.every(({ base }) => base !== null)) return new Map()
    const rule = (await readUniqueRules(db, this.#table)).find(({ name }) => name === index.name)
    const isUsable = (name: string, operator = ''): boolean =>
      operator.endsWith('.=)') &&
      (operator !== 'operator(pg_catalog.=)' ||
        this.#table.columns.some((it) => it.name === name && it.labels.length > 0))
    return new Map(
      index.columns.flatMap((name, at) =>
        isUsable(name, rule?.parts[at]?.operator) ? [[name, rule?.parts[at]?.operator]] : [],
      ),
    )
  }
}
