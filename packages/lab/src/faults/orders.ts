import { closeSync, openSync } from 'node:fs'
import { resolve } from 'node:path'
import type { LabFault, Link, Processes, Promotion, StartedFault } from '@meridian/drill/faults/fault'
import type { ErrorCode } from '@meridian/topology'
import type { LabStatus } from './faults.ts'

/** One line of JSON each. Both ends are programs of the lab's own user. */
export type Order =
  /** `held`: the fault also ends with the connection. */
  | { readonly do: 'begin'; readonly fault: LabFault; readonly forMs?: number | undefined; readonly held: boolean }
  | { readonly do: 'promote'; readonly promotion: Promotion }
  /** Of the fault that this connection holds. */
  | { readonly do: 'end' }
  | { readonly do: 'heal'; readonly link?: Link | undefined }
  | { readonly do: 'start'; readonly processes?: Processes | undefined }
  | { readonly do: 'status' }

export interface Results {
  readonly begin: Pick<StartedFault, 'hit' | 'note' | 'proof'>
  readonly promote: Results['begin']
  readonly end: object
  readonly heal: { readonly healed: readonly string[] }
  readonly start: { readonly started: readonly string[] }
  readonly status: LabStatus
}

/** One line of JSON for each order, in their order. */
export type Answer<Result = Results[Order['do']]> =
  | { readonly result: Result }
  | { readonly error: { readonly code: ErrorCode; readonly message: string } }

export const DOOR_FILE = 'lab.sock'
/** The address of a Unix socket has 104 bytes on macOS, and 108 on Linux. */
const PATH_BYTES_MAX = 100

/** The path of the socket in a data folder. For a long one, it leads through /proc, and is valid until disposal. */
export function doorPath(dataDir: string): Disposable & { readonly path: string } {
  const path = resolve(dataDir, DOOR_FILE)
  if (Buffer.byteLength(path) <= PATH_BYTES_MAX) return { path, [Symbol.dispose]: () => {} }
  const folder = openSync(dataDir, 'r')
  return { path: `/proc/self/fd/${folder}/${DOOR_FILE}`, [Symbol.dispose]: () => closeSync(folder) }
}
