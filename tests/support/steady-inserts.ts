import { setTimeout as delay } from 'node:timers/promises'
import { codeOf, messageOf } from '@meridian/topology'
import type { Client } from 'pg'

const PAUSE_MS = 40

/** Inserts one row after the other, and repeats none. After a failure it connects again. */
export class SteadyInserts implements AsyncDisposable {
  readonly acknowledged: string[] = []
  /** SQLSTATE and message of each insert or login that has failed. */
  readonly failures: string[] = []
  readonly #loop: Promise<void>
  #isStopped = false

  /** @param sql gets a new id as $1, which begins with `name` */
  constructor(name: string, connect: () => Promise<Client>, sql: string) {
    this.#loop = this.#run(name, connect, sql)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true
    await this.#loop
  }

  async #run(name: string, connect: () => Promise<Client>, sql: string): Promise<void> {
    let client
    for (let n = 0; !this.#isStopped; n++) {
      try {
        await (client ??= await connect()).query(sql, [`${name}-${n}`])
        this.acknowledged.push(`${name}-${n}`)
      } catch (error) {
        this.failures.push(`${String(codeOf(error))} ${messageOf(error)}`)
        await client?.end()
        client = undefined
      }
      await delay(PAUSE_MS)
    }
    await client?.end()
  }
}
