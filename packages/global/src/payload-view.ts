import type { RecordChange, StoreRecord } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import {
  FOLLOWED_PREFIX,
  JOB_INPUT_PREFIX,
  PAYLOAD_PREFIX,
  referencedDigest,
  WEBHOOK_PREFIX,
  WEBHOOK_STATE_PREFIX,
} from '@meridian/topology'
import { BACKUP_PLACE_PREFIX } from './backup/backup-places.ts'
import { LAST_DRILL_PREFIX } from './drill/drill-records.ts'
import { ERASURE_SECRET_KEY } from './restore/erasures.ts'

/** The records whose values the regions keep. The global tier has their digests, and so decides only which version is current. */
const PAYLOAD_RECORD_PREFIXES = [
  WEBHOOK_PREFIX,
  WEBHOOK_STATE_PREFIX,
  BACKUP_PLACE_PREFIX,
  LAST_DRILL_PREFIX,
  JOB_INPUT_PREFIX,
  FOLLOWED_PREFIX,
  ERASURE_SECRET_KEY,
] as const

export const isPayloadRecord = (key: string): boolean =>
  PAYLOAD_RECORD_PREFIXES.some((prefix) => key.startsWith(prefix))

type Change = Pick<RecordChange, 'key' | 'value'>

/**
 * Joins the digests in the mirror of the global tier with the values in the mirror of the region. Until a new value has arrived, it
 * shows the version before, with that version's revision. So it is only late, as any mirror is, and a guarded change is refused.
 */
export class PayloadView {
  readonly #global: Pick<Mirror, 'get'>
  #regional: Pick<Mirror, 'get'> | undefined
  readonly #stored = new Map<string, StoreRecord>()
  readonly #resolved = new Map<string, StoreRecord>()
  readonly #listeners = new Set<(keys: readonly string[]) => void>()

  constructor(global: Pick<Mirror, 'get'>) {
    this.#global = global
  }

  /** The records as the global tier has them: each with its digest, or still with its value. */
  get stored(): readonly StoreRecord[] {
    return [...this.#stored.values()]
  }

  get(key: string): StoreRecord | undefined {
    return this.#resolved.get(key)
  }

  /** Whether the present values of all records under the prefix have arrived. */
  isCurrent(prefix: string): boolean {
    return this.outdated(prefix) === undefined
  }

  /** The key of a record under the prefix whose present value has not arrived. */
  outdated(prefix: string): string | undefined {
    return this.#late().find(({ key }) => key.startsWith(prefix))?.key
  }

  /** The key of a record under the prefix of which no version has arrived. A list of the values would leave that record out. */
  missing(prefix: string): string | undefined {
    return this.#stored.keys().find((key) => key.startsWith(prefix) && !this.#resolved.has(key))
  }

  /** Calls `listener` with the keys whose values have arrived after their digests. It must not throw. */
  subscribe(listener: (keys: readonly string[]) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** @returns the changes of the global tier, with values for digests, and without those whose values have not arrived */
  afterGlobal(changes: readonly Change[]): Change[] {
    return changes.flatMap((change): Change | Change[] => {
      if (!isPayloadRecord(change.key)) return change
      const record = this.#global.get(change.key)
      if (record !== undefined) {
        this.#stored.set(record.key, record)
        return this.#resolve(record)
      }
      this.#stored.delete(change.key)
      this.#resolved.delete(change.key)
      return change
    })
  }

  /** @returns the records whose values the region has now */
  afterRegional(regional: Pick<Mirror, 'get'>): Change[] {
    this.#regional = regional
    const arrived = this.#late().flatMap((record) => this.#resolve(record))
    if (arrived.length > 0) for (const listener of this.#listeners) listener(arrived.map(({ key }) => key))
    return arrived
  }

  #late(): StoreRecord[] {
    return this.stored.filter(({ key, modRevision }) => this.#resolved.get(key)?.modRevision !== modRevision)
  }

  #resolve(record: StoreRecord): StoreRecord[] {
    const digest = referencedDigest(record.value)
    const value = digest === undefined ? record.value : this.#regional?.get(PAYLOAD_PREFIX + digest)?.value
    if (value === undefined) return []
    const resolved = { ...record, value }
    this.#resolved.set(record.key, resolved)
    return [resolved]
  }
}
