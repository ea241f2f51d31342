import type { Clock, DutyReport, Logger } from '@meridian/loop'
import type { Store } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import {
  AUDIT_KEY,
  chainEnd,
  chainLine,
  EMPTY_CHAIN,
  isMeridianError,
  messageOf,
  parseAuditLine,
} from '@meridian/topology'
import type { ChainEnd } from '@meridian/topology'
import { missingRecords } from './missing-records.ts'
import type { Copied, Missing } from './missing-records.ts'
import { RecentRecords } from './recent-records.ts'

/** Pause between a new record and its copy, ms. So a copy does not compete with the changes, and takes several at once. */
const COPY_AFTER_MS = 1000
/** Pause after a copy that failed, ms. */
const AGAIN_MS = 10_000

/** The lines of one audit log on the disk of this server. */
export interface AuditFile {
  /** The last lines that were stored, the newest last; empty for a new file. */
  readonly tail: readonly string[]
  /** Resolves when the lines are stored. After an error, none of them is. */
  append(lines: readonly string[]): Promise<void>
  /**
   * All lines, or at least those that were stored at `sinceMs` or later.
   *
   * @param onUnreadable is told of each part that cannot be read, which is then left out. Without it, such a part is an error
   */
  read(sinceMs: number, onUnreadable?: (problem: string) => void): AsyncIterable<string>
}

export interface AuditArchiveOptions {
  /** `global`, or the region. */
  readonly name: string
  readonly store: Store
  readonly mirror: Pick<Mirror, 'subscribe'>
  readonly incarnation: bigint
  /** Or how to open it. That is tried with each copy until it succeeds, so a folder that cannot be used stops nothing else. */
  readonly file: AuditFile | (() => Promise<AuditFile>)
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Copies the audit records of one store to the disk of this server. Every server does this by itself.
 *
 * Each transaction overwrites one key. So nothing piles up among the records of the store: its history is the queue, and is
 * dropped after an hour, or when the store is nearly full. A server that was away for longer marks the gap in its log.
 */
export class AuditArchive {
  readonly #options: AuditArchiveOptions
  #end: ChainEnd = EMPTY_CHAIN
  #file: Promise<AuditFile> | undefined
  /** The last record that was copied. */
  #copied: Copied | undefined
  /** The last line with a change that no checkpoint has counted; 0 if there is none. */
  #changedLine = 0
  #copying: Promise<void> = Promise.resolve()
  #wake: (() => void) | undefined
  /** Since when copies fail. */
  #failsSinceMs: number | undefined

  constructor(options: AuditArchiveOptions) {
    this.#options = options
  }

  get name(): string {
    return this.#options.name
  }

  get end(): ChainEnd {
    return this.#end
  }

  /** For how long copies have failed, ms. 0 if the last one succeeded. */
  get lateMs(): number {
    return this.#failsSinceMs === undefined ? 0 : this.#options.clock.nowMs() - this.#failsSinceMs
  }

  /** Whether the log has a change that no checkpoint has counted. Checkpoints are no changes. */
  get hasChanges(): boolean {
    return this.#changedLine > 0
  }

  /** @param end as a checkpoint has it */
  seen(end: ChainEnd = this.#end): void {
    if (end.count >= this.#changedLine) this.#changedLine = 0
  }

  /** Copies new records until `signal` aborts. */
  async run(signal: AbortSignal, report?: DutyReport): Promise<void> {
    const { mirror, clock, log } = this.#options
    using recent = new RecentRecords(mirror)
    let isDue = true
    const unsubscribe = mirror.subscribe(({ changes }) => {
      if (!changes.some(({ key }) => key === AUDIT_KEY)) return
      isDue = true
      this.#wake?.()
    })
    const wake = (): void => this.#wake?.()
    signal.addEventListener('abort', wake, { once: true })
    try {
      while (!signal.aborted) {
        if (!isDue) {
          await new Promise<void>((resolve) => {
            this.#wake = resolve
          })
          continue
        }
        await clock.sleep(COPY_AFTER_MS, signal).catch(() => {})
        if (signal.aborted) return
        isDue = false
        try {
          await this.copy('local', signal, recent)
          report?.worked()
        } catch (error) {
          if (signal.aborted) return
          report?.failed(error)
          const level = isMeridianError(error) ? 'warn' : 'error'
          log[level]({ err: error, store: this.name }, 'audit records not copied; they wait in the store for an hour')
          isDue = true
          await clock.sleep(AGAIN_MS, signal).catch(() => {})
        }
      }
    } finally {
      unsubscribe()
      signal.removeEventListener('abort', wake)
    }
  }

  /** Copies what the store has now, or what `recent` has if that is complete. @throws errors of the store and of the disk */
  copy(consistency: 'local' | 'linearizable', signal: AbortSignal, recent?: RecentRecords): Promise<void> {
    const copying = this.#copying.catch(() => {}).then(() => this.#copy(consistency, signal, recent))
    this.#copying = copying
    return copying
  }

  async *read(sinceMs: number, onUnreadable: (problem: string) => void): AsyncGenerator<string> {
    try {
      yield* (await this.#opened()).read(sinceMs, onUnreadable)
    } catch (error) {
      onUnreadable(messageOf(error))
    }
  }

  #opened(): Promise<AuditFile> {
    this.#file ??= this.#open().catch((error: unknown) => {
      this.#file = undefined
      throw error
    })
    return this.#file
  }

  async #open(): Promise<AuditFile> {
    const file = typeof this.#options.file === 'function' ? await this.#options.file() : this.#options.file
    const { end, read } = lastLine(file.tail)
    this.#end = end
    this.#copied = read && { revision: read.revision, text: read.text, isInStore: false }
    // The tail does not say whether a checkpoint has counted it.
    this.#changedLine = end.count
    return file
  }

  async #copy(consistency: 'local' | 'linearizable', signal: AbortSignal, recent?: RecentRecords): Promise<void> {
    try {
      const file = await this.#opened()
      const missing =
        recent?.after(this.#copied) ?? (await missingRecords(this.#options.store, this.#copied, consistency, signal))
      await this.#copyMissing(file, missing)
      this.#failsSinceMs = undefined
    } catch (error) {
      if (!signal.aborted) this.#failsSinceMs ??= this.#options.clock.nowMs()
      throw error
    }
  }

  async #copyMissing(file: AuditFile, { records, gap }: Missing): Promise<void> {
    const { incarnation, log } = this.#options
    const last = records.at(-1)
    if (last === undefined) return
    const lines: string[] = []
    let [end, changedLine] = [this.#end, 0]
    for (const [at, { value, modRevision }] of records.entries()) {
      const facts = { incarnation: String(incarnation), revision: String(modRevision), gap: gap && at === 0 }
      const line = chainLine(end, { ...facts, record: Buffer.from(value).toString() })
      end = chainEnd(end.count + 1, line)
      lines.push(line)
      if (!Buffer.from(value).includes('"checkpoint":')) changedLine = end.count
    }
    await file.append(lines)
    if (gap)
      log.warn(
        { store: this.name, before: lines[0] },
        'audit records may be missing: the store has dropped that part of its history',
      )
    this.#end = end
    this.#copied = { revision: last.modRevision, text: lines.at(-1) ?? '', isInStore: true }
    this.#changedLine = Math.max(this.#changedLine, changedLine)
  }
}

/** Where the chain ends, and the last line that can be read. A damaged line stays, so that a check finds it. */
function lastLine(lines: readonly string[]): { readonly end: ChainEnd; readonly read?: Omit<Copied, 'isInStore'> } {
  const last = lines.at(-1)
  if (last === undefined) return { end: EMPTY_CHAIN }
  for (const [back, text] of lines.toReversed().entries()) {
    try {
      const { line, revision } = parseAuditLine(text)
      return { end: chainEnd(line + back, last), read: { revision: BigInt(revision), text } }
    } catch {
      // Look at the line before.
    }
  }
  return { end: chainEnd(lines.length, last) }
}
