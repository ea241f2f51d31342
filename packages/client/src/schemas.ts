import type { Clock } from '@meridian/loop'
import { SchemaServiceDefinition } from '@meridian/protocol'
import type { SchemaTable, SchemaVersionInfo } from '@meridian/protocol'
import { pagesOf } from '@meridian/rpc'
import { isMeridianError, MeridianError, quoted, versionText } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import type { CallOptions, RegionCalls } from './region-calls.ts'

/** Of one call that waits. */
const WAIT_MS = 15_000
const ANSWER_MS = 5000
const RETRY_MS = 250

export interface SchemaOptions extends CallOptions {
  /** A label, such as `1.10`, or `@` and a number. Default: the active version. */
  readonly version?: string | undefined
}

/** The versions of schemas, and the definitions of their tables. A version never changes, so its answers can be kept. */
export class Schemas {
  readonly #calls: RegionCalls
  readonly #clock: Clock

  constructor(calls: RegionCalls, clock: Clock) {
    this.#calls = calls
    this.#clock = clock
  }

  /** Newest first. */
  async *versions(keyspace: KeyspaceName, options?: CallOptions): AsyncGenerator<SchemaVersionInfo> {
    const service = this.#calls.of(SchemaServiceDefinition, options)
    for await (const page of pagesOf((pageToken) => service.listSchemaVersions({ keyspace, pageSize: 0, pageToken })))
      yield* page.versions
  }

  /**
   * @param table `NAME` or `SCHEMA.NAME`, as the catalog has them
   * @throws MeridianError SCHEMA_UNKNOWN
   */
  async table(
    keyspace: KeyspaceName,
    table: string,
    options?: SchemaOptions,
  ): Promise<{ version: SchemaVersionInfo; table: SchemaTable }> {
    const request = { keyspace, table, version: options?.version ?? '' }
    const answer = await this.#calls.of(SchemaServiceDefinition, options).getTable(request)
    return { version: present(answer.version), table: present(answer.table) }
  }

  /** All tables of one version. @throws MeridianError SCHEMA_UNKNOWN */
  async tables(
    keyspace: KeyspaceName,
    options?: SchemaOptions,
  ): Promise<{ version: SchemaVersionInfo; tables: SchemaTable[] }> {
    const service = this.#calls.of(SchemaServiceDefinition, options)
    const tables: SchemaTable[] = []
    for (let pageToken = ''; ;) {
      const page = await service.listTables({ keyspace, version: options?.version ?? '', pageSize: 1000, pageToken })
      tables.push(...page.tables)
      pageToken = page.nextPageToken
      if (pageToken === '') return { version: present(page.version), tables }
    }
  }

  /**
   * Resolves when the version is applied, with its steps after the gate. It need not exist yet. `timeoutMs` is for the
   * whole wait, and may be `Infinity`.
   *
   * @throws MeridianError SCHEMA_BEHIND when the time is over; UNAVAILABLE if no server answered then; the reason of `signal`
   */
  async waitFor(keyspace: KeyspaceName, version: string, options: CallOptions = {}): Promise<SchemaVersionInfo> {
    const { timeoutMs = 30_000, signal = new AbortController().signal } = options
    if (!(timeoutMs >= 0)) throw new MeridianError('INVALID_ARGUMENT', 'timeoutMs must be 0 or more')
    const endMs = this.#clock.nowMs() + timeoutMs
    const leftMs = (): number => Math.max(0, Math.ceil(endMs - this.#clock.nowMs()))
    for (;;) {
      const waitMs = Math.min(WAIT_MS, leftMs())
      const service = this.#calls.of(SchemaServiceDefinition, { timeoutMs: waitMs + ANSWER_MS, signal })
      const answer = await service.waitForSchema({ keyspace, version, waitMs }).catch((error: unknown) => {
        const passes =
          isMeridianError(error) && (['UNAVAILABLE', 'OVERLOADED'].includes(error.code) || error.isOutcomeUnknown)
        if (!passes || leftMs() === 0) throw error
        return this.#clock.sleep(Math.min(RETRY_MS, leftMs()), signal)
      })
      if (answer?.version !== undefined) return answer.version
      if (answer === undefined || leftMs() > 0) continue
      const { active } = answer
      const state = active === undefined ? 'it has no version' : `it has ${versionText(active)}, ${active.state}`
      throw new MeridianError('SCHEMA_BEHIND', `keyspace ${keyspace} has not applied ${quoted(version)}: ${state}`)
    }
  }
}

function present<T>(field: T | undefined): T {
  if (field === undefined) throw new MeridianError('INTERNAL', 'the answer of the server is incomplete')
  return field
}
