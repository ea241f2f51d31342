import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { hrefWith, rangeHref, route } from '../../route.ts'
import { regionOf } from '../../state/overview.ts'
import { bounds, count, counted, figure, keyText } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { hueOf, RegionName } from '../../ui/region-name.tsx'
import { Loaded } from '../../ui/status.tsx'

type Segment = Schemas['KeySegment']

/** Up to so many segments have gaps between them. */
const FEW = 80

export function KeySpace({ keyspaces }: { readonly keyspaces: readonly string[] }): JSX.Element {
  const byLoad = route.value.query.get('by') === 'load'
  const colours = (
    <nav class="segments" aria-label="Colour by">
      <Link href={hrefWith({ by: undefined })} aria-current={byLoad ? undefined : 'true'}>
        Owner
      </Link>
      <Link href={hrefWith({ by: 'load' })} aria-current={byLoad ? 'true' : undefined}>
        Load
      </Link>
    </nav>
  )
  return (
    <Card
      title="Key space"
      hint="From the lowest key to the highest. Every range has the same width."
      actions={colours}
    >
      {keyspaces.map((keyspace) => (
        <LoadedStrip key={keyspace} keyspace={keyspace} byLoad={byLoad} />
      ))}
    </Card>
  )
}

function LoadedStrip({ keyspace, byLoad }: Omit<StripProps, 'segments'>): JSX.Element {
  const params = { query: { keyspace } }
  const strip = useQuery((signal) => answer(api.GET('/v1/views/strip', { params, signal })), [keyspace], 3000)
  return (
    <Loaded query={strip}>{({ segments }) => <Strip keyspace={keyspace} segments={segments} byLoad={byLoad} />}</Loaded>
  )
}

function described({ start, end, integerKeys, ranges, owners, writesPerS }: Segment): string {
  const load = writesPerS === undefined ? '' : `, ${figure(writesPerS)} writes/s`
  return `${bounds(start, end, integerKeys)}: ${counted(ranges, 'range')} of ${owners.map(({ region }) => region).join(', ')}${load}`
}

interface StripProps {
  readonly keyspace: string
  readonly segments: readonly Segment[]
  readonly byLoad: boolean
}

function Strip({ keyspace, segments, byLoad }: StripProps): JSX.Element {
  const most = Math.max(0, ...segments.map(({ writesPerS = 0 }) => writesPerS))
  const shares = Map.groupBy(
    segments.flatMap(({ owners }) => owners).toSorted((a, b) => a.region.localeCompare(b.region)),
    ({ region }) => region,
  )
  const every = Math.ceil(segments.length / (innerWidth < 700 ? 4 : 12))
  return (
    <section>
      <header class="strip-head">
        <h3>{keyspace}</h3>
        <p class="inline hint">
          {!byLoad &&
            [...shares].map(([region, parts]) => (
              <span key={region}>
                <RegionName id={region} plain /> {count(parts.reduce((sum, { ranges }) => sum + ranges, 0))}
              </span>
            ))}
          {byLoad && most === 0 && 'No writes in the last two minutes'}
          {byLoad && most > 0 && (
            <>
              0 <span class="load-scale" /> {figure(most)} writes/s
            </>
          )}
        </p>
      </header>
      {/* For the pointer. The table below has the same for the keyboard and for screen readers. */}
      <div aria-hidden="true">
        <div class={`strip ${segments.length <= FEW ? 'few' : ''}`}>
          {segments.map((segment) => (
            <Link
              key={segment.start}
              class={segment.moving > 0 ? 'moving' : ''}
              tabIndex={-1}
              title={described(segment)}
              href={
                segment.ranges === 1
                  ? rangeHref(keyspace, segment.start)
                  : hrefWith({ keyspace, from: segment.start, page: undefined })
              }
            >
              {byLoad ? (
                <span class="load" style={{ '--load': `${(100 * (segment.writesPerS ?? 0)) / (most || 1)}%` }} />
              ) : (
                segment.owners.map(({ region, ranges }, at) => (
                  <span
                    key={at}
                    class={`${hueOf(region)} ${regionOf(region)?.state === 'lost' ? 'lost' : ''}`}
                    style={{ flexGrow: ranges }}
                  />
                ))
              )}
            </Link>
          ))}
        </div>
        <div class="strip-axis">
          {segments.map(
            ({ start, integerKeys }, at) =>
              at % every === 0 && (
                <code
                  key={start}
                  style={{ width: `${(100 * Math.min(every, segments.length - at)) / segments.length}%` }}
                >
                  {keyText(start, integerKeys)}
                </code>
              ),
          )}
        </div>
      </div>
    </section>
  )
}
