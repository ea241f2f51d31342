import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startApiWorld } from '../../support/api-world.ts'
import type { ApiWorld } from '../../support/api-world.ts'
import { fuzzedDocument } from '../../support/fuzzed-document.ts'
import { obtainPythonTools } from '../../support/python-tools.ts'

// Programs of others that know only the OpenAPI document, against a real cluster.

const ROOT = new URL('../../..', import.meta.url).pathname
const DOCUMENT = join(ROOT, 'proto/openapi.json')
const PATIENCE = { timeout: 60_000, interval: 200 }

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

it('schemathesis gets only answers that the document describes; a refusal names its field and changes nothing', async () => {
  await api.curl('/v1/keyspaces', '--json', '{"keyspace": "fuzzed", "owner": "us-east"}')
  const { document, calls } = fuzzedDocument(DOCUMENT)
  expect(calls).toBeGreaterThan(70)
  writeFileSync(join(api.folder, 'fuzzed.json'), JSON.stringify(document))
  // With another verb, a path may be a call that is left out.
  writeFileSync(join(api.folder, 'schemathesis.toml'), '[phases.coverage]\nunexpected-methods = []\n')
  const { certificate } = api
  const args = [
    'run',
    'fuzzed.json',
    `--url=${api.url}`,
    `--tls-verify=${certificate}/ca.crt`,
    `--request-cert=${certificate}/tls.crt`,
    `--request-cert-key=${certificate}/tls.key`,
    `--checks=${CHECKS.join()}`,
    '--phases=coverage,fuzzing',
    '--max-examples=5',
    '--max-redirects=0',
    // Below the limit for changes: a 429 would hide what the input does.
    '--rate-limit=45/s',
    '--request-timeout=90',
    '--seed=1',
    '--no-shrink',
    '--suppress-health-check=all',
    '--continue-on-failure',
  ]
  const hooks = {
    SCHEMATHESIS_HOOKS: join(import.meta.dirname, '../../support/schemathesis-hooks.py'),
    PYTHONDONTWRITEBYTECODE: '1',
  }
  expect
    .soft(await api.run(join(bin, 'schemathesis'), args, hooks).catch(String))
    .toMatch(/No issues found|= \d+ warnings? in/)
  const lines = readFileSync(join(api.folder, 'answers.jsonl'), 'utf8').trimEnd().split('\n')
  const answers = lines.map((line) => JSON.parse(line))
  expect(new Set(answers.map(({ call }) => call)).size).toBe(calls)
  const unnamed = answers.filter(({ status, field }) => status === 400 && field === undefined)
  expect.soft([...new Set(unnamed.map(({ call, detail }) => `${call}: ${detail}`))]).toEqual([])
  const logOf = (regional) => api.run('curl', [...api.tls, `${api.url}/v1/audit/lines?regional=${regional}`])
  const log = (await logOf(false)) + (await logOf(true))
  const changes = answers.filter(({ reason }) => log.includes(reason))
  expect(changes.length).toBeGreaterThan(10)
  expect(changes.filter(({ status }) => status >= 400)).toEqual([])
  expect(await api.curl('/v1/status')).toMatchObject({ region: 'us-east', unreadable: [], failingDuties: [] })
}, 900_000)
