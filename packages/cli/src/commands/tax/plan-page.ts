import { basename } from 'node:path'
import { renderPlan } from '@meridian/tax/page'
import type { PlannedChoice } from '@meridian/tax/page'
import { comparedChoices } from './plan-lines.ts'
import type { ComparedChoice } from './plan-lines.ts'
import type { PlanAnswer } from './plan.ts'

/** Renders the plan as one HTML file, with the map of the benchmark report. */
export function planPage(answer: PlanAnswer): string {
  const { table, clients, leaders, losses } = answer
  const choices = comparedChoices(answer)
  const own = choices.find(({ isChosen }) => isChosen)
  if (own === undefined) throw new Error('assertion: the chosen voters are not among the choices')
  return renderPlan({
    source: basename(table.file),
    understood: table.summary,
    regions: table.regions.map(({ id, displayName, place }) => ({
      id,
      displayName,
      latitude: place?.latitude ?? null,
      longitude: place?.longitude ?? null,
    })),
    rttMs: (a, b) => table.rttMs(a, b) ?? null,
    clients,
    chosen: plannedChoice(own),
    choices: choices.map(plannedChoice),
    leaders: leaders.map(({ leader, meanMs, worstMs, clients: floors }) => ({
      leader,
      meanMs,
      worstMs,
      floorsMs: clients.map(({ region }) => floors.find((client) => client.region === region)?.floorMs ?? null),
    })),
    losses: losses.map(({ down, leader }) => ({
      down,
      leader: leader === undefined ? null : { region: leader.leader, meanMs: leader.meanMs, worstMs: leader.worstMs },
    })),
  })
}

const plannedChoice = ({ title, voters, factor, leader }: ComparedChoice): PlannedChoice => ({
  title,
  voters,
  factor,
  leader: leader.leader,
  meanMs: leader.meanMs,
  worstMs: leader.worstMs,
})
