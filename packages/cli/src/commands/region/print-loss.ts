import { fromWireRange } from '@meridian/protocol'
import type { PredictRegionLossResponse, RangeLoss } from '@meridian/protocol'
import { counted, formatBound, formatMs } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { rangeJson } from '../../print/ranges.ts'
import { rowsShown, tableLines, wrapText } from '../../print/table.ts'
import type { Cell, Layout } from '../../print/table.ts'

/** Maximum rows on a terminal; `--json` prints all. */
const RANGE_ROWS_MAX = 60

/** Whether another region takes the range over by itself. */
const isInherited = ({ target, byHand }: RangeLoss): boolean => target !== '' && !byHand

/** Whether a standby gets the range: by itself, or by hand if the policy is manual. */
export const followsPolicy = ({ target, byHand, range }: RangeLoss): boolean =>
  target !== '' && (!byHand || range?.failover === 'manual')

export function regionLossJson(region: RegionId, loss: PredictRegionLossResponse) {
  const { brake, ranges, ...rest } = loss
  return {
    region,
    ...rest,
    brake: brake === '' ? null : brake,
    ranges: ranges.map(({ range, target, unavailableMs = null, lagEntries = null, ...each }) => ({
      range: range === undefined ? null : rangeJson(fromWireRange(range)),
      target: target === '' ? null : target,
      unavailableMs,
      lagEntries,
      ...each,
    })),
  }
}

export function regionLossLines(region: RegionId, loss: PredictRegionLossResponse, layout: Layout): string[] {
  const { ranges, heirs } = loss
  const summary = summaryOf(region, loss).flatMap(({ text, isBad }) =>
    wrapText(printable(text), layout.width).map((line) => layout.paint(isBad ? 'bad' : 'plain', line)),
  )
  if (ranges.length === 0) return summary
  const shown = ranges.slice(0, rowsShown(layout, RANGE_ROWS_MAX))
  const hidden = ranges.length - shown.length
  return [
    ...summary,
    '',
    ...tableLines(
      [
        { title: 'range', align: 'right' },
        { title: 'keyspace', wrap: true },
        { title: 'start', wrap: true },
        { title: 'to' },
        { title: 'no writes for' },
        { title: 'lacks', align: 'right' },
        { title: 'writes/s', align: 'right' },
        { title: 'because', wrap: true },
      ],
      shown.map((each) => [
        String(each.range?.rangeId ?? ''),
        printable(each.range?.keyspace ?? ''),
        each.range === undefined ? '' : formatBound(each.range, fromWireRange(each.range).start),
        targetCell(each),
        each.unavailableMs === undefined ? 'not known' : `${formatMs(Number(each.unavailableMs))} or more`,
        lackText(each),
        each.range?.pool === undefined ? each.writesPerS.toFixed(1) : '-',
        printable(each.why),
      ]),
      layout,
    ),
    ...(hidden === 0 ? [] : [layout.paint('faint', `and ${hidden} more; use --json to see all`)]),
    '',
    ...tableLines(
      [
        { title: 'standby' },
        { title: 'gets ranges', align: 'right' },
        { title: 'shards now', align: 'right' },
        { title: 'then', align: 'right' },
        { title: 'nodes up', align: 'right' },
        { title: 'capacity', align: 'right' },
        { title: 'room' },
      ],
      heirs.map(({ region: heir, ranges: gets, shardsBefore, shardsAfter, nodesUp, nodes, capacity, hasRoom }) => [
        printable(heir),
        String(gets),
        String(shardsBefore),
        String(shardsAfter),
        {
          text: nodes === 0 ? 'none known' : `${nodesUp} of ${nodes}`,
          tone: nodesUp === nodes && nodes > 0 ? 'plain' : 'bad',
        },
        String(capacity),
        hasRoom === undefined ? '-' : { text: hasRoom ? 'yes' : 'no', tone: hasRoom ? 'good' : 'bad' },
      ]),
      layout,
    ),
  ]
}

function lackText({ lagEntries, lagMs, synchronous }: RangeLoss): string {
  if (synchronous === true) return 'nothing'
  return lagMs === undefined ? String(lagEntries ?? 'unknown') : formatMs(lagMs)
}

function targetCell(loss: RangeLoss): Cell {
  const { target, byHand } = loss
  if (target === '') return { text: 'nowhere', tone: 'bad' }
  return { text: `${printable(target)}${byHand ? ', by hand' : ''}`, tone: followsPolicy(loss) ? 'good' : 'bad' }
}

function summaryOf(
  region: RegionId,
  { ranges, brake, waitMs, votersLeft, votersNeeded, leadsGlobal }: PredictRegionLossResponse,
): { readonly text: string; readonly isBad: boolean }[] {
  const inherited = ranges.filter(isInherited).length
  const stays = ranges.length - inherited
  const lost = ranges.reduce((sum, { lagEntries = 0n }) => sum + lagEntries, 0n)
  const lags = ranges.flatMap(({ lagMs, synchronous }) => (synchronous === true ? [] : (lagMs ?? [])))
  const unknown = ranges.filter(
    ({ target, lagEntries, lagMs, range }) =>
      target !== '' && range?.status !== 'vacant' && (lagEntries ?? lagMs) === undefined,
  ).length
  const works = votersLeft >= votersNeeded
  const voters = `${counted(votersLeft, 'voter')} would work, it needs ${votersNeeded}`
  return [
    {
      text: `${region} owns ${counted(ranges.length, 'range')}: ${inherited} would be taken over by itself, ${stays} not`,
      isBad: !ranges.every(followsPolicy),
    },
    ...(ranges.some(({ byHand }) => byHand)
      ? [{ text: `a person would decide, with: meridian region failover ${region}`, isBad: false }]
      : []),
    ...(brake === '' ? [] : [{ text: `nothing would be taken over: ${brake}`, isBad: true }]),
    ...troubleLines(ranges).map((text) => ({ text, isBad: true })),
    ...(brake === '' && inherited > 0
      ? [{ text: `the takeover begins in ${formatMs(Number(waitMs))}, when the lease has surely ended`, isBad: false }]
      : []),
    ...(ranges.length > 0 && ranges.every(({ range }) => range?.pool !== undefined)
      ? []
      : [{ text: `writes that the copies lack: ${lost}, as far as known`, isBad: lost > 0n }]),
    ...(unknown === 0
      ? []
      : [{ text: `what the copies of ${counted(unknown, 'range')} lack is not known`, isBad: true }]),
    ...(lags.length === 0
      ? []
      : [
          {
            text: `the copies are up to ${formatMs(Math.max(...lags))} behind; a region that is only cut off also writes until its lease or budget ends`,
            isBad: false,
          },
        ]),
    {
      text: works
        ? `the global tier goes on: ${voters}${leadsGlobal ? '; it elects another leader first, and the wait begins anew' : ''}`
        : `the global tier stands still: ${voters}`,
      isBad: !works,
    },
  ]
}

/** One for each cause: a stream that has stopped may have thousands of ranges. */
function troubleLines(ranges: readonly RangeLoss[]): string[] {
  const causes = Map.groupBy(
    ranges,
    ({ target, trouble }) => trouble && `the copy in ${target} is ${trouble.state}: ${trouble.why}`,
  )
  causes.delete(undefined)
  return Array.from(
    causes,
    ([cause, [first, ...alike]]) =>
      `range ${first?.range?.rangeId}${alike.length === 0 ? '' : ` and ${alike.length} more`}: ${cause}`,
  )
}
