import type { CommandContext, Place } from '@meridian/cli'
import type { Recorder, WorkloadEvent } from '@meridian/history'
import type { Key, KeyspaceName, RegionId } from '@meridian/topology'
import type { WorkloadSpec } from '../file/drill-file.ts'

/** Where a client of one region connects. */
export type RegionPlace = Place & { readonly region: RegionId }

export interface WorkloadOptions {
  readonly spec: Omit<WorkloadSpec, 'from'>
  /** `drill-` and eight hex digits. It names what the workload makes: its keyspace, or its tenants. */
  readonly id: KeyspaceName
  /** Every region of the cluster. The first one is not under test. */
  readonly places: readonly [RegionPlace, ...RegionPlace[]]
  /** The regions that have a client. */
  readonly from: readonly RegionId[]
  readonly seed: number
  readonly recorder: Recorder
  /** Its signal ends the set-up. */
  readonly context: CommandContext
  /** How long `finish` waits for the cluster to heal, and for nodes that owe their list of lost writes. Default: two minutes. */
  readonly quarantineWaitMs?: number
}

/** Writes to one range of its own in each region. All other regions are the standbys of that range. Disposal only stops it. */
export interface Workload extends AsyncDisposable {
  /** It is recorded already. */
  readonly layout: WorkloadEvent
  /** A key of the range that this region owned first, and where that range may be split. */
  keysOf(owner: RegionId): { readonly key: Key; readonly splitAt: Key }
  start(): void
  /** Unfinished writes to the range that this region owned first. Undefined: not known. */
  waiting(owner: RegionId): number | undefined
  /** Rejects if the workload cannot go on, as when the user's program has ended. Never resolves. */
  readonly broken: Promise<never>
  /** The tenant whose rows must stay in these regions. Only with every kind of write. */
  readonly restricted?: { readonly tenant: string; readonly regions: readonly RegionId[] } | undefined
  readonly restrictedKey?: Key | undefined
  /** Gives the workload's role a new password, and logs its sessions in again. Only with every kind of write, in a lab. */
  readonly changePassword?: ((signal: AbortSignal) => Promise<void>) | undefined
  /** Stops, waits for unfinished writes, and records what is stored and what the quarantine lists. */
  finish(signal: AbortSignal): Promise<void>
}
