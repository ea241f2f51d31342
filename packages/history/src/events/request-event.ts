/**
 * Requests, recorded by clients: one event before the request is sent, and one when it ends. (client, cseq) identifies a
 * request in the whole run. Retries of the library belong to the same request. Counters are text, values are marks (see
 * `valueMark`).
 */
export type RequestEvent =
  | RequestInvokedEvent
  | RequestRefusedEvent
  | RequestOkEvent
  | RequestFailEvent
  | RequestInfoEvent

/** `meta`: a record of the control plane; positions are revisions. `data`: a key of a shard; positions are indexes. */
export type RequestTier = 'data' | 'meta'

export interface RequestInvokedEvent {
  readonly kind: 'req.inv'
  readonly client: string
  readonly cseq: string
  readonly tier: RequestTier
  /** For `data`, the shard; empty if the key had no route. For `meta`, the store of the record: `g` or a region. */
  readonly shard: string
  /** The register: `<keyspace>/<key>`, or a record's name. */
  readonly key: string
  readonly f: 'read' | 'write' | 'cas'
  readonly mode: ReadMode
  /** The value to store. Empty for reads. */
  readonly value: string
  /** For `cas`, the expected value; empty if the key must not exist. Otherwise empty. */
  readonly expected: string
  /** The operation id of a metadata write, otherwise empty. */
  readonly op: string
}

/** Empty for writes. */
export type ReadMode = '' | 'quorum' | 'lease' | 'stale'

/** One attempt was refused because the client's map was out of date. The request itself continues. */
export interface RequestRefusedEvent {
  readonly kind: 'req.refused'
  readonly client: string
  readonly cseq: string
  readonly node: string
  /** Token of the attempt. `own` is the node's token in the refusal. */
  readonly token: string
  readonly own: string
}

export interface RequestOkEvent {
  readonly kind: 'req.ok'
  readonly client: string
  readonly cseq: string
  /** For a read, the value, or empty if there is none. Otherwise empty. */
  readonly value: string
  /** For a write, the index or revision of its entry. For a read, the position of the state that it saw. */
  readonly idx: string
  /** The token of the answer. Empty for metadata. */
  readonly token: string
  /** The shard that answered. It counts if the request began without a route. */
  readonly shard?: string
  /** An earlier attempt was already applied. So the token may be later than that of the entry. */
  readonly duplicate: boolean
  /** Of a `stale` read: it claims to have every write that was acknowledged before this `t`. Absent: not known. */
  readonly asOf?: number
}

/** The request failed and had no effect. */
export interface RequestFailEvent {
  readonly kind: 'req.fail'
  readonly client: string
  readonly cseq: string
  readonly code: string
}

/** The outcome is unknown. The request may take effect at any later time. */
export interface RequestInfoEvent {
  readonly kind: 'req.info'
  readonly client: string
  readonly cseq: string
  readonly code: string
}
