/** What routers have and answer, and what the ledger says about them. Counters are text, keys have the form of `formatKey`. */
export type FeedEvent = FeedAppliedEvent | RouteSampleEvent | RouteOfferEvent | LedgerClaimEvent

/** A router's map of one stream has changed: by an update, a beacon or a snapshot. Its position is now (`inc`, `rev`). */
export interface FeedAppliedEvent {
  readonly kind: 'feed.apply'
  readonly router: string
  /** `g`, or a region. */
  readonly stream: string
  readonly inc: string
  readonly rev: string
  /** The records that differ from the map before, by key: a mark (see `valueMark`), or empty if the record is gone. */
  readonly changed: Readonly<Record<string, string>>
}

export interface SampledRoute {
  readonly region: string
  readonly range: number
  readonly shard: string
  readonly start: string
  readonly end: string
  readonly token: string
  readonly leader: string
  /** The process that listens at the route's address. Empty: none. */
  readonly reaches: string
}

/** A router was asked for the routes of some keys, at the positions of its last `feed.apply` events. */
export interface RouteSampleEvent {
  readonly kind: 'route.sample'
  readonly router: string
  readonly keyspace: string
  /** By key; null: no route. Every other key of its earlier samples got the same answer again. */
  readonly changed: Readonly<Record<string, SampledRoute | null>>
}

/** A refusal brought a router the record of a shard. The router may use it ahead of the feed. */
export interface RouteOfferEvent {
  readonly kind: 'route.offer'
  readonly router: string
  readonly shard: string
  readonly token: string
}

/** The ledger of a region answered that a router has applied this generation of a range, or a later one. */
export interface LedgerClaimEvent {
  readonly kind: 'ledger.claim'
  readonly router: string
  /** The `pinc` of the router's process. */
  readonly life: number
  readonly range: number
  readonly gen: string
}
