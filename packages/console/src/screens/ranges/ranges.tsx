import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { hrefWith, rangeHref, route } from '../../route.ts'
import { overview } from '../../state/overview.ts'
import { Command } from '../../ui/command.tsx'
import { Filter } from '../../ui/filter.tsx'
import { bounds, count, counted, figure } from '../../ui/format.ts'
import { Card, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { RangeState } from './range-state.tsx'
import { KeySpace } from './strip.tsx'

type Row = Schemas['RangeSummary'] & { readonly range: Schemas['Range'] }

const STRIPS_MAX = 3

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Keys',
    cell: ({ range: { keyspace, start, end, integerKeys } }) => (
      <Link href={rangeHref(keyspace, start)}>
        <code class="key">
          {keyspace} {bounds(start, end, integerKeys)}
        </code>
      </Link>
    ),
  },
  { title: 'Owner', cell: ({ range }) => <RegionName id={range.owner} /> },
  { title: 'State', cell: (row) => <RangeState summary={row} /> },
  {
    title: 'Standbys',
    class: 'optional',
    cell: ({ range }) => (
      <span class="inline hint">
        {range.standbys.length === 0 ? 'none' : range.standbys.map((id) => <RegionName key={id} id={id} plain />)}
      </span>
    ),
  },
  { title: 'Shards', class: 'number optional', cell: ({ shards }) => (shards === undefined ? '–' : count(shards)) },
  {
    title: 'Writes/s',
    class: 'number optional',
    cell: ({ writesPerS }) => (writesPerS === undefined ? '–' : figure(writesPerS)),
  },
  { title: 'Generation', class: 'number optional', cell: ({ range }) => range.generation },
]

export function RangesScreen(): JSX.Element {
  const { keyspaces = [], regions = [] } = overview.value ?? {}
  const { query } = route.value
  const [keyspace, owner, key] = [query.get('keyspace') ?? '', query.get('owner') ?? '', query.get('from') ?? '']
  const wanted = { keyspace, owner, key, pageToken: pageToken() }
  const list = useQuery(
    (signal) => answer(api.GET('/v1/views/ranges', { params: { query: wanted }, signal })),
    [wanted],
    3000,
  )
  const lead = 'Which region orders the writes of which keys. Press / to find a key.'
  if (keyspaces.length === 0)
    return (
      <Page title="Ranges" lead={lead}>
        <Card title="No keyspaces yet" hint="A keyspace begins with one range that has all keys.">
          <Command words={['keyspace', 'create', 'cities', '--owner', regions[0]?.region ?? 'REGION']} />
        </Card>
      </Page>
    )
  const largest = keyspaces
    .toSorted((a, b) => b.ranges - a.ranges)
    .slice(0, STRIPS_MAX)
    .map((each) => each.keyspace)
  const filters = (
    <>
      <Filter label="Keyspace" name="keyspace" options={keyspaces.map((each) => each.keyspace)} />
      <Filter label="Owner" name="owner" options={regions.map(({ region }) => region)} />
    </>
  )
  const from = key !== '' && (
    <>
      From the key <code class="key">{key}</code> on.{' '}
      <Link href={hrefWith({ from: undefined, page: undefined })}>Show all</Link>
    </>
  )
  return (
    <Page title="Ranges" lead={lead} actions={filters}>
      {list.problem?.code !== 'KEYSPACE_UNKNOWN' && <KeySpace keyspaces={keyspace === '' ? largest : [keyspace]} />}
      <Card title={list.data === undefined ? 'Ranges' : counted(list.data.totalSize, 'range')} hint={from}>
        <Loaded query={list}>
          {({ ranges, nextPageToken }) => (
            <>
              <Table
                label="Ranges"
                columns={COLUMNS}
                rows={ranges.filter((row): row is Row => row.range !== undefined)}
                keyOf={({ range }) => range.rangeId}
                empty={<Empty title="No range matches" />}
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  )
}
