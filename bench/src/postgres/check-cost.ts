import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbenchLoad } from './pgbench.ts'
import { selectOf } from './proxy-cost.ts'
import { ACCOUNTS, Shop, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'

const UPDATE = `\\set id random(1, ${ACCOUNTS})\nupdate accounts set balance = balance + 1 where tenant = 0 and id = :id;\n`

/**
 * What the read checks cost a tenant in the application's database, while another tenant is in another region. A session that
 * names its tenant passes no such check, so it is the peer.
 */
export async function runCheckCost(
  options: ShopOptions & { readonly statements: number; readonly transactions: number },
): Promise<SpeedLine[]> {
  const { statements, transactions, rounds, signal, progress } = options
  await using shop = await Shop.open(options, 2)
  const { owner, standby } = shop
  await shop.move([1], standby, owner)
  await shop.follows(owner)

  const lines: SpeedLine[] = []
  for (const [name, script, count] of [
    ['read', selectOf(0), statements],
    ['write', UPDATE, transactions],
  ] as const) {
    const statementUs = async (database: string): Promise<number> => {
      const target = { port: owner.proxyPort, database, user: 'app', passwordFile: owner.passwordFile }
      return 1e6 / (await pgbenchLoad(target, count, signal, script)).perSecond
    }
    const [checked, named]: [number[], number[]] = [[], []]
    for (let round = 0; round <= rounds; round++) {
      const [a, b] = [await statementUs(SHOP), await statementUs(`${SHOP}/0`)]
      // The first round warms the proxy up.
      if (round === 0) continue
      checked.push(a)
      named.push(b)
      progress(`${name}, round ${round} of ${rounds}: ${a.toFixed(1)} µs, with a named tenant ${b.toFixed(1)} µs`)
    }
    const peer = ['with a named tenant', distributionOf(named).p50] as const
    const what = `read checks, time for each ${name} of a tenant at home`
    lines.push(speedLine(what, 'µs', distributionOf(checked).p50, { within: 1.05 }, peer))
  }
  return lines
}
