import type { JSX } from 'preact'
import { answer, api } from '../api/client.ts'
import type { Schemas } from '../api/client.ts'
import { useQuery } from '../api/use-query.ts'
import { manualHref } from '../route.ts'
import { tenantKeyspaces } from '../state/tenants.ts'
import { CommandLine } from '../ui/command.tsx'
import { count, counted, duration, roughly, sentence } from '../ui/format.ts'
import { Card, Page } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import { RegionName } from '../ui/region-name.tsx'
import { Badge, Empty, Loaded, Notice } from '../ui/status.tsx'
import { Table } from '../ui/table.tsx'
import type { Column } from '../ui/table.tsx'
import { KeyspaceChoice } from './tenants/tenant-parts.tsx'

const LISTED_MAX = 100
const EVERY_MS = 10_000

const COLUMNS: Column<Schemas['Crossing']>[] = [
  {
    title: 'Statement',
    class: 'text statement',
    cell: ({ text, why, reason, remedies }) => (
      <>
        <code>{text || 'An unknown statement'}</code>
        <p class="hint">
          {sentence(why)} ({reason})
        </p>
        <p>
          <strong>Remedy:</strong> {remedies.map((each) => each.text).join(' ') || 'not known yet'}
        </p>
      </>
    ),
  },
  {
    title: 'Outcome',
    cell: ({ outcome, region }) => (
      <>
        <Badge tone={outcome === 'refused' ? 'bad' : 'warn'}>{outcome}</Badge>
        <p>
          <RegionName id={region} />
        </p>
      </>
    ),
  },
  { title: 'Calls', class: 'number', cell: ({ calls }) => count(calls) },
  {
    title: 'Time',
    class: 'number optional',
    cell: ({ outcome, totalMs, calls }) =>
      outcome === 'refused' ? (
        '–'
      ) : (
        <>
          {duration(totalMs)}
          <p class="hint">{duration(totalMs / calls)} each</p>
        </>
      ),
  },
  { title: 'Last call', class: 'number optional', cell: ({ agoMs }) => `${roughly(agoMs)} ago` },
]

/** The statements that cross the WAN or are refused, as `meridian tax statements` lists them. */
export function StatementsScreen({ keyspace: named }: { readonly keyspace: string | undefined }): JSX.Element {
  const keyspace = named ?? tenantKeyspaces()[0]
  if (keyspace === undefined) return <Page title="No statements" lead="This server knows no keyspace on PostgreSQL." />
  return (
    <Page
      title={`Statements of ${keyspace}`}
      lead={
        <>
          Those that have needed another region or were refused, and{' '}
          <Link href={manualHref('postgres/latency-tax.md#statements-that-cross-the-wan')}>what to do about them</Link>.
        </>
      }
    >
      <KeyspaceChoice screen="statements" current={keyspace} />
      <Crossings keyspace={keyspace} />
    </Page>
  )
}

function Crossings({ keyspace }: { readonly keyspace: string }): JSX.Element {
  const params = { path: { keyspace } }
  const query = useQuery(
    (signal) => answer(api.GET('/v1/keyspaces/{keyspace}/crossings', { params, signal })),
    [params],
    EVERY_MS,
  )
  return (
    <Loaded query={query}>
      {({ statements, advice, unknown }) => (
        <>
          {unknown.map((text) => (
            <Notice key={text} tone="warn" title="Some statements may be missing.">
              {sentence(text)}
            </Notice>
          ))}
          {advice.length > 0 && (
            <Card
              title="Advice"
              hint="Each change stands alone. Keys come first, because they let no row leave its region."
            >
              <ul class="rows">
                {advice.map((each) => (
                  <Advice key={each.remedy?.command} advice={each} />
                ))}
              </ul>
            </Card>
          )}
          <Card
            title="Across the WAN, or refused"
            hint={`Refused statements first, and then by time. Their values are left out.${statements.length > LISTED_MAX ? ` These are the first ${LISTED_MAX}.` : ''}`}
          >
            <Table
              label="Statements"
              columns={COLUMNS}
              rows={statements.slice(0, LISTED_MAX)}
              keyOf={({ region, outcome, text }) => `${region} ${outcome} ${text}`}
              empty={unknown.length === 0 && <Empty title="No statement needed another region or was refused" />}
            />
          </Card>
        </>
      )}
    </Loaded>
  )
}

function Advice({ advice: { remedy, statements, calls } }: { readonly advice: Schemas['SchemaAdvice'] }): JSX.Element {
  return (
    <li class="schema-advice">
      <p>
        {remedy?.text}{' '}
        <span class="hint">
          For {counted(statements, 'statement')} with {counted(calls, 'call')}.
        </span>
      </p>
      {remedy?.tables.map(({ name, columns }) => (
        <p key={name}>
          <strong>{name}:</strong> <span class="hint">{columns.join(', ')}</span>
        </p>
      ))}
      <CommandLine line={remedy?.command ?? ''} />
    </li>
  )
}
