// The console's page of one range: an interval of tenants (keys) with one owner region, and copies in its standby regions. It
// shows the range that contains the `key` of the URL, with its shards (the parts that one node leads each) and its transfers
// (planned changes of the owner). The generation rises with each new owner or bounds, and a shard's epoch with each new leader.
import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { href, route } from '../../route.ts'
import { can } from '../../state/identity.ts'
import { MAP_OLD_MS } from '../../state/overview.ts'
import { bounds, count, duration, figure, keyText, roughly } from '../../ui/format.ts'
import { Card, Facts, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { FromTo, RegionName } from '../../ui/region-name.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { Ago } from '../../ui/time.tsx'
import { Phase } from '../operations/operation-parts.tsx'
import { lagText } from './lag.ts'
import { CopyTrouble, RangeState } from './range-state.tsx'
import { TransferDialog } from './transfer.tsx'

/** @param keyspace the set of all tenants of one application, such as `shop`, of which the range is a part */
export function RangeScreen({ keyspace }: { readonly keyspace: string }): JSX.Element {
  const key = route.value.query.get('key') ?? ''
  const query = { keyspace, key, pageToken: pageToken() }
  // Reloads every 2 s. `pageToken` selects the page of the list of shards.
  const found = useQuery((signal) => answer(api.GET('/v1/views/range', { params: { query }, signal })), [query], 2000)
  // `range.integerKeys` means that its keys are integers, stored with leading zeros, which the page does not show.
  const range = found.data?.summary?.range
  return (
    <Page
      above={
        <>
          <Link href={href(['ranges'])}>Ranges</Link> / <Link href={href(['ranges'], { keyspace })}>{keyspace}</Link>
        </>
      }
      title={range === undefined ? 'Range' : `Range ${range.rangeId}`}
      lead={
        range && (
          <>
            The keys <code class="key">{bounds(range.start, range.end, range.integerKeys)}</code>
            {key !== range.start && (
              <>
                , including <code class="key">{keyText(key, range.integerKeys)}</code>
              </>
            )}
            .
          </>
        )
      }
      actions={
        range && (
          <ChangeButton class="primary" permission="range:transfer" dialog={<TransferDialog range={range} />}>
            Transfer…
          </ChangeButton>
        )
      }
    >
      <Loaded query={found}>{(described) => <Details described={described} isSearch={key !== range?.start} />}</Loaded>
    </Page>
  )
}

interface DetailsProps {
  readonly described: Schemas['DescribeRangeResponse']
  /** The URL names a key other than the range's first, so the shard with that key is marked. */
  readonly isSearch: boolean
}

/**
 * `copies` has an entry for the owner and each standby, with a `trouble` if its replication has stopped or its node is silent.
 */
function Details({
  described: { summary, shards, nextPageToken, copies, transfers },
  isSearch,
}: DetailsProps): JSX.Element | null {
  if (summary?.range === undefined) return null
  const { range } = summary
  const history = can('audit:read') && <Link href={href(['audit'], { range: String(range.rangeId) })}>Audit log</Link>
  return (
    <>
      <Stats>
        <Stat label="Owner">
          <RegionName id={range.owner} />
        </Stat>
        <Stat label="State">
          <RangeState summary={summary} />
        </Stat>
        <Stat label="Generation">{range.generation}</Stat>
        <Stat label="Shards">{summary.shards === undefined ? '–' : count(summary.shards)}</Stat>
        <Stat label="Writes per second">{summary.writesPerS === undefined ? '–' : figure(summary.writesPerS)}</Stat>
      </Stats>
      {copies.map(({ region, trouble }) => (
        <CopyTrouble key={region} region={region} trouble={trouble} />
      ))}
      <div class="columns">
        <Card title="Copies">
          <Table label="Copies" columns={COPIES} rows={copies} keyOf={({ region }) => region} />
        </Card>
        <Card title="Policy">
          <Facts
            of={{
              // The regions that may store the range's tenants.
              Residency: range.residency === undefined ? 'any region' : `only ${range.residency.allowed.join(', ')}`,
              Failover: range.failover === 'manual' ? 'by hand' : 'automatic',
              'Writes without the global tier for': Number(range.budgetMs) > 0 && duration(Number(range.budgetMs)),
              // A standby that may lack more than this does not take over automatically.
              'Largest loss of a takeover':
                range.failover === 'auto' &&
                (range.maxLagMs === undefined ? (range.anyLag === true ? 'any' : 'none') : duration(range.maxLagMs)),
              'Replicas in each region': range.replicas || 'default',
              // The regions that take the place of a lost standby.
              'Replacement regions': range.spares.join(', '),
              'Leader zones': range.leaderZones.join(', '),
              // The name of the set of PostgreSQL databases that store the range.
              'Node pool': range.pool,
            }}
          />
        </Card>
      </div>
      <Card title="Shards" hint="A token is the generation of the range and the epoch of the shard.">
        <Table
          label="Shards"
          columns={shardColumns(isSearch, range.integerKeys)}
          rows={shards}
          keyOf={({ shardId }) => shardId}
          empty={
            <Empty
              title={range.status === 'vacant' ? 'The range is not open yet' : 'This server does not know its shards'}
            />
          }
        />
        <Pager next={nextPageToken} />
      </Card>
      <Card title="History" actions={history}>
        <Table
          label="Transfers"
          columns={TRANSFERS}
          rows={transfers}
          keyOf={({ operation }) => operation}
          empty={<Empty title="No recent transfer">The audit log has takeovers and all older changes.</Empty>}
        />
      </Card>
    </>
  )
}

/**
 * A copy is `current` if its region knows the range's present generation. Otherwise the lag that it reports cannot be trusted.
 */
function lagOf(copy: Schemas['RangeCopy']): string {
  if (copy.role === 'owner') return '–'
  return copy.current ? lagText(copy) : 'not known'
}

const COPIES: readonly Column<Schemas['RangeCopy']>[] = [
  { title: 'Region', cell: ({ region }) => <RegionName id={region} /> },
  {
    title: 'Role',
    // `ageMs` is the age of the server's information about that region, which is normally confirmed every few seconds.
    cell: ({ role, ageMs = 0 }) => (
      <>
        {role} {ageMs > MAP_OLD_MS && <Badge tone="warn">as of {roughly(ageMs)} ago</Badge>}
      </>
    ),
  },
  { title: 'Replication lag', class: 'number', cell: lagOf },
]

const shardColumns = (isSearch: boolean, integerKeys?: boolean): Column<Schemas['ShardSummary']>[] => [
  {
    title: 'Shard',
    cell: ({ shardId, hasKey }) => (
      <>
        {shardId} {isSearch && hasKey && <Badge tone="info">has the key</Badge>}
      </>
    ),
  },
  { title: 'Keys', cell: ({ start, end }) => <code class="key">{bounds(start, end, integerKeys)}</code> },
  {
    title: 'Token',
    class: 'optional',
    cell: ({ token }) => token && <code>{`(${token.generation}, ${token.epoch})`}</code>,
  },
  { title: 'Leader', cell: ({ leader }) => leader ?? <Badge tone="warn">none</Badge> },
  {
    title: 'Replicas',
    class: 'text optional',
    cell: ({ replicas }) => (
      <span class="replicas">
        {replicas.map(({ nodeId, status }) => (
          <Badge key={nodeId} tone={status === 'down' ? 'bad' : undefined}>
            {status === 'up' ? nodeId : `${nodeId}: ${status}`}
          </Badge>
        ))}
      </span>
    ),
  },
  {
    title: 'Created',
    class: 'optional',
    cell: ({ createdWallMs }) =>
      createdWallMs === undefined ? <span class="hint">unknown</span> : <Ago time={createdWallMs} />,
  },
]

const TRANSFERS: readonly Column<Schemas['Operation']>[] = [
  {
    title: 'Began',
    cell: ({ operation, startedWallMs }) => (
      <Link href={href(['operations', operation])}>
        <Ago time={startedWallMs} />
      </Link>
    ),
  },
  { title: 'Transfer', cell: ({ source, target }) => <FromTo source={source} target={target} /> },
  { title: 'Phase', cell: (of) => <Phase of={of} /> },
  { title: 'Reason', class: 'text optional', cell: ({ reason }) => reason },
]
