import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { count, counted } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { Unreachable } from './lists.tsx'
import { EVERY_MS, pathOf } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'
import { valueGroups } from './value-groups.ts'
import type { ValueGroup } from './value-groups.ts'

const COLUMNS: readonly Column<ValueGroup>[] = [
  { title: 'Key', class: 'version', cell: ({ key }) => <code>{key}</code> },
  { title: 'Value', class: 'version', cell: ({ value }) => <code>{value}</code> },
  {
    title: 'State',
    class: 'version',
    cell: ({ state, note }) => (
      <>
        <Badge tone={state === 'applied' ? 'good' : 'warn'}>{state}</Badge> <span class="hint">{note}</span>
      </>
    ),
  },
  {
    title: 'In',
    class: 'optional',
    cell: ({ targets }) => (
      <span class="inline">
        {[...new Set(targets.map(({ region }) => region))].map((id) => (
          <RegionName key={id} id={id} />
        ))}
      </span>
    ),
  },
  { title: 'Targets', class: 'number', cell: ({ targets }) => count(targets.length) },
]

export function ValuesInForce({ of }: { readonly of: Rollout }): JSX.Element {
  const params = { path: pathOf(of) }
  const list = useQuery(
    (signal) => answer(api.GET('/v1/rollouts/{kind}/{name}/targets', { params, signal })),
    [params],
    2 * EVERY_MS,
  )
  const part = list.data?.nextPageToken ? ` Only of the first ${counted(list.data.targets.length, 'target')}.` : ''
  return (
    <Card title="Values in force" hint={`What the targets say that they really use.${part}`}>
      <Loaded query={list}>
        {({ targets, unreachable }) => (
          <>
            <Unreachable regions={unreachable} />
            <Table
              label="Values in force"
              columns={COLUMNS}
              rows={valueGroups(targets)}
              keyOf={({ key, value, state, note }) => JSON.stringify([key, value, state, note])}
              empty={<Empty title="No target has reported a value" />}
            />
          </>
        )}
      </Loaded>
    </Card>
  )
}
