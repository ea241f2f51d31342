import { found } from '@meridian/deploy'
import type { Finding, ProcessConfig } from '@meridian/deploy'
import { checkConnectivity, formatAddress, parseAddress, withDatabase } from '@meridian/postgres'
import type { Finding as DatabaseFinding } from '@meridian/postgres'
import { messageOf } from '@meridian/topology'

type Agent = Pick<NonNullable<ProcessConfig['agents']>[number], 'id' | 'pool' | 'url' | 'peers'>
type Proxy = Pick<NonNullable<ProcessConfig['proxies']>[number], 'pool' | 'url'>

const CONNECT_MS_MAX = 5_000

/** The databases of the agents and proxies of this machine. */
export async function databaseFindings(
  {
    agents = [],
    proxies = [],
  }: { readonly agents?: readonly Agent[] | undefined; readonly proxies?: readonly Proxy[] | undefined },
  signal: AbortSignal,
): Promise<Finding[]> {
  const alone = proxies.filter(({ pool }) => !agents.some((agent) => agent.pool === pool))
  const lists = await Promise.all([
    ...agents.map((agent) => ofAgent(agent, signal)),
    ...new Map(alone.map((proxy) => [proxy.pool, proxy])).values().map(ofProxy),
  ])
  return lists.flat()
}

function adviceFor({ code }: DatabaseFinding, pool: string): string {
  if (code === 'login')
    return 'check its url in the topology, the files that it names, and pg_hba.conf; postgres adopt creates a missing role or database'
  if (code === 'fence') return 'run: meridian postgres adopt, or install'
  return code === 'stream' ? '' : `for the fix, run: meridian postgres check ${pool}`
}

async function ofAgent({ id, pool, url, peers }: Agent, signal: AbortSignal): Promise<Finding[]> {
  const places = [[id, url] as const, ...Object.entries(peers)].map(([node, text]) => ({
    node,
    address: parseAddress(text),
  }))
  const reached = await checkConnectivity(
    places.map(({ address }) => address),
    signal,
  )
  const rows = (check: string, findings: readonly DatabaseFinding[], otherwise: string): Finding[] =>
    findings.length === 0
      ? [found(check, 'ok', otherwise)]
      : findings.map((each) =>
          found(
            check,
            each.severity === 'refused' ? 'failure' : 'warning',
            `${each.subject} ${each.message}`,
            adviceFor(each, pool),
          ),
        )
  return places.flatMap(({ node, address }, at) => {
    const { findings = [], streams } = reached[at] ?? {}
    const others = places.filter((_, other) => other !== at && reached[other]?.streams !== undefined)
    const database = rows(`database of ${node}`, findings, `${formatAddress(address)} answers, and has the fence`)
    if (places.length === 1) return database
    return [
      ...database,
      ...(streams === undefined
        ? [
            found(
              `streams to ${node}`,
              'warning',
              'not tried: a database is not usable',
              'fix that database, and check again',
            ),
          ]
        : rows(`streams to ${node}`, streams, `arrive from ${others.map((each) => each.node).join(', ')}`)),
    ]
  })
}

/** A proxy learns the other databases from the map. */
async function ofProxy({ pool, url }: Proxy): Promise<Finding[]> {
  const address = parseAddress(url)
  try {
    await withDatabase(address, (db) => db.query('select'), { connectTimeoutMs: CONNECT_MS_MAX })
    return [found(`database of ${pool}`, 'ok', `${formatAddress(address)} answers`)]
  } catch (error) {
    return [
      found(
        `database of ${pool}`,
        'failure',
        messageOf(error),
        'check its url in the topology, and the files that it names',
      ),
    ]
  }
}
