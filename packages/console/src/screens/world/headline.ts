import type { Schemas } from '../../api/client.ts'

interface Seen {
  readonly global?: { readonly reachable: boolean }
  readonly regions: readonly Pick<Schemas['RegionOverview'], 'region' | 'state'>[]
  readonly problems: readonly Pick<Schemas['Problem'], 'severity'>[]
}

/** The answer to "is everything well?". It says so only if the server can know it. */
export function headline({ global, regions, problems }: Seen): string {
  if (global?.reachable !== true) return 'The global tier does not answer'
  for (const [state, word] of [
    ['lost', 'lost'],
    ['late', 'silent'],
  ]) {
    const [first, ...others] = regions.filter((region) => region.state === state)
    if (first) return others.length === 0 ? `${first.region} is ${word}` : `${others.length + 1} regions are ${word}`
  }
  const { length } = problems.filter(({ severity }) => severity !== 'notice')
  if (length > 0) return length === 1 ? 'One problem needs attention' : `${length} problems need attention`
  return regions.every(({ state }) => state === 'healthy') ? 'All regions are healthy' : 'Not all regions are healthy'
}
