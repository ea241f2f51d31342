import { createWriteStream } from 'node:fs'
import type { WriteStream } from 'node:fs'
import { dirname } from 'node:path'
import { finished } from 'node:stream/promises'
import { makeFolder } from '@meridian/deploy'
import type { HistoryEntry, HistoryEvent, Stamp } from './event.ts'
import { formatEvent } from './history-text.ts'

/** Nanoseconds of the host's monotonic clock. A double is exact for the first hundred days after boot. */
export type HostClock = () => number

export const hostClock: HostClock = () => Number(process.hrtime.bigint())

/** One life of a process, from its start to its end. Each life has its own event numbers. */
export type Life = Pick<Stamp, 'proc' | 'pinc'>

/** Text is buffered up to this size before it is written to the file, characters. */
const CHUNK_CHARS = 256 * 1024

/**
 * Adds a stamp to each event, keeps it for the checkers, and writes it to a file if there is one. The stamp has the time of
 * recording. So callers record an answer after it arrived, and call `now()` before they send.
 *
 * The file of a killed recorder lacks the events since the last `flush`.
 */
export class Recorder implements AsyncDisposable {
  readonly #clock: HostClock
  readonly #life: Life
  readonly #last = new Map<string, number>()
  readonly #events: HistoryEvent[] = []
  #stream: WriteStream | undefined
  #chunk = ''
  #act = ''
  #closed: Promise<void> | undefined
  #failure: Error | undefined

  /** @param life used by `record` */
  constructor(clock: HostClock, life: Life = { proc: 'main', pinc: 1 }) {
    this.#clock = clock
    this.#life = life
  }

  get events(): readonly HistoryEvent[] {
    return this.#events
  }

  /** Nanoseconds. */
  now(): number {
    return this.#clock()
  }

  /** Later events belong to `act`. */
  begin(act: string): void {
    this.#act = act
  }

  /** @param at time of the event, if it was taken earlier with `now()`, ns */
  record(entry: HistoryEntry, at: number = this.#clock()): HistoryEvent {
    return this.#add(this.#life, entry, at)
  }

  /** Writes all events so far and all later ones to `file`, which is replaced. A new folder is private to the user. */
  async writeTo(file: string): Promise<void> {
    if (this.#stream !== undefined) throw new Error('assertion: the recorder has a file')
    await makeFolder(dirname(file))
    this.#stream = createWriteStream(file, { mode: 0o600 })
    this.#stream.on('error', (error) => {
      this.#failure ??= error
    })
    for (const event of this.#events) this.#write(event)
  }

  /** Records events for another process or another life, such as those of a simulated process or a child process. */
  of(life: Life): Pick<Recorder, 'record'> {
    return { record: (entry, at) => this.#add(life, entry, at ?? this.#clock()) }
  }

  #add({ proc, pinc }: Life, entry: HistoryEntry, t: number): HistoryEvent {
    const life = `${proc} ${pinc}`
    const seq = (this.#last.get(life) ?? 0) + 1
    this.#last.set(life, seq)
    const event: HistoryEvent = { t, proc, pinc, seq, act: this.#act, ...entry }
    this.#events.push(event)
    this.#write(event)
    return event
  }

  #write(event: HistoryEvent): void {
    if (this.#stream === undefined) return
    this.#chunk += formatEvent(event)
    if (this.#chunk.length >= CHUNK_CHARS) this.flush()
  }

  /** @throws the error of the file if it could not be written, because the history could then not be judged again */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.flush()
    if (this.#stream === undefined) return
    this.#stream.end()
    await finished(this.#stream)
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Hands the buffered events to the file. */
  flush(): void {
    if (this.#chunk !== '') this.#stream?.write(this.#chunk)
    this.#chunk = ''
  }
}
