import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { counted, duration } from '../../ui/format.ts'
import { hueOf, RegionName } from '../../ui/region-name.tsx'
import { Ago } from '../../ui/time.tsx'
import { PARTS, perTransaction } from './tax-parts.tsx'

type Point = Schemas['TaxPoint']

/** A slice without a transaction has no bar. */
const eachMs = (ms: number, { usage }: Point): number => (usage?.transactions ? ms / usage.transactions : 0)
const meanMs = (point: Point): number => eachMs(point.lostMs, point)
const ownerOf = ({ flows }: Point): string =>
  flows.toSorted((a, b) => (b.usage?.transactions ?? 0) - (a.usage?.transactions ?? 0))[0]?.owner ?? ''

/** To a figure whose half is round too. */
function roundedUp(ms: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, ms)))
  return power * ([1, 2, 3, 4, 6, 8].find((factor) => factor * power >= ms) ?? 10)
}

/** The mean tax of a transaction in each slice of time, above a band in the colour of the owner. */
export function TaxChart({ of }: { readonly of: Schemas['GetTenantTaxResponse'] }): JSX.Element {
  const { window: { fromWallMs = 0, toWallMs = 0 } = {}, points, unknown } = of
  const mostMs = Math.max(0, ...points.map(meanMs))
  const topMs = roundedUp(mostMs)
  const percent = (wallMs: number): number =>
    100 * Math.min(1, Math.max(0, (wallMs - fromWallMs) / (toWallMs - fromWallMs || 1)))
  const place = (span: Pick<Point, 'fromWallMs' | 'toWallMs'>): Record<string, string> => ({
    left: `${percent(span.fromWallMs)}%`,
    width: `${percent(span.toWallMs) - percent(span.fromWallMs)}%`,
  })
  const [first = 0, last = 0] = [points[0], points.at(-1)].map((point) => point && meanMs(point))
  const words = `The tax of a transaction: ${duration(first)} at first, ${duration(last)} at last, ${duration(mostMs)} at most.`
  return (
    <figure class="tax-chart">
      <div class="tax-scale hint" aria-hidden="true">
        {[topMs, topMs / 2, 0].map((ms) => (
          <span key={ms}>{duration(ms)}</span>
        ))}
      </div>
      <div class="tax-plot" role="img" aria-label={words}>
        {unknown.map((gap, at) => (
          <div key={at} class="tax-gap" style={place(gap)} />
        ))}
        {points.map((point) => (
          <div
            key={point.fromWallMs}
            class={`tax-slice ${hueOf(ownerOf(point))}`}
            style={place(point)}
            title={`${perTransaction(point.lostMs, point.usage)} for each of ${counted(point.usage?.transactions ?? 0, 'transaction')}, owner ${ownerOf(point)}`}
          >
            {PARTS.map(({ field, look }) => (
              <span
                key={field}
                class={look}
                style={{ height: `${(100 * eachMs(point.usage?.[field] ?? 0, point)) / topMs}%` }}
              />
            ))}
          </div>
        ))}
      </div>
      <p class="tax-times hint">
        <Ago time={fromWallMs} />
        <span>now</span>
      </p>
      <figcaption class="inline hint">
        {PARTS.map(({ name, look }) => (
          <span key={name} class={`swatch ${look}`}>
            {name}
          </span>
        ))}
        {unknown.length > 0 && <span class="swatch tax-gap-key">Not all counted</span>}
        <span class="inline tax-owners">
          Line below, the owner:
          {[...new Set(points.map(ownerOf))].map((id) => (
            <RegionName key={id} id={id} plain />
          ))}
        </span>
      </figcaption>
    </figure>
  )
}
