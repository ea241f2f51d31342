import { meetsSchema } from '@meridian/topology'
import type { SchemaVersion } from '@meridian/topology'
import type { Admission } from './admit.ts'
import type { ShardRecord } from './shard-record.ts'

/** What a node has, and knows, of the schema of one keyspace. */
export interface SchemaStanding {
  /** On its disk. */
  readonly held: SchemaVersion | undefined
  /** The newest one that it has seen pass the gate. */
  readonly active: SchemaVersion | undefined
}

/**
 * Refuses every request while the node lacks the active version (I38), and one that needs a version that is not active here (I35).
 * A version before its gate may be rolled back, so no request may count on it.
 *
 * @param needed the version that the request names; 0 if it names none
 */
export function checkSchema({ held, active }: SchemaStanding, needed: number, newest: ShardRecord): Admission {
  const [has, serves] = [held?.version ?? 0, active?.version ?? 0]
  const why = !meetsSchema(held, active)
    ? `this node lacks the active schema version ${serves} of ${newest.keyspace}`
    : needed > serves
      ? `the request needs schema version ${needed} of ${newest.keyspace}, and ${has < needed ? `this node has ${has}` : `${serves} is active here`}`
      : undefined
  return why === undefined
    ? { admitted: true }
    : { admitted: false, refusal: { code: 'SCHEMA_BEHIND', message: why, newest } }
}
