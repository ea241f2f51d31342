import type { Schemas } from '../../api/client.ts'

interface Seen {
  readonly global?: { readonly reachable: boolean }
  readonly regions: readonly Pick<Schemas['RegionOverview'], 'region' | 'state'>[]
  readonly problems: readonly Pick<Schemas['Problem'], 'kind' | 'severity'>[]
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
  const [worst, ...others] = problems.filter(({ severity }) => severity !== 'notice')
  if (worst && [worst, ...others].every(({ kind }) => kind === 'statements-refused'))
    return 'Statements are being refused'
  if (others.length > 0) return `${others.length + 1} problems need attention`
  if (worst) return worst.kind === 'rollout-halted' ? 'A rollout has halted' : 'One problem needs attention'
  return regions.every(({ state }) => state === 'healthy') ? 'All regions are healthy' : 'Not all regions are healthy'
}
