import { pollUntil, systemClock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { inspectFolder, isUsable, stateText } from './certs/certificate-state.ts'
import { memberVariables } from './etcd-start.ts'
import type { ProcessSpec } from './process-spec.ts'
import { tlsProcesses } from './region-folder.ts'
import type { RegionFolder } from './region-folder.ts'
import type { Supervisor } from './supervisor.ts'

const LOOK_EVERY_MS = 1000

export interface LateOptions {
  readonly supervisor: Supervisor
  readonly specsOf: (folder: RegionFolder) => readonly ProcessSpec[]
  /** Called just before a process starts. */
  readonly beforeStart: (name: string, folder: RegionFolder) => Promise<void>
  readonly note: (text: string) => void
  readonly warn: (text: string) => void
}

/** Starts the processes that a running machine lacks. Each one waits by itself for its certificate and its etcd cluster. */
export class LateProcesses implements AsyncDisposable {
  readonly #options: LateOptions
  readonly #ended = new AbortController()
  readonly #starts = new Map<string, { readonly done: Promise<void>; readonly dropped: AbortController }>()

  constructor(options: LateOptions) {
    this.#options = options
  }

  /** It never stops or restarts a process. */
  follow(folder: RegionFolder): void {
    const { supervisor, specsOf, warn } = this.#options
    const specs = specsOf(folder)
    const known = supervisor.list().map(({ name }) => name)
    for (const name of known.filter((each) => !specs.some((spec) => spec.name === each)))
      warn(`${name} is no longer in the topology, and runs until "meridian region up" ends`)
    // One that still waits begins again, with the new files.
    for (const [name, { dropped }] of this.#starts) if (!known.includes(name)) dropped.abort()
    for (const spec of specs.filter(({ name }) => !known.includes(name))) {
      const dropped = new AbortController()
      const signal = AbortSignal.any([this.#ended.signal, dropped.signal])
      const done = this.#start(spec, folder, signal).catch((error: unknown) => {
        if (!signal.aborted) warn(`${spec.name} is not started: ${messageOf(error)}`)
      })
      this.#starts.set(spec.name, { done, dropped })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort()
    await Promise.all([...this.#starts.values()].map(({ done }) => done))
  }

  async #start(spec: ProcessSpec, folder: RegionFolder, signal: AbortSignal): Promise<void> {
    const { supervisor, beforeStart, note } = this.#options
    const tls = tlsProcesses(folder).find(({ name }) => name === spec.name)
    let said = false
    if (tls !== undefined) {
      await pollUntil(() => inspectFolder(tls.folder, Date.now(), tls), isUsable, {
        clock: systemClock,
        signal,
        everyMs: LOOK_EVERY_MS,
        onWait: (state) => {
          if (!said) note(`waiting: no usable certificate in ${tls.folder}: ${stateText(state)}`)
          said = true
        },
      })
    }
    const dataDir = spec.env['ETCD_DATA_DIR']
    const env =
      dataDir === undefined
        ? spec.env
        : await memberVariables(spec.env, dataDir, (why) => note(`waiting: ${why}`), signal)
    await beforeStart(spec.name, folder)
    signal.throwIfAborted()
    // With none needed, a start that fails is tried again. Agents and servers need etcd to announce their stop.
    await supervisor.start([{ ...spec, env, stageEnough: 0, stopsLast: dataDir !== undefined }], signal)
  }
}
