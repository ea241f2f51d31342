/** What the tests of the chart share. Each test file runs in a process of its own, and has one node. */
import { tmpdir } from 'node:os'
import { tempDir, waitFor } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest'
import { Application } from './application.ts'
import { KubernetesNode } from './node.ts'
import { example } from './page.ts'
import { Regions } from './regions.ts'

export const STEP_MS_MAX = 1_200_000
export const ALL = ['us-west', 'eu-west', 'us-east']
export const SCHEMA = `set role app;
create table organizations (id bigint primary key, name text not null);
create table orders (id bigserial primary key, organization_id bigint not null references organizations, entry text not null);
insert into organizations select id, 'number ' || id from generate_series(1, 50) id`
export const [INSTALL, UPGRADE] = [example('helm install'), example('helm upgrade')]

export const whyNot = await new KubernetesNode(tmpdir()).whyNot('check')
export let node: KubernetesNode
export let regions: Regions

/** Starts the node before the tests of a suite, and skips the tests that follow a failed one. */
export function useNode(): void {
  const opened = new AsyncDisposableStack()
  let hasFailed = false

  beforeAll(async () => {
    const kept = process.env['MERIDIAN_TEST_NODE']
    node = new KubernetesNode(kept ?? opened.use(await tempDir()).path)
    regions = new Regions(node)
    if (kept === undefined) opened.defer(() => node.script('down'))
    await node.script('fetch')
    if ((await node.whyNot('is_up')) !== '') await node.script('up')
  }, STEP_MS_MAX)

  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))

  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(`${await node.run('kubectl get pods --all-namespaces')}\n`)
  })

  afterAll(() => opened.disposeAsync())
}

export const us = (commands: string): Promise<string> => regions.in('us-east', commands)

export const urls = (...ids: readonly string[]): string =>
  ids.map((id) => `'postgres://agent@shop.${id}.example.org/shop?sslrootcert=ca.crt&password_file=password'`).join(' ')

export const entries = async (region: string, tenant: number): Promise<Set<string>> =>
  new Set((await regions.sql(region, `select entry from orders where organization_id = ${tenant}`)).split('\n'))

/** A statement can cross the proxy's notice that an idle session ends. */
export const isNoEndOfSession = (failure: string): boolean => !failure.includes('the proxy stops')

/** Does the work while two applications write. Afterwards the cluster is well, and both databases have each acknowledged write. */
export async function underWrites(work: () => Promise<unknown>): Promise<{ readonly failures: readonly string[] }> {
  using near = new Application(node, 'us-east', 7)
  using far = new Application(node, 'eu-west', 42)
  const begun = await Promise.all([near.settled(), far.settled()])
  await work()
  await regions.healthy()
  const [failures, pausesMs]: [string[], number[]] = [[], []]
  for (const [at, application] of [near, far].entries()) {
    const writes = application.writes.slice((begun[at] ?? 1) - 1, await application.settled())
    const acknowledged = writes.filter(({ failure }) => failure === undefined)
    failures.push(
      ...writes.flatMap(({ failure, atMs }) => (failure ? `${new Date(atMs).toISOString()} ${failure}` : [])),
    )
    pausesMs.push(...acknowledged.map(({ atMs }, i) => atMs - (acknowledged[i - 1]?.atMs ?? atMs)))
    const ledger = new Set(acknowledged.map(({ entry }) => entry))
    for (const region of ['us-east', 'eu-west']) {
      const hasAll = async (): Promise<boolean> => ledger.isSubsetOf(await entries(region, application.tenant))
      await waitFor(`every acknowledged write in ${region}`, hasAll, { timeoutMs: 120_000, everyMs: 1000 })
    }
  }
  const told = `${pausesMs.length} writes, ${failures.length} failed, longest pause ${Math.max(...pausesMs)} ms`
  process.stdout.write(`${expect.getState().currentTestName}: ${told} ${failures[0] ?? ''}\n`)
  return { failures }
}

export async function withoutTakeover(work: () => Promise<unknown>): ReturnType<typeof underWrites> {
  const owners = async (): Promise<string[]> => {
    const { ranges } = JSON.parse(await us('meridian range list --json')) as { ranges: Record<string, string>[] }
    return ranges.map(({ owner, generation }) => `${owner} ${generation}`)
  }
  const before = await owners()
  expect(before).toContainEqual(expect.stringMatching(/^eu-west \d+$/))
  const result = await underWrites(work)
  expect(await owners()).toEqual(before)
  return result
}
