import { eventsOf } from '@meridian/history'
import { checkLostList } from '@meridian/history/checkers'
import { regionId } from '@meridian/topology'
import { relocationOf } from '../../postgres/census.ts'
import type { ListedTransaction } from '../../postgres/census.ts'
import { formatMs } from '../../report/figures.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { askCommand, showAnswer } from '../user-commands.ts'
import { untilDone } from '@meridian/drill/wait-until'
import { application, INDONESIA, readCustomers, standbysCopied, tryFormerOwner } from './tenants.ts'

const NAME = 'return'
/** One transaction, with its comment. */
const SCRIPT_LINES = 9
const ENTRIES_MAX = 100_000

interface Overview {
  readonly shards: readonly { readonly shardId: string }[]
  readonly complete: boolean
}

interface Entries {
  readonly entries: readonly { readonly transaction: ListedTransaction }[]
  readonly more: boolean
  readonly complete: boolean
}

export const returnAct: Act = {
  name: NAME,
  shows:
    'The region starts again. Its database has transactions that reached no other region. Meridian lists them, and makes the database a standby.',
  needs: ['move', 'outage'],
  play: async (context) => {
    const { world, recorder, printer, clock } = context
    const takeover = eventsOf(recorder.events, 'txn.owner').findLast(({ how }) => how === 'takeover')
    if (takeover === undefined) throw new Error('assertion: a return without an outage')
    const { from: lost, to: heir } = takeover
    await using far = application(context, NAME, INDONESIA, heir)
    const begunMs = clock.nowMs()
    recorder.record({ kind: 'fault', fault: 'restart', target: lost })
    await world.faults.heal({ region: regionId(lost) })
    printer.progress(`starting the processes of ${lost}`)
    await world.faults.start({ region: regionId(lost) })
    await tryFormerOwner(context, INDONESIA, lost)
    const ids = await untilDone(context, 'the list of lost transactions', () => readList(context))
    recorder.record({ kind: 'txn.listed', ids, complete: true })
    const listMs = clock.nowMs() - begunMs
    await showAnswer(context, `quarantine list --outage ${lost} --sql`, SCRIPT_LINES)
    await standbysCopied(context)
    const followMs = clock.nowMs() - begunMs
    await far.stop()
    await readCustomers(context, heir)
    const { why, counts } = checkLostList(recorder.events)
    printer.text(`Compared with what the applications were told: ${why}.`)
    printer.text(`${lost} had the list after ${formatMs(listMs)}, and was a standby after ${formatMs(followMs)}.`)
    printer.text(
      `Nothing is written back by itself, and ${heir} stays the owner until you run \`meridian region return ${lost}\`.`,
    )
    return { region: lost, listMs, followMs, ...counts }
  },
}

/** @throws Error while the list is not complete */
async function readList(context: DemoContext): Promise<string[]> {
  const overview = await askCommand<Overview>(context, 'quarantine list')
  if (!overview.complete) throw new Error('it is not complete')
  const shards = [...new Set(overview.shards.map(({ shardId }) => shardId))]
  const ids: string[] = []
  for (const shard of shards) {
    const list = await askCommand<Entries>(context, `quarantine list --shard ${shard} --limit ${ENTRIES_MAX}`)
    if (!list.complete || list.more) throw new Error(`that of shard ${shard} is not complete`)
    ids.push(...list.entries.map(({ transaction }) => relocationOf(transaction)))
  }
  return ids
}
