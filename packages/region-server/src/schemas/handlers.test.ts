import { systemClock } from '@meridian/loop'
import { digestOf, makeVersion, NO_VERSION, tablePages, Versions } from '@meridian/topology'
import type { SubjectRecord, TableDefinition, Version } from '@meridian/topology'
import { expect, it } from 'vitest'
import { schemaHandlers } from './handlers.ts'

const call = { signal: new AbortController().signal } as never
const keyspace = 'shop'

const tableOf = (name: string, sql: string, schema = 'public') =>
  ({ schema, name, sql, tenantColumn: '', columns: [], constraints: [], indexes: [] }) as unknown as TableDefinition

function open() {
  const stored = new Map<string, Buffer>()
  const subjects = new Map<string, SubjectRecord>()
  const listeners = new Set<() => void>()
  const read = { bytes: 0 }
  const versions = new Versions(({ digests }) => {
    const texts = digests.flatMap((digest) => stored.get(digest) ?? [])
    read.bytes += Buffer.concat(texts).length
    return Promise.resolve({ texts })
  })
  const subscribe = (listener: () => void) => (listeners.add(listener), () => void listeners.delete(listener))
  const parts = { globalView: { subjects, subscribe }, rollouts: { texts: { versions } }, clock: systemClock }
  return {
    read,
    listeners,
    api: schemaHandlers(() => ({ ...parts, closing: new AbortController().signal })),
    store: (parent: Version, label: string, tables: TableDefinition[], facts = {}) => {
      const made = makeVersion({
        subject: 'schema/shop',
        parent,
        label,
        texts: tablePages(tables),
        contract: true,
        facts,
      })
      for (const text of made.texts) stored.set(digestOf(text), text)
      return made.version
    },
    commit: (active: Version, wanted = active, state = 'done', stage = 'contract') => {
      subjects.set('schema/shop', { subject: 'schema/shop', active, wanted, state, stage } as SubjectRecord)
      for (const listener of listeners) listener()
    },
  }
}

it('finds each table of each version by one page, and lists all in pages of one version', async () => {
  const { api, store, commit, read } = open()
  const names = [...Array.from({ length: 2000 }, (_, at) => `t${at}`), 'a"\t\n', 'é😀', 'x.y']
  const first = store(NO_VERSION, '1.9', [...names.map((name) => tableOf(name, 'old')), tableOf('t1', 'b', 'billing')])
  const second = store(first, '1.10', [tableOf('t1', 'new')])
  commit(first)
  const sqlOf = async (table: string, version = '') =>
    (await api.getTable({ keyspace, table, version }, call)).table?.sql
  await sqlOf('t0')
  read.bytes = 0
  await sqlOf('t777')
  expect(read.bytes).toBeLessThan(10_000)
  for (const name of names) expect(await sqlOf(`public.${name}`)).toBe('old')

  const listed: string[] = []
  for (let pageToken: string | undefined; pageToken !== ''; commit(second)) {
    const page = await api.listTables({ keyspace, version: '', pageSize: 700, pageToken: pageToken ?? '' }, call)
    listed.push(...page.tables.map(({ name }) => name))
    pageToken = page.nextPageToken
  }
  expect(listed.toSorted()).toEqual([...names, 't1'].toSorted())
  expect([await sqlOf('t1'), await sqlOf('t1', '01.9'), await sqlOf('billing.t1', '@1')]).toEqual(['new', 'old', 'b'])
  await expect(sqlOf('t2')).rejects.toMatchObject({ code: 'SCHEMA_UNKNOWN' })
  await expect(sqlOf('t1', '1.1')).rejects.toMatchObject({ code: 'SCHEMA_UNKNOWN' })
  await expect(sqlOf('t1', '@x')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

it('follows a rollback and a restore', async () => {
  const { api, store, commit } = open()
  const history = async () => {
    const { versions } = await api.listSchemaVersions({ keyspace, pageSize: 0, pageToken: '' }, call)
    return versions.map(({ label, state }) => `${label} ${state}`)
  }
  expect(await history()).toEqual([])
  const first = store(NO_VERSION, '1', [])
  const second = store(first, '2', [])
  commit(first, second, 'running', 'expand')
  expect(await history()).toEqual(['2 pending', '1 applied'])
  commit(first, second, 'aborted')
  expect(await history()).toEqual(['1 applied'])
  commit(store(store(NO_VERSION, 'a', []), 'b', []))
  expect(await history()).toEqual(['b applied', 'a applied'])
})

it('answers who waits when the steps after the gate are done', async () => {
  const { api, store, commit, listeners } = open()
  const waitFor = async (version: string, waitMs = 0) =>
    (await api.waitForSchema({ keyspace, version, waitMs }, call)).version?.label
  const waiting = waitFor('8', 20_000)
  const first = store(NO_VERSION, '7', [], { baseline: 'true' })
  const second = store(first, '8', [])
  commit(second, second, 'running', 'contract')
  expect([await waitFor('3'), await waitFor('@1'), await waitFor('8')]).toEqual(['7', '7', undefined])
  commit(second)
  expect(await waiting).toBe('8')
  expect(listeners.size).toBe(0)
})
