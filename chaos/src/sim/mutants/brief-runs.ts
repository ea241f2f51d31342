import type { Mutant } from './mutant.ts'

/**
 * By the name of a mutant: a time for faults within which its first seed reveals it, ms. Only for bugs that break a
 * safety invariant, because the checkers of liveness need the full time after the faults.
 */
const FAULTY_MS: Readonly<Record<string, number>> = {
  'acknowledged-and-not-committed': 6000,
  'answered-from-a-cache': 5000,
  'blind-commit': 20_000,
  'controller-without-election': 20_000,
  'copy-early': 15_000,
  'deaf-to-feed': 4000,
  'deaf-to-messages': 6000,
  'empty-store-is-new': 18_000,
  'epoch-not-raised': 12_000,
  'flip-per-range': 1000,
  'gate-by-count': 1000,
  'gate-without-observation': 1000,
  'generation-not-raised': 6000,
  'generation-of-its-own': 6000,
  'id-block-not-recorded': 20_000,
  'keep-alive-for-renewal': 12_000,
  'lease-checked-by-timer': 16_000,
  'lease-from-receipt': 5000,
  'no-margin': 15_000,
  'overtaken-stamp-written': 6000,
  'parts-begin-empty': 6000,
  'promises-forged-tokens': 6000,
  'quarantine-truncated': 32_000,
  'ranges-not-compared': 6000,
  'reads-of-the-past': 10_000,
  'refusal-is-proof': 12_000,
  'residency-not-compared': 6000,
  'rollback-skips-failed': 12_000,
  'schema-not-stored': 2000,
  'silence-through-an-outage': 22_000,
  'stamp-not-compared': 6000,
  'stamps-not-merged': 4000,
  'takeover-without-compare': 15_000,
  'thaw-before-abort': 20_000,
  'thaw-by-timer': 10_000,
  'two-rollouts-at-once': 1000,
  'unknown-answered-as-failed': 12_000,
  'unknown-fields-dropped': 24_000,
}
const HEALED_MS = 1000

/** Test only. The same bug in one short run; undefined if no such run is known. */
export function briefly(mutant: Mutant): Mutant | undefined {
  const faultyMs = FAULTY_MS[mutant.name]
  if (faultyMs === undefined) return undefined
  return { ...mutant, seeds: 1, profile: { ...mutant.profile, faultyMs, healedMs: HEALED_MS } }
}
