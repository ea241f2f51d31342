import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { answer, api } from '../../api/client.ts'
import { useOperation } from '../../api/use-operation.ts'
import { useQuery } from '../../api/use-query.ts'
import { href } from '../../route.ts'
import { can } from '../../state/identity.ts'
import { overview } from '../../state/overview.ts'
import { count, counted, dateOf, duration, sentence, timeText } from '../../ui/format.ts'
import { Card, Facts, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { Ago } from '../../ui/time.tsx'
import { AbortButton } from './abort.tsx'
import { Approvals } from './approvals.tsx'
import { OperationLink, Phase, Progress, Subject, titleOf } from './operation-parts.tsx'
import type { Operation } from './operation-parts.tsx'
import { RecentEvents } from './recent-events.tsx'
import { RunningList } from './running.tsx'

const PAGE_SIZE = 15

const took = ({ startedWallMs, updatedWallMs }: Operation): string =>
  duration(Math.max(0, Number(updatedWallMs) - Number(startedWallMs)))

/** @param id of one operation; undefined: all */
export const OperationsScreen = ({ id }: { readonly id: string | undefined }): JSX.Element =>
  id === undefined ? <AllOperations /> : <OneOperation id={id} />

function AllOperations(): JSX.Element {
  const { operations = [], operationsRunning = 0, global } = overview.value ?? {}
  const isKnown = global?.reachable !== false
  const more = operationsRunning - operations.length
  return (
    <Page title="Operations" lead="Transfers, takeovers and jobs of the whole cluster.">
      <Approvals />
      {operations.length > 0 ? (
        <Card
          title="Running"
          hint={more > 0 && `The newest ${count(operations.length)}. The journal below has ${counted(more, 'other')}.`}
        >
          <RunningList operations={operations} />
        </Card>
      ) : (
        <Notice tone={isKnown ? 'good' : 'info'}>
          {isKnown ? 'Nothing is running.' : 'Nothing was running when the global tier last answered.'}
        </Notice>
      )}
      <div class="with-aside">
        <Journal running={operations.map(({ operation, phase }) => `${operation} ${phase}`)} />
        <RecentEvents />
      </div>
    </Page>
  )
}

const COLUMNS: readonly Column<Operation>[] = [
  { title: 'Operation', cell: (of) => <OperationLink of={of} /> },
  { title: 'Of', class: 'text optional', cell: (of) => <Subject of={of} /> },
  { title: 'State', cell: (of) => <Phase of={of} /> },
  { title: 'Took', class: 'number optional', cell: (of) => of.ended && took(of) },
  { title: 'Last step', class: 'number', cell: (of) => <Ago time={of.updatedWallMs} /> },
]

function Journal({ running }: { readonly running: readonly string[] }): JSX.Element {
  const query = { all: true, pageSize: PAGE_SIZE, pageToken: pageToken() }
  const state = useQuery((signal) => answer(api.GET('/v1/operations', { params: { query }, signal })), [query], 5000)
  // The overview tells of a change sooner than the next poll.
  useEffect(() => {
    if (state.data) state.reload()
  }, [running.join()])
  return (
    <Card title="Journal" hint="What runs, then what has ended in the last 30 days.">
      <Loaded query={state}>
        {({ operations, nextPageToken }) => (
          <>
            <Table
              label="Journal"
              columns={COLUMNS}
              rows={operations}
              keyOf={({ operation }) => operation}
              empty={<Empty title="No operations yet" />}
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}

function OneOperation({ id }: { readonly id: string }): JSX.Element {
  const state = useOperation(id)
  const of = state.data?.operation
  return (
    <Page
      title={of === undefined ? 'Operation' : titleOf(of)}
      above={<Link href={href(['operations'])}>Operations</Link>}
      lead={<code>{id}</code>}
      actions={
        of && (
          <>
            {of.kind === 'rollout' && (
              <Link class="button small" href={href(['rollouts'])}>
                Rollouts
              </Link>
            )}
            <AbortButton of={of} />
          </>
        )
      }
    >
      <Loaded query={state}>
        {() =>
          of && (
            <Card
              title="State"
              actions={
                can('audit:read') && <Link href={href(['audit'], { operation: id, hours: '720' })}>Audit log</Link>
              }
            >
              <Progress of={of} />
              <Facts
                of={{
                  Phase: <Phase of={of} />,
                  Of: <Subject of={of} />,
                  Keyspace: of.keyspace,
                  Note: of.note && sentence(of.note),
                  Reason: of.reason,
                  'Asked by': of.requester,
                  Began: timeText(dateOf(of.startedWallMs)),
                  'Last step': <Ago time={of.updatedWallMs} />,
                  Took: of.ended && took(of),
                }}
              />
            </Card>
          )
        }
      </Loaded>
    </Page>
  )
}
