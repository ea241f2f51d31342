// A pool of worker threads (`worker.ts`) that scan long SQL texts: they find what the proxy needs to route a statement. Parsing
// megabytes of SQL on the main thread would stall every session. The sessions share this pool instead, through
// `routing/facts/catalog.ts`, and each waits only for the scan of its own statement.

import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { systemClock, withTimeLimit } from '@meridian/loop'
import type { Scan, ScanContext, ScanRequest, ScanResponse } from './scan.ts'

const WORKERS_MAX = 3
/**
 * Texts above this size are large, and two rules apply to them:
 * - They may not occupy all workers, so that shorter texts need not wait for them.
 * - Parsing takes several hundred bytes for each character. So a text that is still large after folding, which removes repeated
 *   list items such as the rows of VALUES, is parsed only while no other such text is.
 */
const LARGE_BYTES = 128 * 1024
/** The parser's memory never shrinks, so a worker that has grown beyond this size ends after its scan. */
const KEPT_BYTES_MAX = 192 * 2 ** 20
const HEAP_MEGABYTES_MAX = 512
const SCAN_MS_MAX = 60_000
/** An idle worker ends after this time, which frees the memory of its parser. */
const IDLE_MS = 30_000

interface Thread {
  readonly worker: Worker
  /** The catalog (the database's schema) that the worker has. It is sent again only when it changes. */
  catalogJson?: string | undefined
  idleTimer?: NodeJS.Timeout
}

interface Job {
  readonly isLarge: boolean
  readonly start: () => void
}

/** Scans long texts in worker threads, which start on demand and have limits of time and memory. */
export class ScanPool {
  readonly #idle = new Set<Thread>()
  readonly #waiting = new Set<Job>()
  readonly #running = new Set<Job>()
  /** Resolves when the queued texts that are large even after folding have been parsed. */
  #largeParses: Promise<unknown> = Promise.resolve()
  readonly #keptBytesMax: number

  constructor(keptBytesMax: number = KEPT_BYTES_MAX) {
    this.#keptBytesMax = keptBytesMax
  }

  /**
   * Scans a text once a worker is free. If parsing exceeds a limit of time or memory, the text is only searched for keywords. A
   * text that is large even after folding is first searched in that way, and then queues to be parsed alone.
   *
   * @throws Error if the search exceeds a limit too, or if `signal` is aborted
   */
  async scan(sql: string, context: ScanContext, signal: AbortSignal): Promise<Scan> {
    const started = Promise.withResolvers<void>()
    const job: Job = { isLarge: sql.length > LARGE_BYTES, start: started.resolve }
    // An abort ends the wait in the queue, and `#run` then throws.
    signal.addEventListener('abort', job.start)
    this.#waiting.add(job)
    this.#startJobs()
    try {
      await started.promise
      // The text has just been copied, and sending it copies it again. Other sessions get a whole turn of the event loop between.
      if (job.isLarge) await setImmediate().then(() => setImmediate())
      const run = (shapeCharsMax?: number): Promise<Scan> => this.#run({ ...context, sql, shapeCharsMax }, signal)
      // `run` parses a text only if it has at most that many characters after folding. With 0, it only searches for keywords.
      const scan = await run(job.isLarge ? LARGE_BYTES : undefined).catch(() => run(0))
      if (!job.isLarge || scan.analyzed?.analysis.isUnparsed !== true) return scan
      const parsed = this.#largeParses.then(() => run()).catch(() => scan)
      this.#largeParses = parsed.then(() => undefined)
      return await parsed
    } finally {
      signal.removeEventListener('abort', job.start)
      this.#waiting.delete(job)
      this.#running.delete(job)
      this.#startJobs()
    }
  }

  /** Ends the idle workers. A busy worker ends with the session that waits for it. */
  close(): void {
    for (const thread of this.#idle) this.#end(thread)
  }

  #startJobs(): void {
    for (const job of this.#waiting) {
      if (this.#running.size >= WORKERS_MAX) return
      if (job.isLarge && [...this.#running].filter(({ isLarge }) => isLarge).length >= WORKERS_MAX - 1) continue
      this.#waiting.delete(job)
      this.#running.add(job)
      job.start()
    }
  }

  async #run(request: ScanRequest, signal: AbortSignal): Promise<Scan> {
    signal.throwIfAborted()
    // Take the most recently used worker, so that the others reach their idle timeout.
    const thread = [...this.#idle].at(-1) ?? this.#startThread()
    this.#idle.delete(thread)
    clearTimeout(thread.idleTimer)
    try {
      const { catalogJson } = request
      thread.worker.postMessage(
        catalogJson === thread.catalogJson ? { ...request, catalogJson: undefined } : request,
        [],
      )
      thread.catalogJson = catalogJson
      const answer = (limited: AbortSignal): Promise<unknown[]> => once(thread.worker, 'message', { signal: limited })
      const [response] = await withTimeLimit(systemClock, SCAN_MS_MAX, answer, signal)
      const { scan, memoryBytes } = response as ScanResponse
      if (memoryBytes > this.#keptBytesMax) await thread.worker.terminate()
      else {
        thread.idleTimer = setTimeout(() => this.#end(thread), IDLE_MS).unref()
        this.#idle.add(thread)
      }
      return scan
    } catch (error) {
      this.#end(thread)
      throw error
    }
  }

  #startThread(): Thread {
    const worker = new Worker(new URL('./worker.ts', import.meta.url), {
      // The options and preloaded modules of the process are meant for its main thread.
      execArgv: [],
      env: {},
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MEGABYTES_MAX, maxYoungGenerationSizeMb: 32 },
    })
    const thread: Thread = { worker }
    worker.on('error', () => this.#end(thread)).unref()
    return thread
  }

  #end(thread: Thread): void {
    clearTimeout(thread.idleTimer)
    this.#idle.delete(thread)
    void thread.worker.terminate()
  }
}
