/**
 * - `valid`: there was something to check, and the claim holds.
 * - `invalid`: something recorded contradicts the claim.
 * - `unknown`: there was nothing to check, or too little information. It never counts as a pass.
 */
export interface Verdict {
  readonly verdict: 'valid' | 'invalid' | 'unknown'
  /** One line: the result, or the missing information. */
  readonly why: string
  readonly counts: Readonly<Record<string, number>>
}

/** Maximum violations in the text; the others are only counted. */
const TOLD_MAX = 3

/**
 * Collects violations and missing information, and computes the verdict. Violations have priority: a claim that is violated
 * somewhere is invalid, however little else is known.
 */
export class Findings {
  readonly #violations: string[] = []
  readonly #gaps: string[] = []

  violation(text: string): void {
    this.#violations.push(text)
  }

  gap(text: string): void {
    this.#gaps.push(text)
  }

  /** @param held text for a valid claim */
  verdict(held: string, counts: Readonly<Record<string, number>>): Verdict {
    const all = { ...counts, violations: this.#violations.length }
    if (this.#violations.length > 0) return { verdict: 'invalid', why: told(this.#violations), counts: all }
    if (this.#gaps.length > 0) return { verdict: 'unknown', why: told(this.#gaps), counts: all }
    return { verdict: 'valid', why: held, counts: all }
  }
}

function told(texts: readonly string[]): string {
  const more = texts.length - TOLD_MAX
  return texts.slice(0, TOLD_MAX).join('; ') + (more > 0 ? `; and ${more} more` : '')
}
