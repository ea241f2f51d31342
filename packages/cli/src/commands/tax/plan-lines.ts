import type { LeaderPlan } from '@meridian/tax'
import { tableLines, wrapText } from '../../print/table.ts'
import type { Cell, Layout } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { costOf } from './plan.ts'
import type { Choice, PlanAnswer } from './plan.ts'

/** Number of leader places to compare, in addition to the worst. */
const CHOICES_SHOWN_MAX = 5
/** Voters closer than this are probably in one city, ms. */
const SAME_CITY_MS = 3
/** Most clients that the first line names. */
const CLIENTS_TOLD_MAX = 20
/** A table with more columns would not fit. */
const CLIENT_COLUMNS_MAX = 8

export interface ComparedChoice extends Choice {
  readonly title: string
  /** Cost divided by the cost of the best choice. */
  readonly factor: number
  readonly isChosen: boolean
}

/**
 * The best choice for several places of the leader, the best first and the worst of all last; the chosen voters are
 * marked.
 */
export function comparedChoices({ best, chosen, worst, objective }: PlanAnswer): readonly ComparedChoice[] {
  const [first] = best
  const bestMs = first === undefined ? 0 : costOf(first.leader, objective)
  const isSame = (a: Choice, b: Choice): boolean =>
    a.leader.leader === b.leader.leader && new Set(a.voters).symmetricDifference(new Set(b.voters)).size === 0
  const shown = best.slice(0, CHOICES_SHOWN_MAX)
  const titled = [
    ...shown
      .map((choice, at) => ({ ...choice, title: at === 0 ? 'best' : `${at + 1}.` }))
      .filter((choice, at) => at === 0 || !isSame(choice, worst)),
    ...(shown.some((choice) => isSame(choice, chosen)) || isSame(chosen, worst) ? [] : [{ ...chosen, title: 'yours' }]),
    { ...worst, title: 'worst' },
  ]
  return titled
    .toSorted((a, b) => costOf(a.leader, objective) - costOf(b.leader, objective))
    .map((choice) => ({
      ...choice,
      factor: bestMs === 0 ? 1 : costOf(choice.leader, objective) / bestMs,
      isChosen: isSame(choice, chosen),
    }))
}

export function planJson(answer: PlanAnswer) {
  const { table, objective, clients, chosen, leaders, losses, best, worst, left } = answer
  const nameOf = namer(answer)
  const leaderJson = (leader: LeaderPlan) => ({
    ...leader,
    leader: nameOf(leader.leader),
    clients: leader.clients.map((client) => ({ ...client, region: nameOf(client.region) })),
  })
  const choiceJson = ({ voters, leader: { leader, meanMs, worstMs, quorumMs } }: Choice) => ({
    voters: voters.map(nameOf),
    leader: nameOf(leader),
    meanMs,
    worstMs,
    quorumMs,
  })
  return {
    matrix: { file: table.file, understood: table.summary, leftOut: left.map(nameOf) },
    objective,
    clients: clients.map(({ region, share }) => ({ region: nameOf(region), share })),
    chosen: choiceJson(chosen),
    leaders: leaders.map(leaderJson),
    regionDown: losses.map(({ down, leader }) => ({
      down: nameOf(down),
      leader: leader === undefined ? null : nameOf(leader.leader),
      meanMs: leader?.meanMs ?? null,
      worstMs: leader?.worstMs ?? null,
    })),
    best: best.map(choiceJson),
    worst: choiceJson(worst),
  }
}

export function planLines(answer: PlanAnswer, layout: Layout): string[] {
  const { chosen, clients } = answer
  const nameOf = namer(answer)
  const { leader, meanMs, worstMs } = chosen.leader
  const fact = (label: string, text: string): string[] =>
    wrapText(text, layout.width - 9).map((line, at) => `${(at === 0 ? label : '').padEnd(8)} ${line}`)
  return [
    ...fact('clients', clientsText(answer)),
    ...fact('voters', chosen.voters.map(nameOf).join(', ')),
    ...fact(
      'leader',
      `${nameOf(leader)}: a commit takes at least ${ms(meanMs)} ms on average, ${ms(worstMs)} ms for the farthest client`,
    ),
    ...closeVoters(answer).flatMap((pair) => fact('warning', `${pair}: one disaster may destroy both`)),
    '',
    ...choiceLines(answer, layout),
    '',
    ...leaderLines(answer, clients.length > CLIENT_COLUMNS_MAX ? [] : clients.map(({ region }) => region), layout),
    '',
    ...lossLines(answer, layout),
  ]
}

function closeVoters(answer: PlanAnswer): string[] {
  const { table, chosen } = answer
  const nameOf = namer(answer)
  return chosen.voters.flatMap((a, at) =>
    chosen.voters.slice(at + 1).flatMap((b) => {
      const rttMs = table.rttMs(a, b)
      return rttMs !== undefined && rttMs < SAME_CITY_MS
        ? [`${nameOf(a)} and ${nameOf(b)} are ${ms(rttMs)} ms apart`]
        : []
    }),
  )
}

/** All names that the file has for a region. */
const namer = ({ table }: PlanAnswer): ((id: string) => string) => {
  const names = new Map(table.regions.map(({ id, name }) => [id, printable(name)]))
  return (id) => names.get(id) ?? id
}

export function clientsText(answer: PlanAnswer): string {
  const { clients } = answer
  const [first, second] = clients
  const nameOf = namer(answer)
  const told = clients.length > CLIENTS_TOLD_MAX ? clients.slice(0, CLIENTS_TOLD_MAX / 2) : clients
  const more = told.length < clients.length ? ` and ${clients.length - told.length} more` : ''
  const isEven = first?.share === clients.at(-1)?.share
  if (isEven && second !== undefined)
    return `${told.map(({ region }) => nameOf(region)).join(', ')}${more}, equal shares`
  return told.map(({ region, share }) => `${nameOf(region)} ${Math.round(share * 100)}%`).join(', ') + more
}

function choiceLines(answer: PlanAnswer, layout: Layout): string[] {
  const nameOf = namer(answer)
  return tableLines(
    [
      { title: 'choice' },
      { title: 'leader', wrap: true },
      { title: 'other voters', wrap: true },
      { title: 'mean ms', align: 'right' },
      { title: 'farthest', align: 'right' },
      { title: 'x best', align: 'right' },
    ],
    comparedChoices(answer).map(({ title, voters, leader, factor, isChosen }): Cell[] => [
      title,
      { text: nameOf(leader.leader), tone: isChosen ? 'good' : 'plain' },
      voters
        .filter((voter) => voter !== leader.leader)
        .map(nameOf)
        .join(', '),
      ms(leader.meanMs),
      ms(leader.worstMs),
      factor.toFixed(2),
    ]),
    layout,
  )
}

/** The chosen voters, with each of them as leader. */
function leaderLines(answer: PlanAnswer, clients: readonly string[], layout: Layout): string[] {
  const nameOf = namer(answer)
  return tableLines(
    [
      { title: 'led from', wrap: true },
      { title: 'mean ms', align: 'right' },
      { title: 'farthest', align: 'right' },
      { title: 'quorum', align: 'right' },
      ...clients.map((region) => ({ title: nameOf(region), align: 'right' as const, wrap: true })),
    ],
    answer.leaders.map((leader, at): Cell[] => [
      { text: nameOf(leader.leader), tone: at === 0 ? 'good' : 'plain' },
      ms(leader.meanMs),
      ms(leader.worstMs),
      ms(leader.quorumMs),
      ...clients.map((region) => ms(leader.clients.find((client) => client.region === region)?.floorMs)),
    ]),
    layout,
  )
}

function lossLines(answer: PlanAnswer, layout: Layout): string[] {
  const nameOf = namer(answer)
  return tableLines(
    [
      { title: 'if this fails', wrap: true },
      { title: 'leader', wrap: true },
      { title: 'mean ms', align: 'right' },
      { title: 'farthest', align: 'right' },
    ],
    answer.losses.map(({ down, leader }): Cell[] =>
      leader === undefined
        ? [nameOf(down), { text: 'no commits: no majority is left', tone: 'bad' }, '-', '-']
        : [nameOf(down), nameOf(leader.leader), ms(leader.meanMs), ms(leader.worstMs)],
    ),
    layout,
  )
}

const ms = (value: number | undefined): string => (value === undefined ? '-' : value.toFixed(1))
