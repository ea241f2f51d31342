import type { Mirror, MirrorEvent } from '@meridian/store/mirror'
import { AUDIT_KEY } from '@meridian/topology'
import type { Copied, Missing } from './missing-records.ts'

/** Records that wait for their reader, bytes. If there are more, it reads the history of the store. */
const BYTES_MAX = 4 * 1024 * 1024

/** The audit records that the watch of a tier has delivered. They save their one reader a read of the store for each. */
export class RecentRecords implements Disposable {
  readonly #unsubscribe: () => void
  #records: Missing['records'][number][] = []
  #bytes = 0
  /** `#records` has every record after this revision that the mirror has applied. Undefined before the first event. */
  #completeAfter: bigint | undefined

  constructor(mirror: Pick<Mirror, 'subscribe'>) {
    this.#unsubscribe = mirror.subscribe((event) => this.#apply(event))
  }

  /** Returns the records after `copied`, and forgets the earlier ones. Undefined: the watch may have missed some. */
  after(copied: Copied | undefined): Missing | undefined {
    if (copied?.isInStore !== true || copied.revision < (this.#completeAfter ?? Infinity)) return undefined
    this.#keepAfter(copied.revision)
    return { records: [...this.#records], gap: false }
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #apply({ revision, changes, relisted }: MirrorEvent): void {
    const change = changes.find(({ key }) => key === AUDIT_KEY)
    if (relisted || this.#completeAfter === undefined) return this.#keepAfter(revision)
    if (change === undefined) return
    const { value, modRevision } = change
    // A restore deletes the key.
    if (value === undefined || this.#bytes + value.length > BYTES_MAX) return this.#keepAfter(revision)
    this.#records.push({ value, modRevision })
    this.#bytes += value.length
  }

  #keepAfter(revision: bigint): void {
    this.#completeAfter = revision
    this.#records = this.#records.filter(({ modRevision }) => modRevision > revision)
    this.#bytes = this.#records.reduce((sum, { value }) => sum + value.length, 0)
  }
}
