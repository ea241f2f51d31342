import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { count, sentence } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Loaded } from '../../ui/status.tsx'
import { Steps } from '../../ui/steps.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { EVERY_MS, isUnderWay, pathOf } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'

type Row = Schemas['RolloutRegionStatus']

const STATES = ['done', 'working', 'failed', 'silent', 'waiting', 'absent', 'reading'] as const

export function Waves({ of }: { readonly of: Rollout }): JSX.Element {
  const { subject, waves, without, state, stage, wave } = of
  const params = { path: pathOf(of), query: { local: true, withRegions: true } }
  const status = useQuery(
    (signal) => answer(api.GET('/v1/rollouts/{kind}/{name}', { params, signal })),
    [subject],
    EVERY_MS,
  )
  const waveOf = ({ region }: Row): number => waves.indexOf(region) + 1
  const columns: Column<Row>[] = [
    { title: 'Wave', cell: (row) => waveOf(row) || '–' },
    {
      title: 'Region',
      cell: ({ region }) => (
        <span class="inline">
          <RegionName id={region} /> {without.includes(region) && <Badge tone="warn">passed over</Badge>}
        </span>
      ),
    },
    { title: 'Progress', class: 'bar-cell optional', cell: ({ counts }) => counts && <Bar counts={counts} /> },
    { title: 'Targets', class: 'text', cell: countsText },
  ]
  const steps = ['Check', 'Canary', ...(waves.length === 0 ? ['Waves'] : waves), 'Active']
  const now = stage === 'check' ? 0 : stage === 'expand' ? 1 + wave : steps.length - 1
  return (
    <Card
      title="Waves"
      hint={
        stage === 'revert'
          ? 'A target is done when it is back at the active version.'
          : 'A canary, then one region after the other. One commit, the gate, makes the version active.'
      }
    >
      {isUnderWay(of) && stage !== 'revert' && (
        <Steps
          names={steps}
          now={now}
          stopped={state === 'running' ? undefined : state === 'halted' ? 'bad' : 'warn'}
        />
      )}
      <Loaded query={status}>
        {({ regions }) => (
          <Table
            label="Waves"
            columns={columns}
            rows={regions.toSorted((a, b) => (waveOf(a) || Infinity) - (waveOf(b) || Infinity))}
            keyOf={({ region }) => region}
          />
        )}
      </Loaded>
    </Card>
  )
}

function countsText({ counts, error }: Row): JSX.Element {
  if (counts === undefined)
    return (
      <span class="hint" title={sentence(error)}>
        not known: no answer
      </span>
    )
  const parts = STATES.filter((state) => counts[state] > 0).map((state) => `${count(counts[state])}\u00a0${state}`)
  return <>{parts.join(', ') || 'none'}</>
}

const Bar = ({ counts }: { readonly counts: Schemas['RolloutCounts'] }): JSX.Element => (
  <span class="cost-bar target-bar" aria-hidden="true">
    {STATES.map((state) => counts[state] > 0 && <span key={state} class={state} style={{ flexGrow: counts[state] }} />)}
  </span>
)
