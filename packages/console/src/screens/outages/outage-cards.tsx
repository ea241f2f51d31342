import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { outageHref } from '../../route.ts'
import { sentence } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Loaded } from '../../ui/status.tsx'
import { Ago } from '../../ui/time.tsx'
import { Answers, getSummary, HitTable, OUTAGE_EVERY_MS, WhatToDo, worstOf } from './outage-parts.tsx'

type Outage = Schemas['Outage']

const ROWS_MAX = 5
const PAST_MAX = 5

/** An outage that lasts, for the first screen. */
export function OutageCard({ outage }: { readonly outage: Outage }): JSX.Element {
  const { keyspace, region, term, cause } = outage
  const query = useQuery((signal) => getSummary(outage, signal), [keyspace, region, term], OUTAGE_EVERY_MS)
  const links = (
    <span class="inline">
      <Link href={outageHref(outage)}>All tenants that were hit</Link>
      <WhatToDo outage={outage} />
    </span>
  )
  return (
    <div class="outage ongoing">
      <Card title={`Outage of ${keyspace} in ${region}`} hint={sentence(cause)} actions={links}>
        <Loaded query={query}>
          {(summary) => {
            const rows = worstOf(summary)
            return (
              <>
                <Answers of={summary} />
                <HitTable keyspace={keyspace} rows={rows.slice(0, ROWS_MAX)} />
                {rows.length > ROWS_MAX && (
                  <p>
                    <Link href={outageHref(outage)}>More tenants were hit</Link>
                  </p>
                )}
              </>
            )
          }}
        </Loaded>
      </Card>
    </div>
  )
}

/** What was lost is known only when the region is back, so these stay in sight. */
export function PastOutages({ outages }: { readonly outages: readonly Outage[] }): JSX.Element | null {
  if (outages.length === 0) return null
  return (
    <Card title="Past outages">
      <ul class="rows">
        {outages.slice(0, PAST_MAX).map((outage) => (
          <li key={outageHref(outage)}>
            <p>
              <strong>{outage.keyspace}</strong> {sentence(outage.cause)}{' '}
              <span class="hint">
                <Ago time={outage.sinceWallMs} />
              </span>
            </p>
            <Link href={outageHref(outage)}>Pauses and losses</Link>
          </li>
        ))}
      </ul>
    </Card>
  )
}
