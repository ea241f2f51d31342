import type { ListTenantTaxResponse, TaxUsage, TenantTax } from '@meridian/protocol'
import { lostMsOf, usageOf } from '@meridian/tax'
import { markup, PAGE_STYLE, px, table, trusted } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import { counted, formatMs, formatTenant } from '@meridian/topology'
import {
  CAUSES,
  clientsText,
  gapText,
  msEach,
  percent,
  placementText,
  predictedText,
  regionsOf,
  remarks,
  wallTime,
  windowMs,
} from './print-tenants.ts'

const STYLE = `${PAGE_STYLE}
.bar{display:flex;gap:1px;height:12px;width:130px}.bar.all{height:28px;width:100%;margin:12px 0}.bar i{display:block}
.key{display:inline-block;width:11px;height:11px;margin-right:6px;border-radius:2px}
.distance{background:var(--meridian)}.standby{background:var(--light)}.global{background:var(--etcd)}.hold{background:var(--fsync)}
.work{background:var(--line)}.unknown{border-color:var(--accent)}td b{color:var(--accent)}
.name{display:block;width:max-content;max-width:14em;white-space:pre-wrap;overflow-wrap:anywhere}th{white-space:normal;vertical-align:bottom}`

const MEANINGS = {
  distance: 'round trips to an owner in another region',
  standby: 'commits that wait for a synchronous standby',
  global: 'writes of global rows, which go to the home and wait for all regions',
  hold: 'waits in the proxy, as during a move',
}

/** One file, which loads nothing and runs no script. */
export function tenantTaxPage(keyspace: string, answer: ListTenantTaxResponse): string {
  const { summary, window, unknown } = answer
  const { usage = usageOf(), distanceShare } = summary ?? {}
  const time = `${wallTime(window?.fromWallMs ?? 0)} to ${wallTime(window?.toWallMs ?? 0)}`
  const gaps =
    unknown.length === 0
      ? null
      : markup`<section class="unknown"><h2>Counts are missing</h2><p>No figure on this page includes them.</p><ul class="plain">${unknown.map((gap) => markup`<li>${gapText(gap)}</li>`)}</ul></section>`
  const body =
    summary === undefined || distanceShare === undefined
      ? markup`<h1>No proxy has counted a transaction</h1></header>${gaps}`
      : markup`<h1>Distance is ${percent(distanceShare)} of all database time</h1><p class="finding">${placementText(summary)}</p></header>${gaps}
<div class="tiles">${[
          [
            String(usage.transactions),
            `transactions in ${formatMs(windowMs(answer))}, of ${counted(summary.tenants, 'tenant')}`,
          ],
          [`${msEach(usage.waitedMs, usage)} ms`, 'waited for each transaction'],
          [`${msEach(summary.lostMs, usage)} ms`, 'of that is latency tax'],
          [`${msEach(summary.leastMs, usage)} ms`, 'is the least that placement can reach'],
        ].map(
          ([figure = '', label = '']) => markup`<div class="tile"><b>${figure}</b><span>${label}</span></div>`,
        )}</div>
${causesSection(usage)}${tenantsSection(answer)}${trafficSection(answer)}`
  return markup`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"><meta name="color-scheme" content="light dark"><title>The latency tax of ${keyspace}</title><style>${trusted(STYLE)}</style></head>
<body><main><header><p class="over">Meridian · tax tenants · ${keyspace} · ${time}</p>${body}
<footer>Counted by the proxies. Sessions that connect to a database directly are not included.</footer></main></body></html>
`.markup
}

/** @param wholeMs fills the bar */
const parts = (usage: TaxUsage, wholeMs: number): Markup[] =>
  CAUSES.filter(([, field]) => usage[field] > 0).map(
    ([cause, field]) => markup`<i class="${cause}" style="width:${px((100 * usage[field]) / wholeMs)}%"></i>`,
  )

function causesSection(usage: TaxUsage): Markup {
  const row = (cause: string, meaning: string, ms: number): MarkupPart[] => [
    markup`<i class="key ${cause}"></i>${cause}`,
    formatMs(ms),
    percent(ms / usage.waitedMs),
    meaning,
  ]
  return markup`<section><h2>Where the time goes</h2><div class="bar all" aria-hidden="true">${parts(usage, usage.waitedMs)}<i class="work" style="flex:1"></i></div>${table(
    [{ title: 'cause', words: true }, { title: 'time' }, { title: 'share' }, { title: 'what it is', words: true }],
    [
      ...CAUSES.map(([cause, field]) => row(cause, MEANINGS[cause], usage[field])),
      row(
        'work',
        'the database itself, and the network within a region',
        Math.max(0, usage.waitedMs - lostMsOf(usage)),
      ),
    ],
  )}</section>`
}

function tenantsSection(answer: ListTenantTaxResponse): Markup {
  const regions = regionsOf(answer)
  const mostMs = answer.tenants[0]?.lostMs ?? 0
  const row = (tenant: TenantTax): MarkupPart[] => {
    const { usage = usageOf(), lostMs, owner, best } = tenant
    const about = tenant.estimated ? '~' : ''
    const predicted = (region: string): MarkupPart =>
      region === best && best !== owner
        ? markup`<b>${predictedText(tenant, region)}</b>`
        : predictedText(tenant, region)
    return [
      markup`<bdi class="name">${formatTenant(tenant.tenant)}</bdi>`,
      owner,
      markup`<span class="name">${clientsText(tenant)}</span>`,
      about + usage.transactions,
      about + formatMs(lostMs),
      markup`<div class="bar" aria-hidden="true">${parts(usage, mostMs)}</div>`,
      msEach(lostMs, usage),
      ...regions.map(predicted),
      best === owner ? 'stay' : best || 'unknown',
    ]
  }
  const words = (title: string) => ({ title, words: true })
  const columns = [
    ...['tenant', 'owner', 'clients'].map(words),
    { title: 'transactions' },
    { title: 'lost' },
    words('by cause'),
    ...['ms each', ...regions.map((region) => `in ${region}`)].map((title) => ({ title })),
    words('best'),
  ]
  return markup`<section><h2>Tenants by the time lost</h2><p>Each region's column has the predicted tax with the owner there, in ms per transaction, without holds. A dash: it may not be there.</p>${table(columns, answer.tenants.map(row))}${remarks(answer).map((text) => markup`<p class="note">${text}</p>`)}</section>`
}

function trafficSection({ traffic }: ListTenantTaxResponse): Markup {
  const flows = traffic.map(({ usage = usageOf(), ...pair }) => ({ ...pair, usage, lostMs: lostMsOf(usage) }))
  return markup`<section><h2>Traffic between regions</h2>${table(
    [
      { title: 'clients in', words: true },
      { title: 'owner', words: true },
      ...['transactions', 'round trips', 'lost', 'ms each'].map((title) => ({ title })),
    ],
    flows
      .toSorted((a, b) => b.lostMs - a.lostMs)
      .map(({ clientRegion, owner, usage, lostMs }) => [
        clientRegion,
        owner,
        usage.transactions,
        usage.roundTrips + usage.globalRoundTrips,
        formatMs(lostMs),
        msEach(lostMs, usage),
      ]),
  )}</section>`
}
