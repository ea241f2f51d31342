import type { RegionId } from '@meridian/topology'

export type ProcessKind = 'voter' | 'etcd' | 'nats' | 'server' | 'node' | 'proxy' | 'postgres'

/** The processes of a region that match all fields that are there. */
export interface Processes {
  readonly region: RegionId
  readonly process?: ProcessKind | undefined
  readonly zone?: string | undefined
  /** The id of one node or server. */
  readonly id?: string | undefined
}

/** The links between a region and `from`, or all others. */
export interface Link {
  readonly region: RegionId
  readonly from?: RegionId | undefined
}

/** Made from outside, by signals and proxies. */
export type LabFault =
  | ({ readonly kind: 'kill' | 'stop' | 'pause' | 'fill-disk' } & Processes)
  | ({ readonly kind: 'jump-clock'; readonly byMs: number } & Processes)
  /** `in`: the region hears nothing. `out`: nobody hears it. */
  | ({ readonly kind: 'cut'; readonly direction: 'both' | 'in' | 'out' } & Link)
  | ({ readonly kind: 'flap'; readonly everyMs: number } & Link)
  | ({ readonly kind: 'delay'; readonly byMs: number } & Link)

/** A physical standby replaces the database of a region. It lacks the commits of the last `loseMs`. This cannot be undone. */
export interface Promotion {
  readonly kind: 'promote'
  readonly region: RegionId
  readonly loseMs: number
}

/** Made by Meridian's own processes, without root. */
export type DeploymentFault =
  | { readonly kind: 'silence'; readonly region: RegionId }
  | { readonly kind: 'isolate'; readonly region: RegionId; readonly id?: string | undefined }
  | ({ readonly kind: 'crash' } & Processes)

export interface StartedFault {
  /** Names of the processes or links that it has hit. */
  readonly hit: readonly string[]
  /** What the reader of a report has to know, such as what the fault leaves out. May be empty. */
  readonly note: string
  /** Of a silence: what the standbys lacked when it began. A real loss of the region would have lost that. */
  readonly lag?: { readonly writes: number | null; readonly ms: number | null }
  /** An effect that it has seen itself, for people. */
  readonly proof?: string
  /** Resolves with the reason if the fault ends before its time and without `end`, as when one of its processes restarts. */
  readonly lapsed?: Promise<string>
  /** Idempotent. Resolves when what was hit runs again. */
  end(signal: AbortSignal): Promise<void>
}

/**
 * Resolves when the fault is in force. It ends by itself after `forMs`, and when this process dies.
 *
 * @throws MeridianError if it was refused; nothing stays hit then
 */
export type StartFault<Fault> = (fault: Fault, forMs: number, signal: AbortSignal) => Promise<StartedFault>
