import type { Relation } from '../check/catalog.ts'
import { rows, transaction } from '../connection.ts'
import type { Database } from '../connection.ts'
import { quoteName, quoteTable } from '../quoting.ts'

/** A key, as the text of a JSON object, and the digest of the rows that have it. */
export interface Digest {
  readonly key: string
  readonly digest: string
  readonly part: number
}

/** Of each bucket of keys, and of each part, that has rows. */
export type Checksums = Readonly<
  Record<'buckets' | 'parts', ReadonlyMap<number, { readonly count: number; readonly digest: string }>>
>

/** Values as PostgreSQL prints them, by column. */
export type RowValues = Readonly<Record<string, string | null>>

export const BUCKETS = 1_024
const FETCH_ROWS = 5_000
/** The key of a row in a table without a unique key. */
const WHOLE_ROW = 'md5 of the row'

/** With these, equal values have equal text in every database. */
export const SAME_TEXT = `set timezone = 'GMT'; set datestyle = 'ISO, YMD'; set intervalstyle = 'postgres';
  set extra_float_digits = 3; set bytea_output = 'hex'; set lc_monetary = 'C'`

const sumOf = (md5: string): string => `sum(('x' || left(${md5}, 15))::bit(60)::bigint)::text`

/** Reads the rows of a table that meet a condition, in the same way from any database. */
export class TableRows {
  readonly #from: string
  readonly #columns: readonly string[]
  readonly #key: readonly { readonly name: string; readonly type: string; readonly sql: string }[]
  readonly #keyText: string
  readonly #digest: string
  readonly #part: string

  /** @param part SQL for a number by which results are told apart, such as that of a row's range */
  constructor(table: Relation, condition: string, part = '0') {
    this.#part = `(${part})::int`
    const notNull = (name: string): boolean => table.columns.some((column) => column.name === name && column.notNull)
    const keys = table.indexes.filter(({ usable, columns }) => usable && columns.every(notNull))
    const index = keys.find(({ identity }) => identity) ?? keys.find(({ primary }) => primary) ?? keys[0]
    this.#from = `from ${quoteTable(table)} t where ${condition}`
    this.#columns = table.columns.map(({ name }) => `t.${quoteName(name)}`)
    const md5 = `md5(row(${this.#columns.join(', ')})::text)`
    this.#key = index
      ? table.columns.flatMap(({ name, type }) =>
          index.columns.includes(name) ? [{ name, type, sql: `t.${quoteName(name)}` }] : [],
        )
      : [{ name: WHOLE_ROW, type: 'text', sql: md5 }]
    const named = this.#key.map(({ name, sql }) => `${sql} as ${quoteName(name)}`)
    this.#keyText = `(select to_jsonb(k.*)::text from (select ${named.join(', ')}) k)`
    this.#digest = sumOf(md5)
  }

  /** Gives one checksum of all rows, as `total`. */
  get totalSql(): string {
    return `select ${this.#digest} as total ${this.#from}`
  }

  async checksums(db: Database): Promise<Checksums> {
    const found = await rows<{ bucket: number | null; part: number | null; count: number; digest: string }>(
      db,
      `select ${this.#bucket()} as bucket, ${this.#part} as part, count(*)::float8 as count, ${this.#digest} as digest
       ${this.#from} group by grouping sets (1, 2)`,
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
         select ${this.#keyText} as key, ${this.#digest} as digest, min(${this.#part}) as part
         ${this.#from} and ${this.#bucket()} = any('{${buckets.join()}}') group by 1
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
    const sums = this.#columns.map((column) => sumOf(`md5(row(${column})::text)`))
    const sql = `select ${this.#keyText} as key, array[${sums.join(', ')}] as digests ${this.#withKeys()} group by 1`
    const found = await rows<{ key: string; digests: string[] }>(db, sql, [`[${keys.join()}]`])
    return new Map(found.map(({ key, digests }) => [key, digests]))
  }

  valuesOf(db: Database, keys: readonly string[]): Promise<RowValues[]> {
    const texts = this.#columns.map((column) => `${column}::text`)
    return rows(db, `select ${texts.join(', ')} ${this.#withKeys()}`, [`[${keys.join()}]`])
  }

  /** Runs `work` while nobody can change these rows. @throws an error of `isLockTimeout` if one stays locked. */
  whileLocked<T>(db: Database, keys: readonly string[], work: () => Promise<T>): Promise<T> {
    const locked = async (): Promise<T> => {
      await db.query(`select ${this.#withKeys()} for share of t`, [`[${keys.join()}]`])
      return work()
    }
    // With several rows, it gives way before a deadlock could end a transaction of the application.
    return transaction(db, locked, {
      lock_timeout: keys.length > 1 ? '50ms' : '5s',
      idle_in_transaction_session_timeout: '30s',
    })
  }

  /** The row as the text of a JSON object, and its values by column, also as such text. */
  async rowOf(db: Database, key: string): Promise<{ text: string; values: Record<string, string> } | undefined> {
    const [row] = await rows<{ text: string; values: Record<string, string> }>(
      db,
      `select to_jsonb(t.*)::text as text, (select json_object_agg(e.key, e.value::text) from jsonb_each(to_jsonb(t.*)) e) as values
       ${this.#withKeys()} limit 1`,
      [`[${key}]`],
    )
    return row
  }

  get hasKey(): boolean {
    return this.#key[0]?.name !== WHOLE_ROW
  }

  #bucket(): string {
    return `('x' || left(md5(row(${this.#key.map(({ sql }) => sql).join(', ')})::text), 4))::bit(16)::int % ${BUCKETS}`
  }

  #withKeys(): string {
    const types = this.#key.map(({ name, type }) => `${quoteName(name)} ${type}`)
    return `${this.#from} and (${this.#key.map(({ sql }) => sql).join(', ')})
      in (select * from jsonb_to_recordset($1::jsonb) as k (${types.join(', ')}))`
  }
}
