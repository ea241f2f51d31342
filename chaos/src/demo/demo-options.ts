import type { World, WorldProgress } from '@meridian/lab'

export interface DemoOptions {
  /** Starts three regions with empty folders, a spare node, and nodes that stay dead when killed; reports its progress. */
  readonly startWorld: (progress: (event: WorldProgress) => void) => Promise<World>
  /** Print one JSON document on `out` at the end, and text for people on `err`. */
  readonly json: boolean
  /** Names of the acts to play; acts that they need are added. Default: all. */
  readonly acts?: readonly string[]
  /** Default: all places of the input. */
  readonly places?: number
  readonly out: NodeJS.WritableStream
  readonly err: NodeJS.WritableStream
  readonly isTty: boolean
  readonly signal: AbortSignal
  /** Folder of the world; the history is stored below it. */
  readonly dataDir: string
}
