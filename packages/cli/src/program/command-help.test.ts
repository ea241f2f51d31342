import type { Command } from 'commander'
import { expect, test } from 'vitest'
import { recordedProgram, recordedRun } from '../../test/recorded-run.ts'

function pathsOf(command: Command, path: readonly string[] = []): string[][] {
  const below = command.commands.flatMap((each) => pathsOf(each, [...path, each.name()]))
  return [[...path], ...below]
}

const paths = pathsOf(recordedProgram().program)

test('the help lists these commands', () => {
  expect(
    paths
      .map((path) => path.join(' '))
      .filter(Boolean)
      .toSorted(),
  ).toEqual([
    'access',
    'access approve',
    'access confine',
    'access grant',
    'access issuer',
    'access revoke',
    'access role',
    'access second-person',
    'access show',
    'apply',
    'audit',
    'audit export',
    'audit log',
    'audit refused',
    'audit verify',
    'complete',
    'completion',
    'console',
    'context',
    'context add',
    'context list',
    'context remove',
    'context show',
    'context unset',
    'context use',
    'delete',
    'diff',
    'errors',
    'events',
    'explain',
    'explain node',
    'explain range',
    'explain shard',
    'export',
    'get',
    'help',
    'home',
    'home move',
    'home show',
    'keyspace',
    'keyspace create',
    'keyspace delete',
    'keyspace list',
    'laggards',
    'leader',
    'leader explain',
    'leader prefer',
    'login',
    'logout',
    'node',
    'node decommission',
    'node drain',
    'node list',
    'node undrain',
    'ops',
    'ops abort',
    'ops list',
    'ops show',
    'ops wait',
    'outage',
    'outage list',
    'outage show',
    'parameters',
    'parameters apply',
    'parameters diff',
    'parameters history',
    'parameters list',
    'parameters plan',
    'parameters rollback',
    'parameters show',
    'parameters status',
    'placement',
    'placement explain',
    'put',
    'quarantine',
    'quarantine drop',
    'quarantine list',
    'range',
    'range assign',
    'range list',
    'range lookup',
    'range mark-lost',
    'range merge',
    'range open',
    'range policy',
    'range split',
    'range standbys',
    'range transfer',
    'rebalance',
    'region',
    'region evacuate',
    'region failover',
    'region list',
    'region remove',
    'region restart',
    'region return',
    'region what-if',
    'replication',
    'replication list',
    'replication set',
    'replication show',
    'residency',
    'residency allow',
    'residency clear',
    'residency report',
    'residency set',
    'residency show',
    'rollout',
    'rollout list',
    'rollout pause',
    'rollout resume',
    'rollout retry',
    'rollout rollback',
    'rollout start',
    'rollout status',
    'route',
    'rtt',
    'scan',
    'shard',
    'shard hand-over',
    'shard list',
    'shard merge',
    'shard move',
    'shard moves',
    'shard split',
    'status',
    'takeovers',
    'takeovers pause',
    'takeovers resume',
    'takeovers status',
    'tax',
    'tax statements',
    'tax tenants',
    'tenant',
    'tenant advise',
    'tenant erase',
    'tenant export',
    'tenant list',
    'tenant move',
    'tenant restore',
    'tenant restrict',
    'tenant show',
    'topology',
    'topology apply',
    'topology show',
    'upgrade',
    'upgrade finalize',
    'upgrade run',
    'upgrade status',
    'version',
    'wait',
    'watch',
    'webhooks',
    'webhooks list',
    'webhooks remove',
    'webhooks rotate',
    'webhooks set',
    'webhooks test',
    'whoami',
  ])
})

test.each(paths.map((path) => [path.join(' '), path] as const))(
  'the help of "%s" has an example and fits into 80 columns',
  async (name, path) => {
    const { exit, stdout } = await recordedRun([...path, '--help'])
    expect(exit).toBe(0)
    const examples = stdout.slice(stdout.search(/^Examples?:$/m))
    expect(examples).toContain(`\n  meridian ${name}`)
    for (const line of stdout.split('\n')) expect(line.length, line).toBeLessThanOrEqual(80)
  },
)

test('help prints the help of a command at any depth, and refuses a word that is none', async () => {
  for (const path of [[], ['range'], ['range', 'transfer']])
    expect(await recordedRun(['help', ...path])).toEqual(await recordedRun([...path, '--help']))
  expect(await recordedRun(['help', 'range', 'nope'])).toEqual({
    exit: 2,
    stdout: '',
    stderr: 'error INVALID_ARGUMENT: unknown command "nope"; see: meridian help range\n',
  })
})

test('the help lists the everyday commands, and with --all every one', async () => {
  const listed = async (...args: string[]) => (await recordedRun(args)).stdout.match(/(?<=^ {2})[a-z][a-z-]*/gm)
  expect(await listed('--help')).toEqual(
    expect.arrayContaining(['status', 'tenant', 'tax', 'home', 'outage', 'quarantine']),
  )
  expect(await listed('--help')).not.toContain('scan')
  // Only shells call `complete`.
  const all = paths.flatMap((path) => path.slice(0, 1)).filter((name) => name !== 'complete')
  expect(await listed('help', '--all')).toEqual(expect.arrayContaining(all))
})

test('version needs no cluster', async () => {
  expect((await recordedRun(['version'])).stdout).toMatch(/^meridian 1\.2\.3 \(format \d+, Node \d/)
  const { stdout } = await recordedRun(['version', '--json'])
  expect(JSON.parse(stdout)).toEqual({ version: '1.2.3', format: expect.any(Number), node: process.versions.node })
})

test('the help shows no alias', async () => {
  for (const path of paths.filter((each) => each.at(-1) !== 'standbys')) {
    const { stdout } = await recordedRun([...path, '--help'])
    expect(stdout, path.join(' ')).not.toMatch(
      /--standby |--abort|--range |^ {2}standbys \[|\[key]|\[more|keyspace\/start/m,
    )
  }
})
