import { distributionOf } from '@meridian/bench'
import type { EventOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { MeridianError } from '@meridian/topology'
import type { Relocator } from '../../postgres/relocator.ts'
import { formatCount, formatMs } from '../../report/figures.ts'
import { formatTable } from '../../report/table.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { showCommand } from '../user-commands.ts'
import { waitUntil } from '@meridian/drill/wait-until'
import {
  application,
  INDONESIA,
  IRELAND,
  moreWrites,
  pauseMs,
  PER_SECOND,
  rangeOf,
  readCustomers,
  tenantOf,
  transactionsOf,
  tryFormerOwner,
  USA,
} from './tenants.ts'
import type { Customer } from './tenants.ts'

const NAME = 'move'
/** On a busy machine, a transfer may give up so as to keep the pause short. */
const ATTEMPTS_MAX = 5

/** Times of the recorder. */
interface Span {
  readonly from: number
  readonly to: number
}

export const moveAct: Act = {
  name: NAME,
  shows: `Three applications use node-postgres, each through the proxy of its region. Each sends ${PER_SECOND} transactions/s: a resident moves to another place. Meanwhile Ireland and Indonesia move to the regions of their users.`,
  play: async (context) => {
    const { printer, recorder } = context
    await using usa = application(context, NAME, USA)
    await using ireland = application(context, NAME, IRELAND)
    await using indonesia = application(context, NAME, INDONESIA)
    const all = [usa, ireland, indonesia]
    const { owner } = rangeOf(context, INDONESIA.country)
    await moreWrites(context, 'transactions before the moves', all)
    const from = recorder.now()
    const first = await move(context, IRELAND, ireland)
    const second = await move(context, INDONESIA, indonesia)
    await Promise.all(all.map((each) => each.stop()))
    const tenants = [
      figuresOf(context, USA, usa, { from, to: second.to }),
      figuresOf(context, IRELAND, ireland, first),
      figuresOf(context, INDONESIA, indonesia, second),
    ]
    printer.gap()
    printer.lines([
      ...formatTable(
        [
          { title: 'tenant' },
          { title: 'owner' },
          ...['p50 before', 'after', 'longest pause', 'acknowledged', 'errors'].map((title) => ({
            title,
            align: 'right' as const,
          })),
        ],
        tenants.map((each) => [
          each.country,
          each.owner,
          ...[each.beforeMs, each.afterMs, each.pauseMs].map(formatMs),
          ...[each.acknowledged, each.failed + each.unknown].map(formatCount),
        ]),
      ),
      '',
    ])
    await tryFormerOwner(context, INDONESIA, owner)
    await readCustomers(context, owner)
    return { tenants }
  },
}

/** @returns the time from the command until the application has written to the new owner for a while */
async function move(context: DemoContext, customer: Customer, writer: Relocator): Promise<Span> {
  const { keyspace, recorder } = context
  const { country, region } = tenantOf(context, customer)
  const { owner } = rangeOf(context, country)
  const from = recorder.now()
  for (let attempt = 1; ; attempt++) {
    if ((await showCommand(context, `range transfer ${keyspace}/${country} --to ${region}`)) === 0) break
    if (attempt === ATTEMPTS_MAX)
      throw new MeridianError('TRANSFER_ENDED', `${customer.name} has not moved in ${ATTEMPTS_MAX} attempts`)
  }
  await waitUntil(context, 'the new owner in the map', () => rangeOf(context, country).owner === region)
  recorder.record({ kind: 'txn.owner', t0: from, tenant: country, how: 'transfer', from: owner, to: region })
  await moreWrites(context, 'transactions after the move', [writer])
  return { from, to: recorder.now() }
}

function figuresOf(context: DemoContext, { country }: Customer, writer: Relocator, { from, to }: Span) {
  const sent = transactionsOf(context, writer)
  const having = (status: string): EventOf<'txn'>[] => sent.filter((txn) => txn.status === status)
  const medianMs = (until: number): number => {
    const last = having('ok')
      .filter(({ t }) => t <= until)
      .slice(-PER_SECOND)
    return distributionOf(last.map(({ t0, t }) => (t - t0) / NS_PER_MS)).p50
  }
  return {
    country,
    owner: rangeOf(context, country).owner,
    beforeMs: medianMs(from),
    afterMs: medianMs(to),
    pauseMs: pauseMs(context, writer, from, to),
    acknowledged: having('ok').length,
    failed: having('failed').length,
    unknown: having('unknown').length,
  }
}
