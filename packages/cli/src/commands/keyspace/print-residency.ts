import { fromWireRange } from '@meridian/protocol'
import type { Exposure, RangeResidency, UnaskedPlace } from '@meridian/protocol'
import { allowedRegions, counted, formatBound, formatKey, formatPlace } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { Tone } from '../../print/paint.ts'
import { endJson, endText, residencyJson } from '../../print/ranges.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { exposureJson, exposureLines } from './allow.ts'

const KEY_COLUMNS = [{ title: 'keyspace' }, { title: 'from' }, { title: 'to' }]
const keyCells = (range: RangeDescriptor): string[] => [range.keyspace, formatBound(range, range.start), endText(range)]
const listText = (regions: readonly RegionId[] | undefined, none: string): string => regions?.join(', ') || none

export const ruleJson = (range: RangeDescriptor) => ({
  rangeId: range.rangeId,
  keyspace: range.keyspace,
  start: formatKey(range.start),
  end: endJson(range.end),
  owner: range.owner,
  standbys: range.standbys,
  ...residencyJson(range),
})

export function ruleLines(ranges: readonly RangeDescriptor[], layout: Layout): string[] {
  const titles = ['allowed', 'own rule', 'keyspace rule', 'owner', 'standbys']
  return tableLines(
    [...KEY_COLUMNS, ...titles.map((title) => ({ title, wrap: true }))],
    ranges.map((range) => [
      ...keyCells(range),
      listText(allowedRegions(range), 'anywhere'),
      listText(range.residency, '-'),
      listText(range.keyspaceResidency, '-'),
      range.owner,
      listText(range.standbys, '-'),
    ]),
    layout,
  )
}

/** All pages of a report. */
export interface ResidencyReport {
  readonly ranges: readonly RangeResidency[]
  readonly unasked: readonly UnaskedPlace[]
  readonly notRestricted: readonly string[]
  readonly exposures: readonly Exposure[]
}

const described = ({ ranges }: ResidencyReport) =>
  ranges.flatMap(({ range, ...found }) => (range === undefined ? [] : [{ ...found, range: fromWireRange(range) }]))

export const countIn = ({ ranges }: ResidencyReport, wanted: string): number =>
  ranges.filter(({ state }) => state === wanted).length

/** Whether a rule is met only because the tables file exempts directory tables from it. */
const hasException = ({ state, directory }: Pick<RangeResidency, 'state' | 'directory'>): boolean =>
  state === 'met' && directory !== undefined

export const reportJson = (report: ResidencyReport) => ({
  violated: countIn(report, 'violated'),
  unconfirmed: countIn(report, 'unconfirmed'),
  unknown: countIn(report, 'unknown'),
  met: countIn(report, 'met'),
  metExceptDirectory: report.ranges.filter(hasException).length,
  ranges: described(report).map(({ range, ...found }) => ({
    ...ruleJson(range),
    ...found,
    globalReferences: found.globalReferences ?? null,
    directory: found.directory ?? null,
  })),
  exposures: report.exposures.map(exposureJson),
  unasked: report.unasked,
  notRestricted: report.notRestricted,
})

const TONES: Readonly<Record<string, Tone>> = { met: 'good', violated: 'bad', unconfirmed: 'bad', unknown: 'bad' }

/** What ends a forbidden copy of each kind. */
const REMEDIES: Readonly<Record<string, string>> = {
  leftover: 'a node deletes it 10 minutes after its last use, while the range is served elsewhere',
  log: 'the neighbouring shard drops these writes when it has had one leader for 10 minutes',
  backup: 'older backups there may have it too. Delete them, or let the retention of the place do it',
  stray:
    "Meridian did not bring these rows, so it leaves them. Delete them there as the agent's role, after SET session_replication_role = replica",
  quarantine:
    'it may be the last copy of these writes. Save what you need, then delete it for good: meridian quarantine drop',
}

const GLOBAL_ROWS_REMEDY =
  'global rows: they have no tenant, so every region stores them. Delete them, set their foreign keys to NULL, or give them a tenant, by a further parent or as a directory table: meridian schema kind'

export function reportLines(report: ResidencyReport, layout: Layout): string[] {
  const ranges = described(report)
  const forbidden = ranges.flatMap(({ range, copies }) =>
    copies.filter((copy) => copy.forbidden).map((copy) => ({ ...copy, range })),
  )
  const table = tableLines(
    [...KEY_COLUMNS, ...['allowed', 'state', 'data in', 'was in'].map((title) => ({ title, wrap: title !== 'state' }))],
    ranges.map(({ range, state, directory, copies, formerRegions }) => [
      ...keyCells(range),
      listText(allowedRegions(range), 'anywhere'),
      {
        text: hasException({ state, directory }) ? 'met except directory' : printable(state),
        tone: TONES[state] ?? 'faint',
      },
      printable(copies.map(({ region, kind }) => `${region} (${kind})`).join(', ') || '-'),
      printable(
        formerRegions.map(({ region, untilWallMs }) => `${region} until ${minuteOf(untilWallMs)}`).join(', ') || '-',
      ),
    ]),
    layout,
  )
  const findings = [
    ...forbidden.map(({ range, region, kind, holders, holderCount }) => {
      const more = holderCount > holders.length ? ` and ${holderCount - holders.length} more` : ''
      return `forbidden: ${kind} of ${formatPlace(range)} in ${region}: ${holders.join(', ')}${more}`
    }),
    ...ranges.flatMap(({ range, globalReferences: { tables = [], regions = [], unknown = '' } = {} }) => [
      ...tables.map(
        ({ table: name, rows }) =>
          `forbidden: ${counted(rows, 'global row')} of ${name} with a foreign key to ${formatPlace(range)}, in ${regions.join(', ')}`,
      ),
      ...(unknown ? [`not counted: the global rows with a foreign key to ${formatPlace(range)}: ${unknown}`] : []),
    ]),
    ...report.unasked.map(({ region, name, reason }) => `not asked: ${name || region || 'the global tier'}: ${reason}`),
  ]
  const remedies = Object.entries(REMEDIES).filter(([kind]) => forbidden.some((copy) => copy.kind === kind))
  const outside = [...exposureLines(report.exposures), ...directoryLines(report)]
  return [
    ...(outside.length === 0 ? [] : ['Stored in regions that a rule forbids:', ...outside, '']),
    ...(ranges.length === 0 ? [] : [...table, '']),
    ...findings.map((line) => layout.paint('bad', printable(line))),
    ...remedies.map(([kind, remedy]) => `${kind}: ${remedy}`),
    ...(ranges.some(({ globalReferences }) => globalReferences?.tables.length) ? [GLOBAL_ROWS_REMEDY] : []),
    conclusion(report),
    '',
    'Not restricted:',
    ...report.notRestricted.map((line) => `  ${printable(line)}`),
  ]
}

/** One line for each directory table, however many ranges of its keyspace have a rule. */
function directoryLines(report: ResidencyReport): string[] {
  const exposed = described(report).flatMap(({ range, directory }) => (directory ? [{ ...directory, range }] : []))
  return [...Map.groupBy(exposed, ({ range }) => range.keyspace)].flatMap(([keyspace, all]) => {
    const regions = [...new Set(all.flatMap((each) => each.regions))].join(', ')
    return (all[0]?.tables ?? []).map(({ table, columns }) =>
      printable(`directory: ${table} of ${keyspace} is also in ${regions}, with the columns ${columns.join(', ')}`),
    )
  })
}

const minuteOf = (wallMs: number): string => `${new Date(wallMs).toISOString().slice(0, 16)}Z`

function conclusion(report: ResidencyReport): string {
  const restricted = report.ranges.length - countIn(report, 'unrestricted')
  if (restricted === 0) return 'no range has a rule'
  const excepted = report.ranges.filter(hasException).length
  const met = countIn(report, 'met') - excepted
  const counts = [
    ...(met > 0 || excepted === 0 ? [`${met} met`] : []),
    ...(excepted > 0 ? [`${excepted} met except for directory tables`] : []),
    ...(countIn(report, 'unconfirmed') > 0 ? [`${countIn(report, 'unconfirmed')} unconfirmed`] : []),
    ...['violated', 'unknown'].map((state) => `${countIn(report, state)} ${state}`),
  ]
  return `${counted(restricted, 'range')} with a rule: ${counts.join(', ')}`
}
