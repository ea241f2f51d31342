import { appendFile, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts } from '@meridian/deploy/certs'
import { readPems } from '@meridian/loop'
import { tempDir } from '@meridian/testkit'
import { openCheckpoint, signCheckpoint } from '@meridian/topology'
import { expect, it } from 'vitest'
import { openAuditFile } from './audit-files.ts'

const DAY_MS = 86_400_000

async function all(lines: AsyncIterable<string>): Promise<string[]> {
  const read: string[] = []
  for await (const line of lines) read.push(line)
  return read
}

it('audit records are in one file a day, and a line that a crash has cut is written again', async () => {
  await using dir = await tempDir()
  let wallMs = Date.UTC(2026, 0, 1)
  const open = () => openAuditFile(dir.path, () => wallMs)
  const first = await open()
  expect(first.tail).toEqual([])
  await first.append(['1', '2'])
  wallMs += DAY_MS
  await first.append(['3'])
  await appendFile(join(dir.path, '2026-01-02.jsonl'), '{"cut')
  const second = await open()
  expect(second.tail).toEqual(['3'])
  // The wall clock was set back.
  wallMs -= DAY_MS
  await second.append(['4\u2028é'])
  expect(await readdir(dir.path)).toEqual(['2026-01-01.jsonl', '2026-01-02.jsonl'])
  expect(await all(second.read(0))).toEqual(['1', '2', '3', '4\u2028é'])
  expect(await all(second.read(2 ** 64))).toEqual([])
  expect(await all(second.read(wallMs + DAY_MS))).toEqual(['3', '4\u2028é'])
})

it('a checkpoint counts only with the certificate of the server that it is about', async () => {
  await using dir = await tempDir()
  const topology = await loadTopology(fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url)))
  const nowMs = Date.now()
  await initCerts(dir.path, topology, nowMs)
  const issued = await issueCerts(dir.path, topology, 'us-east', { nowMs, lifeMs: DAY_MS })
  const pemsOf = async (name: string) =>
    await readPems(issued.find(({ identity }) => identity.endsWith(`/${name}`))?.folder ?? '')
  const [server, node] = [await pemsOf('us-east-s1'), await pemsOf('us-east-n1')]
  const checkpoint = { server: 'us-east-s1', wallMs: nowMs, chains: { global: { count: 3, hash: 'a' } } }
  const signed = signCheckpoint(checkpoint, server)
  expect(openCheckpoint(signed, server.ca)).toEqual(checkpoint)
  const changed = { ...signed, text: signed.text.replace('"count":3', '"count":2') }
  expect(openCheckpoint(changed, server.ca)).toBe('its signature is wrong')
  expect(openCheckpoint(signCheckpoint(checkpoint, node), server.ca)).toBe('it was signed by node us-east-n1')
  expect(openCheckpoint(signCheckpoint(checkpoint, undefined), server.ca)).toBe('it is not signed')
  await using foreign = await tempDir()
  await initCerts(foreign.path, topology, nowMs)
  expect(openCheckpoint(signed, await readFile(join(foreign.path, 'root.crt')))).toBe('its certificate is not trusted')
})
