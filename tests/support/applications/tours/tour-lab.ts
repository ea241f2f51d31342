import { randomUUID } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { loadProcessConfig, logFolder, splitHostPort } from '@meridian/deploy'
import { COPY_LEASE, parseAddress, quoteName, quoteTable, quoteText, tablesFile } from '@meridian/postgres'
import type { Tables } from '@meridian/postgres'
import { freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import pg from 'pg'
import { parse } from 'yaml'
import { marksIn } from '../../marks.ts'
import { meridianProcess } from '../../meridian-process.ts'
import { up } from '../../running-lab.ts'

const REGIONS = ['us-east', 'eu-west', 'ap-southeast'] as const
export type Region = (typeof REGIONS)[number]

/** A tables file as it is written. */
export type TablesText = Readonly<Record<string, unknown>> & {
  readonly tables: readonly unknown[]
  readonly directory?: readonly unknown[]
}

export const readTables = async (file: string): Promise<TablesText> => parse(await readFile(file, 'utf8')) as TablesText

export const withoutDirectory = ({ directory = [], ...file }: TablesText): TablesText => ({
  ...file,
  tables: [...file.tables, ...directory],
})

/** The lab's three regions, with their real distances, on a copy of an application's database. */
export class TourLab {
  readonly #data: string
  /** Directory tables are among its tenant tables. */
  readonly #tables: Tables
  readonly #urls: ReadonlyMap<Region, Record<'proxy' | 'database', URL>>

  private constructor(data: string, tables: Tables, urls: ReadonlyMap<Region, Record<'proxy' | 'database', URL>>) {
    this.#data = data
    this.#tables = tables
    this.#urls = urls
  }

  static async start(stack: AsyncDisposableStack, source: string, written: TablesText): Promise<TourLab> {
    const { path } = stack.use(await tempDir('meridian-tour-'))
    const [data, file] = [join(path, 'world'), join(path, 'tables.yaml')]
    await writeFile(file, JSON.stringify(written))
    const flags = ['--postgres', '--from', source, '--tables', file, '--base-port', String(await freeBasePort())]
    stack.use(await up(data, flags, { timeoutMs: 900_000 }))

    const tables = tablesFile.parse(withoutDirectory(written))
    const password = (await readFile(join(data, 'postgres/pgpass'), 'utf8')).trim().split(':').at(-1)
    const urlOf = (port: number | undefined, database: string): URL =>
      new URL(`postgresql://app:${password}@127.0.0.1:${port}/${database}`)
    const urls = new Map<Region, Record<'proxy' | 'database', URL>>()
    for (const region of REGIONS) {
      const { proxies: [proxy] = [] } = await loadProcessConfig(join(data, 'regions', region, 'meridian.yaml'))
      const { hosts, database } = parseAddress(proxy?.url ?? '')
      const { port } = splitHostPort(proxy?.listen ?? '')
      urls.set(region, { proxy: urlOf(port, tables.keyspace), database: urlOf(hosts[0]?.port, database) })
    }
    const lab = new TourLab(data, tables, urls)
    for (const region of REGIONS) await lab.#query(region, `alter role app set log_statement = 'all'`)
    return lab
  }

  get keyspace(): string {
    return this.#tables.keyspace
  }

  proxy(region: Region): URL {
    return this.#url(region, 'proxy')
  }

  /** Runs `meridian`, and returns all that it has printed. Without `exits`, it must succeed. */
  async command(args: readonly string[], exits: 'any' | 0 = 0): Promise<string> {
    const { code, out, err } = await meridianProcess(this.#data, '--timeout', '600s', ...args)
    if (exits !== 'any' && code !== exits) throw new Error(`${args.join(' ')} exited with ${code}: ${out}${err}`)
    return out + err
  }

  /** Whether the proxy of a region can read this tenant's rows. */
  async reaches(region: Region, key: string): Promise<boolean> {
    const reads = this.#tables.tables.slice(0, 1).map((table) => `${rowsOf(table, key)} for share`)
    return query(this.proxy(region), reads.join('')).then(Boolean, () => false)
  }

  /**
   * Does the work, and returns the statements on the application's tables that reached the databases outside this region.
   * They come from those databases' own logs, so they include probes, and do not depend on what the proxy counts.
   */
  async crossings(from: Region, work: () => Promise<unknown>): Promise<string[]> {
    const logOf = (region: Region): string => join(logFolder(join(this.#data, 'state', region)), 'postgres.log')
    const others = REGIONS.filter((region) => region !== from)
    const starts = await Promise.all(others.map(async (region) => (await stat(logOf(region))).size))
    await work()
    const { tables, global = [] } = this.#tables
    const names = new RegExp(`\\b(${[...tables, ...global].map(({ name }) => name).join('|')})\\b`, 'i')
    const crossed: string[] = []
    for (const [at, region] of others.entries()) {
      // The mark shows that the log has everything that came before.
      const mark = randomUUID()
      await query(this.#url(region, 'database'), `select '${mark}'`)
      const log = await waitFor(`the log of ${region} has the mark`, async () => {
        const text = await readText(createReadStream(logOf(region), { start: starts[at] }))
        return text.includes(mark) && text
      })
      for (const entry of log.split(/\n(?!\t)/)) {
        const statement = /LOG: {2}(?:statement|execute [^:]*): (.*)/s.exec(entry)?.[1]
        // A probe has its queries in a parameter, as hex.
        const isProbe = statement?.includes(COPY_LEASE.lookUpSql) === true
        if (statement !== undefined && (isProbe || names.test(statement)))
          crossed.push(statement.replaceAll(/\s+/g, ' '))
      }
    }
    return crossed
  }

  /**
   * Returns the tables that have a restricted tenant's rows outside its region, although `residency report` does not name them as directory tables,
   * or as tables with a polymorphic column.
   * A row counts by its tenant column, or in any table by the tenant's secret word.
   *
   * @param marks content from after the restriction. Unless a table has the secret word, no file of another region may have one
   */
  async leaks(home: Region, key: string, secret: string, marks: readonly string[]): Promise<string[]> {
    const report = await this.command(['residency', 'report'], 'any')
    const polymorphic = [...report.matchAll(/can name a row of any table.*\n(.*)/g)].flatMap(([, names = '']) =>
      names.split(/[ ,]+/),
    )
    const leaks: string[] = []
    for (const region of REGIONS.filter((each) => each !== home)) {
      const all = await this.#query<{ schema: string; name: string; columns: string[] }>(
        region,
        `select table_schema as schema, table_name as name, array_agg(column_name::text) as columns
         from information_schema.columns join pg_tables on (schemaname, tablename) = (table_schema, table_name)
         where schemaname !~ '^(pg_|information_schema$)' group by 1, 2`,
      )
      // A child table has no tenant column while it is in the directory.
      const withColumn = this.#tables.tables.filter((table) =>
        all.some(({ name, columns }) => name === table.name && columns.includes(table.column)),
      )
      const searches = [
        ...withColumn.map((table) => [table.name, rowsOf(table, key)] as const),
        ...all.map(
          (table) => [table.name, `select from ${quoteTable(table)} t where t::text ~ ${quoteText(secret)}`] as const,
        ),
      ].map(([name, rows]) => `select ${quoteText(name)} as name where exists (${rows})`)
      for (const { name } of await this.#query<{ name: string }>(region, searches.join(' union ')))
        if (!report.includes(`directory: ${name} of `) && !polymorphic.includes(name))
          leaks.push(`${name} in ${region}`)
      if ((await this.#query(region, searches.slice(withColumn.length).join(' union '))).length > 0) continue
      // The tours themselves have switched on the log of all statements.
      const found = await marksIn(join(this.#data, 'state', region), marks, (name) => name.startsWith('postgres.log'))
      leaks.push(...found.values().map((mark) => `"${mark}" in a file of ${region}`))
    }
    return leaks
  }

  #query<Row extends object>(region: Region, text: string): Promise<Row[]> {
    return query(Object.assign(this.#url(region, 'database'), { username: 'postgres' }), text)
  }

  #url(region: Region, of: 'proxy' | 'database'): URL {
    return new URL(this.#urls.get(region)?.[of] ?? '')
  }
}

const rowsOf = (table: Tables['tables'][number], key: string): string =>
  `select from ${quoteTable(table)} where ${quoteName(table.column)} = ${quoteText(key)}`

async function query<Row extends object>(url: URL, text: string): Promise<Row[]> {
  const db = new pg.Client(url.href).on('error', () => {})
  await db.connect()
  return (await db.query<Row>(text).finally(() => db.end())).rows
}
