import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { SchemaServiceDefinition, SchemaTable, SchemaVersionInfo } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  invalidField,
  keyspaceName,
  MeridianError,
  quoted,
  schemaSubject,
  tableKey,
  tableNameOf,
  versionText,
} from '@meridian/topology'
import type { RangeMap, SubjectRecord, TableDefinition, Versions } from '@meridian/topology'
import { SchemaCatalog } from './schema-catalog.ts'
import type { History } from './schema-catalog.ts'

const [PAGE_SIZE, PAGE_SIZE_MAX] = [100, 1000]
/** Of the SQL in one page. The other fields repeat it. */
const PAGE_CHARACTERS_MAX = 400_000
const WAIT_MS_MAX = 20_000
const NAME_CHARACTERS_MAX = 128

export interface SchemaParts {
  readonly globalView: {
    readonly subjects: ReadonlyMap<string, SubjectRecord>
    readonly ranges: Pick<RangeMap, 'list'>
    readonly isRestoring: boolean
    subscribe(listener: () => void): () => void
  }
  readonly rollouts: { readonly texts: { readonly versions: Versions } }
  readonly clock: Clock
  /** Aborts when the server begins to stop. */
  readonly closing: AbortSignal
}

export function schemaHandlers(parts: () => SchemaParts): HandlersOf<typeof SchemaServiceDefinition> {
  let made: SchemaCatalog | undefined
  const catalog = (): SchemaCatalog => (made ??= new SchemaCatalog(parts().rollouts.texts.versions))
  const recordOf = (keyspace: string): SubjectRecord | undefined =>
    parts().globalView.subjects.get(schemaSubject(keyspaceName(keyspace)))
  const historyOf = (keyspace: string, signal: AbortSignal): Promise<History> =>
    catalog().history(recordOf(keyspace), signal)

  return {
    async listSchemaVersions({ keyspace, pageSize, pageToken }, { signal }) {
      const history = await historyOf(keyspace, signal)
      if (!/^\d{0,9}$/.test(pageToken)) throw badToken()
      const first = Math.min(history.length, pageToken === '' ? Infinity : Number(pageToken))
      const length = Math.min(first, pageSize || PAGE_SIZE, PAGE_SIZE_MAX)
      const versions = Array.from({ length }, (_, at) => history.at(first - at) ?? []).flat()
      return { versions, nextPageToken: first > length ? String(first - length) : '' }
    },

    async listTables({ keyspace, version: name, pageSize, pageToken }, { signal }) {
      const [, number, after = ''] = /^(@\d+) (.+)$/s.exec(Buffer.from(pageToken, 'base64url').toString()) ?? []
      if (pageToken !== '' && number === undefined) throw badToken()
      const version = named(await historyOf(keyspace, signal), keyspace, number ?? name)
      const tables: SchemaTable[] = []
      let characters = 0
      for await (const table of catalog().tables(version.digest, after, signal)) {
        const last = tables.at(-1)
        if (
          last &&
          (tables.length >= Math.min(pageSize || PAGE_SIZE, PAGE_SIZE_MAX) || characters > PAGE_CHARACTERS_MAX)
        )
          return {
            version,
            tables,
            nextPageToken: Buffer.from(`@${version.number} ${tableKey(last)}`).toString('base64url'),
          }
        tables.push(toWire(table))
        characters += table.sql.length
      }
      return { version, tables, nextPageToken: '' }
    },

    async getTable({ keyspace, table, version: name }, { signal }) {
      const version = named(await historyOf(keyspace, signal), keyspace, name)
      const found = await catalog().table(version.digest, tableNameOf(table), signal)
      if (found !== undefined) return { version, table: toWire(found) }
      throw new MeridianError('SCHEMA_UNKNOWN', `${versionText(version)} of ${keyspace} has no table ${quoted(table)}`)
    },

    async waitForSchema({ keyspace, version: name, waitMs }, call) {
      const { clock, closing, globalView } = parts()
      if (checked(name) === '') throw invalidField('version', 'name the version to wait for')
      if (waitMs > WAIT_MS_MAX) throw invalidField('waitMs', `waitMs is at most ${WAIT_MS_MAX}: ask again`)
      const endMs = clock.nowMs() + waitMs
      using ended = new LinkedAbort(call.signal, closing)
      const pause = new InterruptibleSleep(clock)
      let record = recordOf(keyspace)
      const unsubscribe = globalView.subscribe(() => recordOf(keyspace) === record || pause.interrupt())
      try {
        for (; ; record = recordOf(keyspace)) {
          const history = await catalog().history(record, ended.signal)
          const [version, leftMs] = [history.applied(name), Math.ceil(endMs - clock.nowMs())]
          // Only at the end: this server may not have heard of a new keyspace yet.
          if (
            leftMs <= 0 &&
            record === undefined &&
            !globalView.isRestoring &&
            globalView.ranges.list(keyspaceName(keyspace)).length === 0
          )
            throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`, { details: { keyspace } })
          if (version !== undefined || leftMs <= 0) return { version, active: history.active }
          if (recordOf(keyspace) === record) await pause.wait(leftMs, ended.signal)
        }
      } finally {
        unsubscribe()
      }
    },
  }
}

const badToken = (): MeridianError => invalidField('pageToken', 'pageToken is not from this list')

function checked(name: string): string {
  if (name.length <= NAME_CHARACTERS_MAX && !/^@(?![1-9]\d*$)/.test(name)) return name
  throw invalidField('version', `${quoted(name)} names no version: write its label, or @ and its number`)
}

/** @throws MeridianError SCHEMA_UNKNOWN */
function named(history: History, keyspace: string, name: string): SchemaVersionInfo {
  const found = checked(name) === '' ? history.active : history.find(name)
  if (found !== undefined) return found
  const what = name === '' || history.length === 0 ? 'no schema version yet' : `no schema version ${quoted(name)}`
  throw new MeridianError('SCHEMA_UNKNOWN', `keyspace ${keyspace} has ${what}`)
}

function toWire({ schema, name, tenantColumn, columns, constraints, indexes, sql }: TableDefinition): SchemaTable {
  return {
    schema,
    name,
    tenantColumn,
    columns: [...columns],
    constraints: constraints.map((each) => ({ ...each, columns: [...each.columns] })),
    indexes: indexes.map((each) => ({ ...each, columns: [...each.columns] })),
    sql,
  }
}
