import { writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { distributionOf } from '@meridian/bench'
import type { EventOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { MeridianError } from '@meridian/topology'
import type { Relocator } from '../../postgres/relocator.ts'
import { formatCount, formatMs } from '../../report/figures.ts'
import { formatTable } from '../../report/table.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { showAnswer, showCommand } from '../user-commands.ts'
import { waitUntil } from '@meridian/drill/wait-until'
import { showAdvice, showTax } from './advice.ts'
import {
  application,
  CUSTOMERS,
  INDONESIA,
  IRELAND,
  moreWrites,
  pauseMs,
  PER_SECOND,
  rangeOf,
  readCustomers,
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
  shows: `Three applications use node-postgres, each through the proxy of its region. Each sends ${PER_SECOND} transactions/s: a resident moves to another place. The proxies measure what distance costs each tenant, and the advice removes that tax. Then one command moves every other country to the region nearest to its people.`,
  play: async (context) => {
    const { printer, recorder } = context
    await using usa = application(context, NAME, USA)
    await using ireland = application(context, NAME, IRELAND)
    await using indonesia = application(context, NAME, INDONESIA)
    const all = [usa, ireland, indonesia]
    const { owner } = rangeOf(context, INDONESIA.country)
    await moreWrites(context, 'transactions before the moves', all)
    await showTax(context, false)
    const plan = await showAdvice(context)
    const from = recorder.now()
    const advised = await moveCountries(context, misplaced(context).filter(isCustomer), plan)
    await showTax(context, true)
    const moved = advised + (await moveOthers(context))
    await moreWrites(context, 'transactions after the moves', all)
    const span = { from, to: recorder.now() }
    await Promise.all(all.map((each) => each.stop()))
    await showAnswer(context, `tenant list ${context.keyspace} --sort size --limit 8 --quiet`)
    const tenants = [
      figuresOf(context, USA, usa, span),
      figuresOf(context, IRELAND, ireland, span),
      figuresOf(context, INDONESIA, indonesia, span),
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
    return { moved, tenants }
  },
}

interface Move {
  readonly tenant: string
  readonly from: string
  readonly to: string
}

const isCustomer = ({ tenant }: Move): boolean => CUSTOMERS.some(({ country }) => country === tenant)

/** The countries whose owner is not the region nearest to their people. */
const misplaced = (context: DemoContext): Move[] =>
  context.plan
    .map(({ country, region }) => ({ tenant: country, from: rangeOf(context, country).owner, to: region }))
    .filter(({ from, to }) => from !== to)

async function moveOthers(context: DemoContext): Promise<number> {
  const moves = misplaced(context)
  if (moves.length === 0) return 0
  const file = relative('.', join(context.world.dataDir, 'countries.csv'))
  await writeFile(file, ['tenant,region', ...moves.map(({ tenant, to }) => `${tenant},${to}`), ''].join('\n'))
  return moveCountries(context, moves, file)
}

/** @param file has these moves @returns how many have moved */
async function moveCountries(context: DemoContext, moves: readonly Move[], file: string): Promise<number> {
  const { keyspace, recorder } = context
  const t0 = recorder.now()
  for (let attempt = 1; (await showCommand(context, `tenant move ${keyspace} --from-file "${file}"`)) !== 0; attempt++)
    if (attempt === ATTEMPTS_MAX)
      throw new MeridianError('TRANSFER_ENDED', `not all countries have moved in ${ATTEMPTS_MAX} attempts`)
  await waitUntil(context, 'the new owners in the map', () =>
    moves.every(({ tenant, to }) => rangeOf(context, tenant).owner === to),
  )
  for (const move of moves.filter(isCustomer)) recorder.record({ kind: 'txn.owner', t0, how: 'transfer', ...move })
  return moves.length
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
