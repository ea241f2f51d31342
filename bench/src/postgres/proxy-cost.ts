import { regionPorts } from '@meridian/deploy'
import { distributionOf } from '../distribution.ts'
import { cpuMs, residentBytes } from '../process-use.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbenchLoad } from './pgbench.ts'
import { startPgBouncer } from './pgbouncer.ts'
import { ACCOUNTS, Shop, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'

/** A script of pgbench. */
export const selectOf = (tenant: number): string =>
  `\\set id random(1, ${ACCOUNTS})\nselect balance from accounts where tenant = ${tenant} and id = :id;\n`
/** Connections before the first look at the memory: the first ones load and compile code. */
const WARM_UP = 20

interface Contender {
  readonly pid: number | undefined
  readonly port: number
  readonly database: string
}

/** CPU time for each statement, and memory for each idle connection, of the proxy and of PgBouncer. */
export async function runProxyCost(
  options: ShopOptions & { readonly connections: number; readonly statements: number },
): Promise<SpeedLine[]> {
  const { connections, statements, rounds, signal, progress } = options
  const places = connections + WARM_UP + 50
  await using shop = await Shop.open(options, 1, { connections: 2 * places })
  const { owner } = shop
  // That of the proxy of a second pool, which this cluster lacks.
  const port = regionPorts(options.basePort, 0).proxy(2)
  const pems = shop.cluster.world.regions[0]?.tls?.pems
  await using pgbouncer = await startPgBouncer(owner, port, places, pems)
  const ours = { pid: shop.pid(owner, 'proxy'), port: owner.proxyPort, database: `${SHOP}/0` }
  const theirs = { pid: pgbouncer.pid, port, database: SHOP }

  const idleKb = async (contender: Contender): Promise<number> => {
    const open = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left--) {
        signal.throwIfAborted()
        await (await shop.session(contender.database, contender.port, pems !== undefined)).query('select')
      }
    }
    await open(WARM_UP)
    const before = await residentBytes(contender.pid)
    await open(connections)
    return ((await residentBytes(contender.pid)) - before) / connections / 1000
  }
  const statementUs = async (contender: Contender, sslmode: string): Promise<number> => {
    const before = await cpuMs(contender.pid)
    const target = { ...contender, user: 'app', passwordFile: owner.passwordFile, sslmode }
    const { transactions } = await pgbenchLoad(target, statements, signal, selectOf(0))
    return (1000 * ((await cpuMs(contender.pid)) - before)) / transactions
  }

  // Memory first: the load makes the heap grow, and connections would then fit into it.
  progress(`opening ${connections} connections to each`)
  const what = `proxy, memory for each of ${figure(connections)} idle connections${pems ? ', with TLS' : ''}`
  const lines = [speedLine(what, 'KB', await idleKb(ours), { most: 100 }, ['PgBouncer', await idleKb(theirs)])]
  for (const sslmode of pems === undefined ? ['disable'] : ['disable', 'require']) {
    const [own, peer]: [number[], number[]] = [[], []]
    await statementUs(ours, sslmode)
    for (let round = 1; round <= rounds; round++) {
      const [a, b] = [await statementUs(ours, sslmode), await statementUs(theirs, sslmode)]
      own.push(a)
      peer.push(b)
      progress(`sslmode=${sslmode}, round ${round} of ${rounds}: ${a.toFixed(1)} µs, PgBouncer ${b.toFixed(1)} µs`)
    }
    const name = `proxy, CPU for each statement${sslmode === 'disable' ? '' : ', with TLS'}`
    lines.push(speedLine(name, 'µs', distributionOf(own).p50, { within: 2 }, ['PgBouncer', distributionOf(peer).p50]))
  }
  return lines
}
