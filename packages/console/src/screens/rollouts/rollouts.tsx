import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { href } from '../../route.ts'
import { Card, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { EVERY_MS, stageText, State, versionText } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'

const COLUMNS: readonly Column<Rollout>[] = [
  { title: 'Subject', cell: ({ subject }) => <Link href={href(['rollouts', ...subject.split('/')])}>{subject}</Link> },
  { title: 'Active', class: 'version', cell: ({ active }) => versionText(active) },
  { title: 'Wanted', class: 'version', cell: ({ wanted }) => versionText(wanted) },
  { title: 'State', cell: (of) => <State of={of} /> },
  { title: 'Stage', class: 'text optional', cell: (of) => <span class="hint">{stageText(of)}</span> },
]

export function RolloutsScreen(): JSX.Element {
  const query = { pageToken: pageToken() }
  const list = useQuery((signal) => answer(api.GET('/v1/rollouts', { params: { query }, signal })), [query], EVERY_MS)
  return (
    <Page title="Rollouts" lead="Versions of schemas and parameters, brought to their targets wave by wave.">
      <Card title="Subjects" hint="Each with its active version, and its last rollout.">
        <Loaded query={list}>
          {({ rollouts, nextPageToken }) => (
            <>
              <Table
                label="Subjects"
                columns={COLUMNS}
                rows={rollouts}
                keyOf={({ subject }) => subject}
                empty={
                  <Empty title="Nothing has been rolled out">
                    The commands <code>meridian schema</code> and <code>meridian parameters</code> begin rollouts.
                  </Empty>
                }
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  )
}
