import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { count } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import type { Tone } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'

const TONES: Partial<Record<string, Tone>> = {
  HEALTHY: 'good',
  UNHEALTHY: 'bad',
  DRAINING: 'info',
  DECOMMISSIONING: 'info',
}

export function Nodes({ region }: { readonly region: string }): JSX.Element {
  const query = { region, page_size: 50, page_token: pageToken() }
  const list = useQuery((signal) => answer(api.GET('/cluster/nodes', { params: { query }, signal })), [query], 3000)
  return (
    <Card title="Nodes">
      <Loaded query={list}>
        {({ nodes, next_page_token: next }) => (
          <>
            <Table
              label="Nodes"
              rows={nodes}
              keyOf={(node) => node.node_id}
              empty={<Empty title="This server knows no nodes of the region" />}
              columns={[
                { title: 'Node', cell: (node) => node.node_id },
                { title: 'Zone', class: 'optional', cell: ({ zone }) => zone },
                { title: 'State', cell: ({ status }) => <Badge tone={TONES[status]}>{status.toLowerCase()}</Badge> },
                { title: 'Leads', class: 'number', cell: (node) => count(node.shards_led) },
                { title: 'Holds', class: 'number', cell: ({ shards }) => count(shards) },
              ]}
            />
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
