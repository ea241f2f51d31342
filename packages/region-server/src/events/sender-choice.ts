/** A region whose controller answers. */
export interface Candidate {
  readonly region: string
  readonly isConfined: boolean
  /** It reaches the global tier, and its own store takes writes. */
  readonly fit: boolean
  readonly sends: boolean
}

const rankOf = ({ isConfined, fit }: Candidate): number => 2 * Number(isConfined) + Number(!fit)

/**
 * Whether a region is the sender: the one that calls the webhooks and publishes the events of the global tier. No store elects it,
 * because any may be down. So each side of a partition has a sender, and receivers may get an event twice.
 *
 * A sender stays while no region of a better rank answers. Its successor waits until it has stopped, and so has its last state.
 */
export function isSender(own: Candidate, others: readonly Candidate[]): boolean {
  const rivals = others.filter(({ isConfined }) => own.isConfined || !isConfined)
  if (rivals.some((other) => rankOf(other) < rankOf(own))) return false
  const preferred = rivals.filter((other) => rankOf(other) === rankOf(own) && other.region < own.region)
  if (own.sends) return !preferred.some(({ sends }) => sends)
  return preferred.length === 0 && !rivals.some(({ sends }) => sends)
}
