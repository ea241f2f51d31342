import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { useOutageOf } from '../../state/tenants.ts'
import { sentence } from '../../ui/format.ts'
import { Card, Facts } from '../../ui/layout.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Loaded, Notice } from '../../ui/status.tsx'
import { outText } from '../outages/outage-words.ts'
import { MoveDialog } from './move.tsx'
import { Standbys, UNKNOWN } from './tenant-parts.tsx'

/** Nothing in a keyspace that is known to have no global rows. */
export function Home({ keyspace }: { readonly keyspace: string }): JSX.Element | null {
  const query = useQuery(
    (signal) => answer(api.GET('/v1/keyspaces/{keyspace}/home', { params: { path: { keyspace } }, signal })),
    [keyspace],
    5000,
  )
  const outageOf = useOutageOf(keyspace)
  const { data, problem } = query
  const names = data?.tables && [
    ...data.tables.global,
    ...data.tables.nullable.map((table) => `${table} (rows without a tenant)`),
  ]
  if ((data === undefined && problem === undefined) || names?.length === 0) return null
  const move = data && (
    <ChangeButton
      class="small"
      permission="range:transfer"
      dialog={<MoveDialog keyspace={keyspace} owner={data.owner} />}
    >
      Move the home…
    </ChangeButton>
  )
  return (
    <Card title="Global tables" hint="They belong to no tenant. Only their home writes them." actions={move}>
      <Loaded query={query}>
        {({ owner, standbys, problems }) => (
          <>
            {problems.map((text) => (
              <Notice key={text} tone="warn">
                {sentence(text)}
              </Notice>
            ))}
            <Facts
              of={{
                Home: (
                  <>
                    <RegionName id={owner} /> {outageOf(owner) && <Badge tone="bad">{outText(standbys)}</Badge>}
                  </>
                ),
                Copies: <Standbys of={standbys} />,
                Tables: names?.join(', ') ?? UNKNOWN,
              }}
            />
          </>
        )}
      </Loaded>
    </Card>
  )
}
