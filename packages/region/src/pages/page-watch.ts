import type { Page, RangeId } from '@meridian/topology'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView } from '../region-view.ts'

export interface PageWatchSources {
  readonly view: Pick<RegionView, 'pages' | 'subscribe'>
  readonly ranges: Pick<OwnedRanges, 'subscribe'>
  /** Changes are followed until it aborts. */
  readonly ended: AbortSignal
}

/**
 * Finds the few pages that pass a test, for a loop that asks again and again. A page that has failed is tested again only after
 * it or its range has changed, so the test may depend on nothing else.
 *
 * @returns a function that lists them as they are now
 */
export function watchPages({ view, ranges, ended }: PageWatchSources, passes: (page: Page) => boolean): () => Page[] {
  const candidates = new Set(view.pages.keys())
  const note = (ids: readonly RangeId[]): void => ids.forEach((id) => candidates.add(id))
  if (!ended.aborted)
    for (const unsubscribe of [view.subscribe(({ pages }) => note(pages)), ranges.subscribe(note)])
      ended.addEventListener('abort', () => unsubscribe(), { once: true })
  return () => {
    const found: Page[] = []
    for (const id of candidates) {
      const page = view.pages.get(id)?.page
      if (page !== undefined && passes(page)) found.push(page)
      else candidates.delete(id)
    }
    return found
  }
}
