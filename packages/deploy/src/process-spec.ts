/** What happens after an unexpected exit of a process. */
export type ExitPolicy = 'restart' | 'leave-dead'

export interface ProcessSpec {
  /** Unique within its supervisor. */
  readonly name: string
  readonly command: string
  readonly args: readonly string[]
  /** The complete environment of the process; it inherits nothing else. */
  readonly env: Readonly<Record<string, string>>
  readonly cwd: string
  /** Root starts it with these ids, in `cwd`. Default: those of this process. */
  readonly account?: { readonly uid: number; readonly gid: number } | undefined
  /** File for standard output and error, appended; its folder must exist. */
  readonly logFile: string
  /**
   * Consecutive specs of one stage start together and stop together. Without `stage`, a spec is its own stage.
   * Members of one etcd cluster must share a stage, because none becomes ready alone.
   */
  readonly stage?: string
  /** The next stage starts when this many processes of the stage are ready; failed ones are retried. Default: all. */
  readonly stageEnough?: number
  /** Its stage is stopped after those that were started before it. */
  readonly stopsLast?: boolean
  /** Called repeatedly until it returns true. An exception means "not yet". */
  readonly ready: () => Promise<boolean>
  /** A start fails when it has not advanced for so long, ms. Default 90 000. */
  readonly readyTimeoutMs?: number
  /** Default SIGTERM. */
  readonly stopSignal?: NodeJS.Signals
  /** Time from the stop signal to SIGKILL, ms. Default 5 000. */
  readonly stopTimeoutMs?: number
  /** Default `restart`. */
  readonly onExit?: ExitPolicy
  /** Exit codes after which a restart is useless, because the process would end the same way. Default: none. */
  readonly finalExits?: readonly number[]
  /** A loaded spare replaces it when it exits. The program must call `waitForPromotion`. Default: no. */
  readonly hasSpare?: boolean
}

/** Exit code of `meridian server` and `meridian node` when their configuration is invalid. */
export const CONFIG_ERROR_EXIT = 2

/** On a busy machine with two cores, nine nodes that start together need over 30 s to load. */
export const READY_TIMEOUT_MS = 90_000
export const STOP_TIMEOUT_MS = 5_000

/**
 * - `starting`: runs, not ready yet;
 * - `ready`: was ready once since its start; its own health check shows the present state;
 * - `paused`: stopped by SIGSTOP on request;
 * - `waiting`: exited unexpectedly and will be restarted;
 * - `dead`: exited unexpectedly or was killed on request, and stays so until `restart`;
 * - `stopped`: stopped on request, or not started yet.
 */
export type ProcessState = 'starting' | 'ready' | 'paused' | 'waiting' | 'dead' | 'stopped'

export interface ProcessStatus {
  readonly name: string
  readonly state: ProcessState
  /** Process id of the running process. */
  readonly pid: number | undefined
  /** Number of starts after the first, for any reason. */
  readonly restarts: number
  /** How the last run ended: `code 1`, `SIGKILL`. */
  readonly lastExit: string | undefined
  readonly logFile: string
}

export type SupervisorEvent =
  | { readonly kind: 'started'; readonly name: string; readonly pid: number }
  | { readonly kind: 'ready'; readonly name: string; readonly afterMs: number }
  | { readonly kind: 'stopped'; readonly name: string; readonly exit: string }
  | {
      readonly kind: 'exited'
      readonly name: string
      readonly exit: string
      readonly logTail: string
      /** The process also exited shortly before, and that was already reported. */
      readonly again: boolean
    }
  | { readonly kind: 'restarting'; readonly name: string; readonly inMs: number; readonly attempt: number }
