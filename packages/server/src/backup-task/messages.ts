import type { BackupTask, BackupTaskResults } from '@meridian/region-server'
import type { ErrorCode, RegionId } from '@meridian/topology'

/** The only message from the server to the process of a task. */
export interface TaskOrder {
  readonly task: BackupTask
  /** Undefined: the place is not encrypted. */
  readonly keyFile: string | undefined
  readonly region: RegionId
  readonly servers: readonly string[]
  readonly hosts: Readonly<Record<string, string>>
  /** The folder with the server's certificate. */
  readonly tls: string | undefined
}

export type TaskMessage =
  | { readonly kind: 'progress'; readonly phase: string; readonly note: string }
  | { readonly kind: 'result'; readonly result: BackupTaskResults[BackupTask['kind']] }
  | { readonly kind: 'error'; readonly code: ErrorCode; readonly message: string }
