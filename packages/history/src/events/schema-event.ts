/** Events of the rollouts of one keyspace's schema. They come from commits, disks and answers to clients, never from reports. */
export type SchemaEvent = SchemaStateEvent | SchemaGateEvent | SchemaDiskEvent | SchemaServeEvent | SchemaFinalEvent

/** G has committed the record of the rollout. */
export interface SchemaStateEvent {
  readonly kind: 'schema.state'
  readonly rev: string
  readonly keyspace: string
  readonly op: string
  /** False once the rollout has ended. */
  readonly running: boolean
  /** Number of the active version. `digest` is empty for 0. */
  readonly active: number
  readonly digest: string
  /** Regions that the rollout has passed over, because they were lost. */
  readonly without: readonly string[]
}

/** The keys of the keyspace at the commit that made a version active, as G and the stores of the owners had them. */
export interface SchemaGateEvent {
  readonly kind: 'schema.gate'
  readonly version: number
  readonly digest: string
  /** Shards and vacant ranges, in key order. Keys have the form of `formatKey`. */
  readonly pieces: readonly {
    readonly start: string
    readonly end: string
    /** Empty if there is none. */
    readonly leader: string
    /** Absent for a vacant range. */
    readonly replicas?: readonly string[]
  }[]
}

/** What the disk of a node has from now on. Before its first event it has no version. */
export interface SchemaDiskEvent {
  readonly kind: 'schema.disk'
  readonly node: string
  readonly region: string
  readonly version: number
  readonly digest: string
  /** The last version that the node has seen pass the gate. */
  readonly active: number
  /** The last version for which it has removed something of the version before. */
  readonly removed: number
}

/** A node has answered a request that named the version that it needs. */
export interface SchemaServeEvent {
  readonly kind: 'schema.serve'
  readonly node: string
  readonly needed: number
}

/** These nodes run at the end, long after the last fault. */
export interface SchemaFinalEvent {
  readonly kind: 'schema.final'
  readonly nodes: readonly string[]
}
