import type { Observation, Order, SubjectHandler } from '@meridian/agent'
import type { SchemaStanding } from '@meridian/agent/fence'
import { unlessAborted } from '@meridian/loop'
import { keyspaceOfSubject, NO_VERSION, schemaSubject } from '@meridian/topology'
import type { KeyspaceName, SchemaVersion, Version } from '@meridian/topology'
import type { NodeStorage, StoredSchema } from '../storage/node-storage.ts'

const NONE: StoredSchema = { held: NO_VERSION, active: NO_VERSION, contracted: 0 }

const versionOf = ({ number, digest }: Version): SchemaVersion | undefined =>
  number === 0 ? undefined : { version: number, digest }

function keyspaceOf(subject: string): KeyspaceName {
  const keyspace = keyspaceOfSubject(subject)
  if (keyspace === undefined) throw new Error(`assertion: ${subject} is no schema`)
  return keyspace
}

/**
 * The node as a target of schema rollouts. Its values are bytes, so a version changes no data: the node stores which one it has,
 * and refuses requests that need another. Applications give the versions their meaning.
 */
export class NodeSchemas implements SubjectHandler {
  readonly #storage: Pick<NodeStorage, 'schemas' | 'storeSchema'>
  readonly #onChange: () => void
  readonly #stored: Map<KeyspaceName, StoredSchema>
  #writing: Promise<void> = Promise.resolve()
  #held: ReadonlyMap<KeyspaceName, SchemaVersion> = new Map()

  constructor(storage: Pick<NodeStorage, 'schemas' | 'storeSchema'>, onChange: () => void) {
    this.#storage = storage
    this.#onChange = onChange
    this.#stored = new Map(storage.schemas)
    this.#index()
  }

  /** The versions on the disk. */
  get held(): ReadonlyMap<KeyspaceName, SchemaVersion> {
    return this.#held
  }

  /** @param confirmed the active version that came with the region lease. It may be newer than that of the last order. */
  standing(keyspace: KeyspaceName, confirmed: SchemaVersion | undefined): SchemaStanding {
    const ordered = versionOf((this.#stored.get(keyspace) ?? NONE).active)
    const active = confirmed !== undefined && confirmed.version >= (ordered?.version ?? 0) ? confirmed : ordered
    return { held: this.#held.get(keyspace), active }
  }

  async check({ version, versions }: Order, signal: AbortSignal): Promise<void> {
    if (version.number > 0) await versions.version(version.digest, signal)
  }

  reach({ subject, stage, version, active }: Order, signal: AbortSignal): Promise<void> {
    const keyspace = keyspaceOf(subject)
    const written = this.#inTurn(async () => {
      const before = this.#stored.get(keyspace) ?? NONE
      const contracted = stage === 'contract' ? version.number : Math.min(before.contracted, version.number)
      const isSame = before.held.digest === version.digest && before.active.digest === active.digest
      if (signal.aborted || (isSame && before.contracted === contracted)) return
      await this.#store(keyspace, { held: version, active, contracted })
    })
    return unlessAborted(written, signal)
  }

  async observe(subject: string, signal: AbortSignal): Promise<Observation> {
    await unlessAborted(this.#writing, signal)
    return { has: (this.#stored.get(keyspaceOf(subject)) ?? NONE).held }
  }

  /** Forgets the versions of deleted keyspaces, so that a new one of the same name begins without any. */
  keepOnly(subjects: readonly string[]): void {
    void this.#inTurn(async () => {
      for (const keyspace of this.#stored.keys())
        if (!subjects.includes(schemaSubject(keyspace))) await this.#store(keyspace, undefined)
    })
  }

  /** A write for an order that was replaced may still be on its way. Writes of the storage never reject. */
  #inTurn(write: () => Promise<void>): Promise<void> {
    return (this.#writing = this.#writing.then(write))
  }

  async #store(keyspace: KeyspaceName, schema: StoredSchema | undefined): Promise<void> {
    await this.#storage.storeSchema(keyspace, schema)
    const isOther = this.#stored.get(keyspace)?.held.digest !== schema?.held.digest
    if (schema === undefined) this.#stored.delete(keyspace)
    else this.#stored.set(keyspace, schema)
    this.#index()
    if (isOther) this.#onChange()
  }

  #index(): void {
    this.#held = new Map(
      [...this.#stored].flatMap(([keyspace, { held }]) => {
        const version = versionOf(held)
        return version === undefined ? [] : [[keyspace, version] as const]
      }),
    )
  }
}
