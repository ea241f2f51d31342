import { markup, px, table } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import type { DrillResult, Objective, Pause, Phase } from '../drill-result.ts'
import {
  attemptNoun,
  counted,
  countText,
  lagText,
  measureTitle,
  NO_ROWS_WRITTEN,
  objectiveTexts,
  phaseTime,
  phaseTitle,
  sentence,
  timeText,
} from '../words.ts'
import { atText, figures, longSection, mark, note, section, words } from './parts.ts'

const LOST_SHOWN = 20

const capital = (text: string): string => sentence(text).slice(0, -1)

const STATUS: Readonly<Record<Objective['status'], MarkupPart>> = {
  met: mark('passed', 'met'),
  missed: mark('failed', 'missed'),
  unknown: mark('void', 'unknown'),
  none: '',
}

export function objectivesSection(result: DrillResult): Markup {
  const { objectives, writes, writeKinds, drill, probed } = result
  const rows = objectives.map((objective) => {
    const { limit, measured, predicted } = objectiveTexts(objective)
    return [
      capital(measureTitle(objective.name, result)),
      markup`<b>${measured}</b>`,
      limit || '–',
      predicted || '–',
      STATUS[objective.status],
    ]
  })
  const noun = attemptNoun(result)
  const excused =
    writes.excused === 0
      ? ''
      : ` Clients inside a lost region could not make ${counted(writes.excused, noun)}; these do not count.`
  const predicted = objectives.some((objective) => objective.predicted !== null)
    ? markup` The predictions are those of <code>meridian region what-if</code> before the first step, for all ranges of the region.`
    : null
  return section(
    'Objectives',
    table([words('Measure'), figures('Measured'), figures('Objective'), figures('Predicted'), figures('Result')], rows),
    note([
      `The workload (${drill.workload.kind}) had ${counted(writes.acknowledged, noun)} acknowledged.${excused}`,
      probed ? ` ${NO_ROWS_WRITTEN}` : null,
      writeKinds.length === 0
        ? null
        : ' The recovery time, the failed writes and the timeline are those of the transfers.',
      predicted,
    ]),
  )
}

const PHASE_ENDS: Readonly<Record<Exclude<Phase['name'], 'first-write'>, string>> = {
  detect: 'the cluster shows that something is wrong',
  confirm: 'the lease is over, and a second region agrees',
  commit: 'the global tier names the new owner',
  open: 'the range has a new leader',
}

export function phasesSection(result: DrillResult): Markup | null {
  const { recovery } = result
  const noun = attemptNoun(result)
  if (recovery === null || recovery.phases.length === 0) return null
  const { client, range, phases, fromMs, ms } = recovery
  const percent = (part: number): string => px((100 * part) / Math.max(1, ms))
  const rows = phases.map((phase, at) => {
    const before = phases.slice(0, at).reduce((sum, each) => sum + (each.ms ?? 0), 0)
    const bar =
      phase.ms === null
        ? ''
        : markup`<span class="bar"><i style="margin-left:min(${percent(before)}%,100% - 2px);width:${percent(phase.ms)}%"></i></span>`
    return [
      capital(phaseTitle(phase)),
      phase.name === 'first-write' ? `a ${noun} is acknowledged` : PHASE_ENDS[phase.name],
      phase.ms === null ? 'not seen' : phaseTime(phase.ms),
      bar,
    ]
  })
  const missed = phases.some((phase) => phase.ms === null)
    ? ' The time of a phase that was not seen is part of the next one.'
    : ''
  return section(
    'Phases of the recovery',
    table([words('Phase'), words('Ends when'), figures('Took'), words('')], rows),
    note(
      `For ${noun}s from ${client} to the range of ${range}, from the last acknowledgement at ${atText(fromMs)}. The runner polls the cluster, so it sees the end of a phase a little late.${missed}`,
    ),
  )
}

export function pairsSection(result: DrillResult): Markup | null {
  const { pairs, recovery, baseline } = result
  if (pairs.length === 0) return null
  const clients = [...new Set(pairs.map(({ client }) => client))].toSorted()
  const pauseText = ({ ms, open }: Pause): string => `${open ? 'more than ' : ''}${timeText(ms)}`
  const matrix = (title: string, kind: 'outage' | 'failback'): Markup =>
    table(
      [words(title), ...clients.map((client) => figures(`from ${client}`))],
      [...Map.groupBy(pairs, ({ range }) => range)].map(([range, own]) => [
        `Range of ${range}`,
        ...clients.map((client) => {
          const pair = own.find((each) => each.client === client)
          if (kind === 'outage' && pair?.excused) return `(${pauseText(pair.excused)})`
          const pause = pair?.[kind]
          if (!pause) return '–'
          return kind === 'outage' && recovery?.client === client && recovery.range === range
            ? markup`<b>${pauseText(pause)}</b>`
            : pauseText(pause)
        }),
      ]),
    )
  const notes = [
    `The longest time between two acknowledged ${attemptNoun(result)}s. A range has the name of its first owner.`,
    ...(baseline.gapMs === null
      ? []
      : [`In the ${timeText(baseline.ms)} before the first change it was at most ${timeText(baseline.gapMs)}.`]),
    ...(pairs.some(({ excused }) => excused !== null)
      ? ['Figures in brackets do not count: the region of that client was lost.']
      : []),
  ]
  return section(
    'Recovery time by range and client',
    matrix('Outage', 'outage'),
    pairs.some(({ failback }) => failback !== null) ? matrix('Failback', 'failback') : null,
    note(notes.join(' ')),
  )
}

export function lostSection({ lost, unread, faults }: DrillResult): Markup {
  const lags = faults.flatMap(({ says, lag }) =>
    lag === null ? [] : [note(`The fault "${says}" let the standbys catch up first. ${sentence(lagText(lag))}`)],
  )
  const unreadText = `the stored data of ${counted(unread, 'acknowledged write')} was not read after the drill`
  const [oldest, newest] = [lost?.[0], lost?.at(-1)]
  if (lost === null || oldest === undefined || newest === undefined) {
    const text =
      lost === null
        ? `Not known: ${unread === 0 ? 'the stored data was not read after the drill' : unreadText}.`
        : 'None. Every acknowledged write was found after the drill.'
    return section('Lost writes', markup`<p>${text}</p>`, lags)
  }
  const undeclared = lost.filter(({ declared }) => !declared)
  const shown = [...undeclared, ...lost.filter(({ declared }) => declared)].slice(0, LOST_SHOWN)
  const rows = shown.map(({ key, client, atMs, ageMs, declared }) => [
    markup`<code>${key}</code>`,
    client,
    atText(atMs),
    timeText(ageMs),
    declared ? 'listed' : mark('failed', 'not listed'),
  ])
  const listed =
    undeclared.length === 0
      ? 'The quarantine lists all of them.'
      : `The quarantine lacks ${countText(undeclared.length)} of them.`
  return longSection(
    'Lost writes',
    markup`<p>${counted(lost.length, 'write')}, acknowledged between ${atText(oldest.atMs)} and ${atText(newest.atMs)}. ${listed}</p>`,
    table(
      [words('Key or transaction'), words('Client'), figures('Acknowledged'), figures('Age'), figures('Quarantine')],
      rows,
    ),
    unread === 0 ? null : note(`More may be lost: ${unreadText}.`),
    lost.length > shown.length ? note(`${countText(lost.length - shown.length)} more are in report.json.`) : null,
    lags,
  )
}
