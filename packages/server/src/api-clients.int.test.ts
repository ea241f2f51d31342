import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startApiWorld } from '../test/api-world.ts'
import type { ApiWorld } from '../test/api-world.ts'
import { obtainPythonTools } from '../test/python-tools.ts'

// Programs of others that know only the OpenAPI document, against a real cluster.

const ROOT = new URL('../../..', import.meta.url).pathname
const DOCUMENT = join(ROOT, 'proto/openapi.json')
const PATIENCE = { timeout: 60_000, interval: 200 }

/**
 * The changes that may get generated input. A new one is left out until it is listed here. Never list one that takes an address,
 * ends a process, causes a fault, or can take the rights of the caller.
 */
const HARMLESS = `
  createKeyspace deleteKeyspace assignRanges markRangeLost mergeRanges openRanges setRangePolicy setReplication splitRange
  transferRange mergeShards splitShard preferLeader abortMove dropQuarantine drainNode undrainNode balanceRegion abortOperation
  approveOperation drainRegion undrainRegion readmitRegion changeSettings handOverShard moveReplica finalizeUpgrade setRole
  decommissionNode rebalanceShards moveShard updateReplicationConfig electShardLeader setResidency clearResidency pauseTakeovers
  resumeTakeovers`
  .trim()
  .split(/\s+/)

const CHECKS = [
  'not_a_server_error',
  'status_code_conformance',
  'content_type_conformance',
  'response_headers_conformance',
  'response_schema_conformance',
  'negative_data_rejection',
]

let api: ApiWorld
let bin: string
beforeAll(async () => {
  bin = await obtainPythonTools()
  api = await startApiWorld([3, 3, 3])
  await api.curl('/v1/keyspaces', '--json', '{"keyspace": "shop", "owner": "us-east", "standbys": ["eu-west"]}')
  await api.curl('/v1/keyspaces/shop/ranges:open', '--json', '{"openings": [{}]}')
}, 600_000)
afterAll(() => api?.[Symbol.asyncDispose]())

it('a generated Python client plans a transfer, begins it and waits for it', async () => {
  // ruff only formats the client.
  writeFileSync(join(api.folder, 'generator.yaml'), 'post_hooks: []\n')
  const options = ['--path', DOCUMENT, '--config', 'generator.yaml', '--meta', 'none', '--output-path', 'meridian_api']
  await api.run(join(bin, 'openapi-python-client'), ['generate', ...options, '--fail-on-warning'])
  const plan = () => api.curl('/v1/transfers:plan?keyspace=shop&key=a')
  await expect.poll(plan, PATIENCE).toMatchObject({ transfers: [{ obstacles: [] }] })
  const args = [join(ROOT, 'examples/admin-api/transfer.py'), api.url, api.certificate, 'shop', 'a', 'eu-west']
  expect(await api.run(join(bin, 'python'), args, { PYTHONPATH: '.' })).toBe(
    'plan: us-east -> eu-west\ntransfer: done\n',
  )
  expect(await api.curl('/v1/keyspaces/shop/ranges:lookup?key=a')).toMatchObject({ range: { owner: 'eu-west' } })
}, 300_000)

it('schemathesis gets no server error, and only answers that the document describes', async () => {
  const { paths } = JSON.parse(readFileSync(DOCUMENT, 'utf8'))
  const calls = Object.values<Record<string, { operationId: string; responses: object }>>(paths)
    .flatMap((verbs) => Object.entries(verbs))
    .filter(([verb, { operationId, responses }]) =>
      verb === 'get' ? !JSON.stringify(responses).includes('text/event-stream') : HARMLESS.includes(operationId),
    )
  expect(calls.length).toBeGreaterThan(50)
  // With another verb, a path may be a call that is left out.
  writeFileSync(join(api.folder, 'schemathesis.toml'), '[phases.coverage]\nunexpected-methods = []\n')
  const { certificate } = api
  const said = await api.run(join(bin, 'schemathesis'), [
    'run',
    DOCUMENT,
    `--url=${api.url}`,
    `--tls-verify=${certificate}/ca.crt`,
    `--request-cert=${certificate}/tls.crt`,
    `--request-cert-key=${certificate}/tls.key`,
    `--checks=${CHECKS.join()}`,
    '--phases=coverage,fuzzing',
    '--max-examples=10',
    '--max-redirects=0',
    // Below the limit for changes: a 429 would hide what the input does.
    '--rate-limit=45/s',
    '--request-timeout=90',
    '--seed=1',
    '--no-shrink',
    '--suppress-health-check=all',
    '--continue-on-failure',
    ...calls.map(([, { operationId }]) => `--include-operation-id=${operationId}`),
  ])
  expect(said).toContain(`Tested: ${calls.length}`)
  expect(await api.curl('/v1/status')).toMatchObject({ region: 'us-east', unreadable: [], failingDuties: [] })
}, 1_200_000)
