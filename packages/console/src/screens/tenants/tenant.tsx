import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { href, outageHref, rangeHref } from '../../route.ts'
import { overview } from '../../state/overview.ts'
import { useOutageOf } from '../../state/tenants.ts'
import { counted, duration, sentence } from '../../ui/format.ts'
import { Card, Facts, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { tenantText } from '../../ui/tenant-text.ts'
import { Ago } from '../../ui/time.tsx'
import { outText } from '../outages/outage-words.ts'
import { loadTax, loadTenant } from './load-tenant.ts'
import { MoveDialog } from './move.tsx'
import { TaxChart } from './tax-chart.tsx'
import { chosenWindow, Gaps, perTransaction, WindowChoice } from './tax-parts.tsx'
import { bytesText, rowsText, ruleText, Standbys, Unasked } from './tenant-parts.tsx'
import { Clients, Elsewhere } from './tenant-tax.tsx'

const TITLE_CHARS_MAX = 48

export function TenantScreen({
  keyspace,
  tenant,
}: {
  readonly keyspace: string
  readonly tenant: string
}): JSX.Element {
  const sinceMs = chosenWindow().ms
  // Each call counts the tenant's rows, so it is made often only while something moves.
  const everyMs = overview.value?.operationsRunning ? 2000 : 10_000
  const found = useQuery((signal) => loadTenant(keyspace, tenant, signal), [keyspace, tenant], everyMs)
  const taxed = useQuery((signal) => loadTax(keyspace, tenant, sinceMs, signal), [keyspace, tenant, sinceMs], 5000)
  const of = found.data?.tenant
  const outage = useOutageOf(keyspace)(of?.owner ?? '')
  const tax = taxed.data?.tenant?.usage?.transactions ? taxed.data.tenant : undefined
  const text = tenantText(tenant)
  const letters = Array.from(text)
  const isLong = letters.length > TITLE_CHARS_MAX
  const move = of && (
    <ChangeButton
      class="primary"
      permission="range:transfer"
      dialog={<MoveDialog keyspace={keyspace} tenant={of.tenant} owner={of.owner} residency={of.residency} tax={tax} />}
    >
      Move…
    </ChangeButton>
  )
  return (
    <Page
      above={<Link href={href(['tenants', keyspace])}>Tenants of {keyspace}</Link>}
      title={`Tenant ${isLong ? `${letters.slice(0, TITLE_CHARS_MAX).join('')}…` : text}`}
      lead={isLong && <code class="whole-key">{text}</code>}
      actions={move}
    >
      <Loaded query={found}>
        {({ unasked }) =>
          of && (
            <>
              <Trouble of={of} outage={outage} />
              <Unasked owners={unasked} lacks="So the size is not known." />
              <Figures of={of} tax={tax} isOut={outage !== undefined} />
              <Card title="Placement">
                <Facts
                  of={{
                    Standbys: <Standbys of={of.standbys} />,
                    'Residency rule': ruleText(of.residency),
                    Range: <Link href={rangeHref(keyspace, tenantText(of.tenant))}>Range {of.rangeId}</Link>,
                  }}
                />
              </Card>
              <Card
                title="Tax over time"
                hint="The time that one transaction lost because regions are apart."
                actions={<WindowChoice />}
              >
                <Loaded query={taxed}>
                  {(answer) => (
                    <>
                      <Gaps gaps={answer.unknown} />
                      {answer.points.length > 0 && <TaxChart of={answer} />}
                      {tax === undefined && (
                        <Empty title="No transaction was counted">
                          Only those that pass a proxy are. Very small tenants may be counted without their name.
                        </Empty>
                      )}
                    </>
                  )}
                </Loaded>
              </Card>
              {tax && (
                <div class="columns">
                  <Clients tax={tax} />
                  <Elsewhere tax={tax} />
                </div>
              )}
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

interface TroubleProps {
  readonly of: Schemas['Tenant']
  readonly outage: Schemas['Outage'] | undefined
}

function Trouble({ of, outage }: TroubleProps): JSX.Element {
  return (
    <>
      {outage && (
        <Notice
          tone="bad"
          title={`It ${outText(of.standbys)}.`}
          actions={<Link href={outageHref(outage)}>The outage</Link>}
        >
          {sentence(outage.cause)} That began <Ago time={outage.sinceWallMs} />.{' '}
          {of.standbys.length === 0 && 'It has no standby that could take over.'}
        </Notice>
      )}
      {of.size?.rows === 0 && (
        <Notice title="It has no rows.">
          If you expected some, check the key. It can be placed before it has any.
        </Notice>
      )}
      {of.standbys
        .filter(({ reason }) => reason !== '')
        .map(({ region, state, reason }) => (
          <Notice
            key={region}
            tone={state === 'stopped' ? 'bad' : 'warn'}
            title={`The copy in ${region} ${state === 'stopped' ? 'has stopped' : 'is not known to work'}.`}
          >
            {sentence(reason)}
          </Notice>
        ))}
    </>
  )
}

interface FiguresProps {
  readonly of: Schemas['Tenant']
  readonly tax: Schemas['TenantTax'] | undefined
  readonly isOut: boolean
}

function Figures({ of: { owner, standbys, status, size }, tax, isOut }: FiguresProps): JSX.Element {
  const within = `in the last ${chosenWindow().name.replace(/^1 /, '')}`
  const least = tax?.estimated ? 'at least ' : ''
  const work = status === 'active' ? 'writes its rows' : `its range is ${status}`
  return (
    <Stats>
      <Stat label="Owner" hint={isOut ? `${outText(standbys)} now` : work}>
        <RegionName id={owner} />
      </Stat>
      <Stat label="Size" hint={size && rowsText(size)}>
        {size ? bytesText(size) : 'not known'}
      </Stat>
      <Stat label="Tax of a transaction" hint={tax && `mean ${within}`}>
        {tax ? perTransaction(tax.lostMs, tax.usage) : '–'}
      </Stat>
      <Stat label="Time lost" hint={tax && `by ${least}${counted(tax.usage?.transactions ?? 0, 'transaction')}`}>
        {tax ? `${least}${duration(tax.lostMs)}` : '–'}
      </Stat>
    </Stats>
  )
}
