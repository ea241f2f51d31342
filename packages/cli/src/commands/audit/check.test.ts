import { appendFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ReadAuditRequest, ReadAuditResponse } from '@meridian/protocol'
import { chainEnd, chainLine, EMPTY_CHAIN, MeridianError, signCheckpoint } from '@meridian/topology'
import { expect, it, onTestFinished } from 'vitest'
import { recordedRun } from '../../../test/recorded-run.ts'
import { checkCluster } from './check.ts'
import { AuditEntries } from './entries.ts'
import { writeExport } from './export.ts'
import type { Connection } from '../../connection/connection.ts'
import { exportFolder } from './export-place.ts'
import type { CommandContext } from '../../program/program.ts'

function chain(...records: readonly object[]): string[] {
  let end = EMPTY_CHAIN
  return records.map((each, at) => {
    const record = JSON.stringify({ stamp: String(at), changes: [], ...each })
    const line = chainLine(end, { incarnation: '1', revision: String(at), record })
    end = chainEnd(at + 1, line)
    return line
  })
}

const REGIONAL = chain({}, {})
const chains = { us: chainEnd(2, REGIONAL[1] ?? '') }
const GLOBAL = chain({}, { checkpoint: signCheckpoint({ server: 'us-s1', wallMs: 0, chains }, undefined) })

type Answer = Partial<ReadAuditResponse> & { readonly error?: MeridianError }

/** Checks two regions of one server each. @param answers of us-s1 for its regional log, one for each call; the last is repeated */
function check(answers: readonly Answer[], names: readonly string[] = ['us', 'eu']) {
  let calls = 0
  async function* audit(server: string, { regional }: ReadAuditRequest): AsyncGenerator<ReadAuditResponse> {
    const { error, ...own } = (server === 'us-s1' && regional ? (answers[calls++] ?? answers.at(-1)) : undefined) ?? {}
    yield { server, lines: regional ? REGIONAL : GLOBAL, unreadable: [], behind: '', writtenLines: 0n, ...own }
    if (error !== undefined) throw error
  }
  const regions = new Map(names.map((region) => [region, { region, servers: [`${region}-s1`] }]))
  const connection = { client: { router: { map: { global: { regions } } }, processes: { audit } } }
  const context = { options: { timeoutMs: 60_000 }, signal: new AbortController().signal }
  return checkCluster(context as CommandContext, connection as unknown as Connection, undefined, true)
}

const saying = (text: string) => [{ says: expect.stringContaining(text) }]
const CLEAN = { findings: [], unchecked: [], silent: [], former: [] }
const HALF = REGIONAL.slice(0, 1)

it.each<[string, Answer[], object]>([
  ['is whole', [{}], {}],
  ['was deleted', [{ lines: [] }], { findings: saying('has 0 lines, but had 2') }],
  ['was cut after its checkpoint', [{ writtenLines: 3n }], { findings: saying('its server wrote 3') }],
  ['was read just before its checkpoint', [{ lines: HALF }, {}], {}],
  ['has an unreadable file', [{ lines: HALF, unreadable: ['a: EIO'] }], { unchecked: saying('cannot read a: EIO') }],
  ['is behind its store', [{ behind: 'no space' }], { unchecked: saying('newest records: no space') }],
  [
    'breaks off',
    [{ lines: HALF, error: new MeridianError('INTERNAL', 'EIO') }],
    { unchecked: saying('not read to its end: EIO'), silent: ['us-s1'] },
  ],
])('a log that %s has the same verdict in the cluster and in its export', async (_, answers, expected) => {
  const { verdict, ...read } = await check(answers)
  expect(verdict).toMatchObject({ ...CLEAN, ...expected })
  const folder = await newFolder()
  await writeExport(exportFolder(folder), read, undefined)
  const { exit, stdout } = await recordedRun(['--json', 'audit', 'verify', folder])
  expect(JSON.parse(stdout)).toMatchObject({ ...CLEAN, ...expected })
  expect(exit).toBe(Object.keys(expected).length === 0 ? 0 : 6)
})

it('a server that has left the cluster is named, and is no finding', async () => {
  expect((await check([], ['eu'])).verdict).toMatchObject({ ...CLEAN, former: [{ server: 'us-s1', store: 'us' }] })
})

it('a region with the name of the global log has a log of its own', async () => {
  expect((await check([], ['global'])).verdict).toMatchObject({
    findings: [],
    copies: [{ store: 'global' }, { store: 'global_region' }],
  })
})

async function newFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'audit-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  return folder
}

const [OWN, OTHER] = ['us-s1.us.jsonl', 'eu-s1.eu.jsonl']
const removed =
  (...files: string[]) =>
  (folder: string) =>
    Promise.all(files.map((file) => rm(join(folder, file))))
const CHANGED = 'somebody has changed these logs'

it.each<[string, (folder: string) => Promise<unknown>, number, string[]]>([
  ['no list', removed('export.json'), 0, ['no signature was verified', 'a cut of all logs would not be noticed']],
  ['a deleted log', removed(OTHER), 6, ['was exported with 2 lines, and is missing', CHANGED]],
  ['no list and a deleted log', removed('export.json', OWN), 6, ['is missing, but had 2 lines', CHANGED]],
  [
    'no list and no log of a server',
    removed('export.json', OWN, 'us-s1.global.jsonl'),
    6,
    ['is missing', 'not verified'],
  ],
  ['a cut log', (folder) => writeFile(join(folder, OTHER), `${HALF[0]}\n`), 6, ['2 lines, but has 1', CHANGED]],
  ['an added half line', (folder) => appendFile(join(folder, OTHER), '{'), 6, ['line 3 cannot be read', CHANGED]],
  ['a damaged list', (folder) => writeFile(join(folder, 'export.json'), '{}'), 6, ['export.json', 'not verified']],
  [
    'an unreadable log',
    (folder) => removed(OWN)(folder).then(() => mkdir(join(folder, OWN))),
    6,
    [`cannot read ${OWN}`, 'not verified'],
  ],
])('an export with %s', async (_, damage, code, texts) => {
  const folder = await newFolder()
  await writeExport(exportFolder(folder), await check([]), undefined)
  await damage(folder)
  const { exit, stdout } = await recordedRun(['audit', 'verify', folder])
  for (const text of texts) expect(stdout).toContain(text)
  expect(exit).toBe(code)
})

it('a whole chain that lacks records of its store is not verified', async () => {
  const folder = await newFolder()
  const record = JSON.stringify({ stamp: '1', changes: [] })
  await writeFile(
    join(folder, OWN),
    `${chainLine(EMPTY_CHAIN, { incarnation: '1', revision: '7', gap: true, record })}\n`,
  )
  const { exit, stdout } = await recordedRun(['--json', 'audit', 'verify', folder])
  expect(JSON.parse(stdout)).toMatchObject({ ...CLEAN, gaps: [{ store: 'us' }] })
  expect(exit).toBe(6)
})

it('an export fails if its place refuses a file, or accepts it and does not have it', async () => {
  const [place, read] = [exportFolder(await newFolder()), await check([])]
  const refusing = { ...place, put: () => Promise.reject(new Error('no space')) }
  await expect(writeExport(refusing, read, undefined)).rejects.toThrow('export.json was not stored: no space')
  await expect(writeExport({ ...place, put: () => Promise.resolve() }, read, undefined)).rejects.toThrow(
    'not list them',
  )
})

it('a record counts once under whichever incarnation it was copied, and a gap until a log fills it', () => {
  const entries = new AuditEntries()
  const add = (incarnation: string, stamp: string, gap: boolean) =>
    entries.add(
      'global',
      chainLine(EMPTY_CHAIN, { incarnation, revision: '7', gap, record: JSON.stringify({ stamp, changes: [] }) }),
    )
  add('2', 'a', true)
  expect(entries.gaps(0)).toEqual([{ store: 'global', before: 'a' }])
  add('1', 'a', false)
  // Of another store, with the same incarnation and revision.
  add('1', 'b', false)
  expect(entries.chosen({ sinceMs: 0 }).map(({ record }) => record.stamp)).toEqual(['a', 'b'])
  expect(entries.gaps(0)).toEqual([])
})

it('a record with the stamp of a wrong clock is listed before the reset of that stamp', () => {
  const entries = new AuditEntries()
  const reset = { stamp: '2', changes: [{ key: '/stamp' }] }
  for (const line of chain({ stamp: '1' }, { stamp: '9' }, reset, { stamp: '3' })) entries.add('global', line)
  expect(entries.chosen({ sinceMs: 0 }).map(({ record }) => record.stamp)).toEqual(['1', '9', '2', '3'])
})
