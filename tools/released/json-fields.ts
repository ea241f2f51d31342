// The JSON that commands print and routes answer, one field per line.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { freePort, waitFor } from '../../packages/testkit/src/index.ts'
import type { Run } from './sample-data.ts'

/** In this order, on a cluster with the sample data. `$` stands for a scratch folder. */
const COMMANDS = `
status
keyspace list
range list
range lookup shop/a
shard list
region list
region what-if us-east
region evacuate us-east --dry-run
region restart us-east --dry-run
region remove ap-southeast --dry-run
replication show
replication list
placement explain
rebalance us-east --dry-run
explain range shop/a
explain shard 1.0
explain node us-east-n1
route shop/apple
get shop/apple
put shop/fig purple
delete shop/fig
scan shop
scan shop --count
wait --range 1
laggards
rtt
leader explain
leader prefer --clear
upgrade status
upgrade finalize --dry-run
config show
config set nodeLease 7s --dry-run
errors
quarantine list
keyspace create more --owner us-east
range split more k
range merge more k
range assign more/ --to eu-west --standby us-east
range open more/
range policy more/ --failover manual
range standbys more/ --set ap-southeast
replication set more --split-size 1GiB
shard split shop/c --dry-run
shard merge shop/p --dry-run
shard hand-over 1.0
shard moves
node undrain us-east-n3
range transfer shop/a --to eu-west --dry-run
range transfer shop/a --to eu-west
ops list --all
tax
access show
whoami
audit log
audit export $/audit
backup create --to $/backups
backup list $/backups
backup prune $/backups --keep 1
certs init --dir $/certs
certs issue --client shop --dir $/certs
certs status --dir $/certs`

/** The keys of these objects are data: they depend on what the servers happened to change last. */
const AUDITED_VALUE = /\.changes\[\]\.(before|after)\./

export async function commandFields(run: Run, folder: string, commands = COMMANDS): Promise<string[]> {
  const lines: string[] = []
  for (const line of commands.trim().split('\n')) {
    const document = await run(...line.split(' ').map((word) => word.replace('$', folder)))
    lines.push(...fieldsOf(document, `json ${line} `))
  }
  return lines.filter((line) => !AUDITED_VALUE.test(line))
}

/** Starts a router for the cluster in `data` with the given command line of `meridian`, and calls each of its routes. */
export async function routeFields(
  [program, ...first]: readonly [string, ...string[]],
  data: string,
): Promise<string[]> {
  const address = `127.0.0.1:${await freePort()}`
  const args = ['--data', data, 'router', '--insecure', '--listen', address]
  const router = spawn(program, [...first, ...args], { stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(router, 'close')
  const call = (path: string, init?: RequestInit): Promise<Response> => fetch(`http://${address}${path}`, init)
  try {
    const isReady = async (): Promise<boolean> => (await call('/readyz').catch(() => undefined))?.ok === true
    await waitFor('the router', isReady, { timeoutMs: 60_000 })
    const body = JSON.stringify({ keyspace: 'shop', keys: ['apple'] })
    const requests: readonly (readonly [string, RequestInit?])[] = [
      ['/v1/route/shop/apple'],
      ['/v1/route/nothing/apple'],
      ['/v1/routes', { method: 'POST', body, headers: { 'content-type': 'application/json' } }],
      ['/v1/changes'],
      ['/healthz'],
      ['/readyz'],
      ['/metrics'],
    ]
    const lines: string[] = []
    for (const [path, init] of requests) {
      const response = await call(path, init)
      const route = `route ${init?.method ?? 'GET'} ${path} ${response.status}`
      const isDocument = response.headers.get('content-type')?.startsWith('application/json') === true
      lines.push(route, ...(isDocument ? fieldsOf(await response.json(), `${route} `) : []))
      if (!isDocument) await response.body?.cancel()
    }
    return lines
  } finally {
    router.kill()
    await ended
  }
}

/** Such as `.ranges[].owner string`. An empty list and null are of the type `none`. */
export function fieldsOf(value: unknown, path: string): string[] {
  if (value === null || (Array.isArray(value) && value.length === 0)) return [`${path} none`]
  if (Array.isArray(value)) return value.flatMap((each) => fieldsOf(each, `${path}[]`))
  if (typeof value !== 'object') return [`${path} ${typeof value}`]
  return [`${path} object`, ...Object.entries(value).flatMap(([key, each]) => fieldsOf(each, `${path}.${key}`))]
}

/** The released fields that are gone or have another type. What is `none` on one side tells nothing but its name. */
export function missingFields(released: readonly string[], present: readonly string[]): string[] {
  const pathOf = (line: string): string => line.slice(0, line.lastIndexOf(' '))
  const isWithin = (line: string, path: string): boolean =>
    line.startsWith(path) && /[ .[]/.test(line[path.length] ?? '')
  const known = new Set(present)
  const unknown = [...known].filter((line) => line.endsWith(' none')).map(pathOf)
  const seen = (path: string): string[] => present.filter((line) => isWithin(line, path))
  const untold = unknown.filter((path) => seen(path).every((line) => line === `${path} none`))
  return released.filter((line) => {
    if (known.has(line) || untold.some((path) => isWithin(line, path))) return false
    return !line.endsWith(' none') || seen(pathOf(line)).length === 0
  })
}
