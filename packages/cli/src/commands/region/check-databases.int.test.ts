import { relative } from 'node:path'
import { install, tablesFile } from '@meridian/postgres'
import { selfSigned, startPostgres } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { databaseFindings } from './check-databases.ts'

let server: PostgresServer
let us: TestDatabase, eu: TestDatabase
beforeAll(async () => {
  server = await startPostgres({ tls: true })
  us = await server.createDatabase('us', 'create table notes (tenant bigint primary key)')
  eu = await server.createDatabase('eu')
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(await us.connect(), tables, { keyType: 'bigint' })
})
afterAll(() => server[Symbol.asyncDispose]())

async function said(config: object): Promise<string[]> {
  const findings = await databaseFindings(config, new AbortController().signal)
  return findings.map(({ check, verdict, text }) => `${verdict} ${check}: ${text}`)
}
const ofAgent = (url: string, peers: object) => said({ agents: [{ id: 'us', pool: 'shop', url, peers }] })
const ofProxy = (url: string) => said({ proxies: [{ pool: 'shop', url }] })
const like = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern))

it('tries the streams from database to database, where this machine reaches both', async () => {
  // Only this process finds that path.
  const file = `packages/../${relative('.', us.address().sslrootcert ?? '')}`
  expect(await ofAgent(`${us.url()}&sslrootcert=${file}`, { eu: eu.url(), ap: server.database('ap').url() })).toEqual(
    like(
      /^ok database of us: .* has the fence/,
      /^ok streams to us: arrive from eu$/,
      /^warning database of eu: the fence .* not installed/,
      /^failure streams to eu: stream from .*us does not start: .*stream_sslrootcert/,
      /^warning database of ap: .*does not exist/,
      /^warning streams to ap: not tried/,
    ),
  )
})

it('advises sslrootcert for a private CA, and that advice works', async () => {
  const bare = us.url().replace(/&?sslrootcert=[^&]*/, '')
  const advised = await ofAgent(bare, {})
  expect(advised).toEqual(like(/^failure database of us: .*private CA .*Add sslrootcert=FILE to the URL/))
  expect(await ofProxy(`${bare}&sslrootcert=${us.address().sslrootcert}`)).toEqual(like(/^ok database of shop/))
  await using folder = await tempDir()
  const wrong = await ofProxy(`${bare}&sslrootcert=${(await selfSigned(folder.path)).file}`)
  expect(wrong).toEqual(like(/^failure .*not in the file of sslrootcert/))
  expect([...advised, ...wrong].join()).not.toMatch(/node|system-ca/i)
})
