import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { join } from 'node:path'
import { parseEvent } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import type { Host, HostProcess } from '@meridian/testkit'
import type { RegionClientOptions } from '../hosts/region-client.ts'
import type { Program } from './program.ts'

/** A program of `chaos/src/hosts` that runs on a host, with the history that it has recorded so far. */
export class HostClient implements AsyncDisposable {
  readonly events: HistoryEvent[] = []
  readonly #process: HostProcess
  readonly #closed: Promise<unknown>
  #log = ''

  constructor(
    host: Host,
    { home, node = process.execPath }: Pick<Program, 'home' | 'node'>,
    script: string,
    options: RegionClientOptions,
  ) {
    const file = join(home, `chaos/src/hosts/${script}.ts`)
    this.#process = host.spawn(node, [file, JSON.stringify(options)])
    this.#process.stderr.on('data', (chunk: Buffer) => (this.#log += chunk.toString()))
    createInterface(this.#process.stdout).on('line', (line) => this.events.push(parseEvent(line)))
    this.#closed = once(this.#process, 'close')
  }

  /** Why it recorded no more; for the `giveUp` option of `waitFor`. */
  readonly failed = (): string | undefined =>
    this.#process.exitCode === null || this.#process.exitCode === 0 ? undefined : this.#log

  /** Waits until it ends by itself. @throws Error with what it wrote to stderr */
  async ended(): Promise<readonly HistoryEvent[]> {
    await this.#closed
    if (this.#process.exitCode !== 0) throw new Error(this.#log)
    return this.events
  }

  /** Stops it and waits until its history is complete. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#process.kill('SIGTERM')
    await this.#closed
  }
}
