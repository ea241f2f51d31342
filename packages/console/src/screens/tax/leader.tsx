import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { count, duration, sentence } from '../../ui/format.ts'
import { Facts } from '../../ui/layout.tsx'
import { hueOf, RegionName } from '../../ui/region-name.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'

export type Explanation = Schemas['ExplainLeaderResponse']
type Candidate = Schemas['LeaderCandidate']

export const explainLeader = (signal: AbortSignal): Promise<Explanation> => answer(api.GET('/v1/leader', { signal }))

const byCost = (a: Candidate, b: Candidate): number => (a.costMs ?? Number.MAX_VALUE) - (b.costMs ?? Number.MAX_VALUE)

export const cheapest = ({ candidates }: Explanation): Candidate | undefined =>
  candidates.filter(({ costMs, obstacle }) => costMs !== undefined && obstacle === '').toSorted(byCost)[0]

export const costWith = ({ candidates }: Explanation, leader: string): number | undefined =>
  candidates.find(({ region }) => region === leader)?.costMs

const OBJECTIVES: Partial<Record<string, string>> = {
  mean: 'The least mean time of a commit, over all demand.',
  worst: 'The least time of a commit for the farthest client.',
}

export function Candidates({ of }: { readonly of: Explanation }): JSX.Element {
  const { candidates, leader, preferred, objective, reason, settings } = of
  const most = Math.max(1, ...candidates.map(({ costMs = 0 }) => costMs))
  const columns: Column<Candidate>[] = [
    {
      title: 'Leader in',
      cell: ({ region }) => (
        <span class="inline">
          <RegionName id={region} />
          {region === leader && <Badge tone="info">leads</Badge>}
          {region === preferred && <Badge>preferred</Badge>}
        </span>
      ),
    },
    { title: 'Cost', class: 'number', cell: ({ costMs }) => (costMs === undefined ? '–' : duration(costMs)) },
    {
      title: 'Compared',
      class: 'bar-cell optional',
      cell: ({ region, costMs = 0, obstacle }) =>
        obstacle === '' ? (
          <span class={`cost-bar ${hueOf(region)}`} aria-hidden="true">
            <span style={{ width: `${(100 * costMs) / most}%` }} />
          </span>
        ) : (
          <span class="hint">{sentence(obstacle)}</span>
        ),
    },
    {
      title: 'To a majority',
      class: 'number optional',
      cell: ({ quorumMs }) => (quorumMs > 0 ? duration(quorumMs) : '–'),
    },
  ]
  const demand = candidates[0]?.clients.filter((client) => client.demand > 0) ?? []
  return (
    <>
      <Table
        label="Places for the leader"
        columns={columns}
        rows={candidates.toSorted(byCost)}
        keyOf={({ region }) => region}
      />
      <Facts
        of={{
          Decision: sentence(reason),
          Aim: OBJECTIVES[objective] ?? objective,
          Demand: demand.length > 0 && (
            <span class="inline">
              {demand.map((client) => (
                <span key={client.region}>
                  <RegionName id={client.region} /> {count(100 * client.demand)}&nbsp;%
                </span>
              ))}
            </span>
          ),
          'It moves':
            settings &&
            `If that saves ${count(100 * settings.hysteresisShare)}\u00a0% and ${duration(settings.hysteresisMs)} for ${duration(settings.holdMs)}; at most every ${duration(settings.cooldownMs)}.`,
        }}
      />
    </>
  )
}

export function PreferDialog({ of }: { readonly of: Explanation }): JSX.Element {
  const [region, setRegion] = useState(of.preferred === '' ? (cheapest(of)?.region ?? of.leader) : '')
  const dryRun = async (signal: AbortSignal): Promise<Plan> => {
    const now = await explainLeader(signal)
    const next = region === '' ? cheapest(now) : now.candidates.find((each) => each.region === region)
    const text = (place: string | undefined): string | undefined => {
      const ms = place === undefined ? undefined : costWith(now, place)
      return ms === undefined ? undefined : `${duration(ms)}, with the leader in ${place}`
    }
    const effect =
      region === ''
        ? 'Costs decide again where the leader is.'
        : region === now.leader
          ? `The leader stays in ${region}, also when another place costs less.`
          : `The leader moves to ${region}. Changes of owners wait for a moment; reads and writes go on.`
    const view = (
      <>
        <Notice>{effect}</Notice>
        {next?.obstacle && (
          <Notice tone="warn" title="It cannot lead now.">
            {sentence(next.obstacle)}
          </Notice>
        )}
        <Facts
          of={{ 'Cost now': text(now.leader), [region === '' ? 'Least cost' : 'Cost then']: text(next?.region) }}
        />
      </>
    )
    return { view }
  }
  const apply = async ({ headers, signal }: Order): Promise<JSX.Element> => {
    const { preferred } = await answer(api.POST('/v1/leader:prefer', { body: { region }, headers, signal }))
    return (
      <Notice
        tone="good"
        title={preferred === '' ? 'No region is preferred: costs decide.' : `${preferred} is preferred.`}
      />
    )
  }
  return (
    <ChangeDialog
      title="Place the global leader"
      verb="Set the preference"
      command={['leader', 'prefer', region || '--clear']}
      dryRun={dryRun}
      apply={apply}
    >
      <label class="field">
        <span>Preferred region</span>
        <select value={region} onChange={(event) => setRegion(event.currentTarget.value)}>
          <option value="">None: costs decide</option>
          {of.candidates.map((each) => (
            <option key={each.region} value={each.region}>
              {each.region}
            </option>
          ))}
        </select>
      </label>
    </ChangeDialog>
  )
}
