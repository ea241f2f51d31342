import type { JSX } from 'preact'
import { useQuery } from '../../api/use-query.ts'
import { href, hrefWith, route } from '../../route.ts'
import { sentence } from '../../ui/format.ts'
import { Card, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { Pager, pageToken } from '../../ui/table.tsx'
import { Answers, getOutage, getSummary, HitTable, OUTAGE_EVERY_MS, WhatToDo } from './outage-parts.tsx'
import { hitOf } from './outage-words.ts'
import type { Hit, Report } from './outage-words.ts'

const CHOICES = [
  { only: '', name: 'All', fits: () => true },
  { only: 'stopped', name: 'Cannot write', fits: ({ state }: Hit) => state === 'stopped' },
  { only: 'lost', name: 'Lost transactions', fits: ({ lostTransactions }: Hit) => Boolean(lostTransactions) },
] as const

export function OutageScreen({
  keyspace,
  region,
}: {
  readonly keyspace: string
  readonly region: string
}): JSX.Element {
  const { query } = route.value
  const name = { keyspace, region, term: Number(query.get('term')) || 0 }
  const choice = CHOICES.find(({ only }) => only === query.get('only')) ?? CHOICES[0]
  const wanted = { only: choice.only, pageSize: 50, pageToken: pageToken() }
  const summary = useQuery((signal) => getSummary(name, signal), [name], OUTAGE_EVERY_MS)
  const page = useQuery((signal) => getOutage(name, wanted, signal), [name, wanted], OUTAGE_EVERY_MS)
  const outage = summary.data?.all.outage
  const choices = (
    <nav class="segments" aria-label="Which tenants">
      {CHOICES.map((each) => (
        <Link
          key={each.only}
          href={hrefWith({ only: each.only || undefined, page: undefined })}
          aria-current={each === choice ? 'true' : undefined}
        >
          {each.name}
        </Link>
      ))}
    </nav>
  )
  const list = (report: Report): JSX.Element => {
    // Every page tells of the home.
    const rows = hitOf(report).filter((hit) => !hit.isHome || (wanted.pageToken === '' && choice.fits(hit)))
    const isUnknown = report.gaps.length > 0 || (choice.only === 'lost' && report.lostTransactions === undefined)
    return (
      <>
        {rows.length === 0 && <Empty title={isUnknown ? 'Not known' : 'No such tenant'} />}
        <HitTable keyspace={keyspace} rows={rows} />
        <Pager next={report.nextPageToken} />
      </>
    )
  }
  return (
    <Page
      above={<Link href={href([])}>World</Link>}
      title={`Outage of ${keyspace} in ${region}`}
      lead={outage && `${sentence(outage.cause)} ${outage.ongoing ? 'The outage is not over.' : 'The outage is over.'}`}
      actions={outage?.ongoing && <WhatToDo outage={outage} />}
    >
      <Loaded query={summary}>
        {(of) => (
          <>
            <Answers of={of} />
            <Card title="Tenants that were hit" actions={choices}>
              <Loaded query={page}>{list}</Loaded>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}
