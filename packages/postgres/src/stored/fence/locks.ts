import type { KeyType } from '../../db/keys.ts'

// The keys of the two-key advisory locks of the fence, the triggers that refuse writes to tenants owned elsewhere. Writers
// and proxies hold these locks in shared mode, so that `pg_locks` shows whom to wait for before a shard (a range of
// tenants) moves. The first key gives the kind of lock. The second is often an opening, the unique number of a row of
// `meridian.shard`.

/** The base from which the other first keys are counted. */
export const BASE_LOCKS = 1_296_388_676
/** Held by a writer of keys that no shard has claimed yet. The second key is their layout, a number that each claim raises. */
export const LAYOUT_LOCKS = BASE_LOCKS + 1
/** Held by the running agent. */
export const AGENT_LOCK = BASE_LOCKS + 2
/** Held by each proxy. The second key numbers the last request to stop serving shards (a recall) that it has confirmed. */
export const PROXY_LOCKS = BASE_LOCKS - 2
/** Held by a proxy that has stopped using a shard. The second key is the opening. */
export const DRAINED_LOCKS = BASE_LOCKS - 3
/** Held by a writer of many tenants of one shard. The second key is the opening. */
export const SHARD_LOCKS = BASE_LOCKS - 4
/** Held by a writer of many shards. The second key is the version of the fence that it has seen. */
export const FENCE_LOCKS = BASE_LOCKS - 5
/** Both keys of the exclusive lock that serializes changes of the fence. */
export const CHANGE_LOCK = `${BASE_LOCKS - 6}, 0`
/** Held by the monitoring connection of each process of a proxy. The second key is the random id of that process. */
export const PRESENCE_LOCKS = BASE_LOCKS - 7
/** Held by a session that waits for a shard to open. The second key is a hash of its tenant. */
export const WAITER_LOCKS = BASE_LOCKS - 16

/** Held by a writer of one tenant. The first key has a hash of the tenant, and the second is the opening. */
export const TENANT_LOCKS = { first: 0x4d50_0000, mask: 0xf_ffff }

const HASHES = { bigint: 'hashint8(tenant)', uuid: 'uuid_hash(tenant)', text: 'hashtext(tenant collate "C")' }

/** SQL for the first key of a tenant's lock. It reads a variable or column named `tenant`. */
export const tenantLockSql = (type: KeyType): string => `${HASHES[type]} & ${TENANT_LOCKS.mask} | ${TENANT_LOCKS.first}`

/**
 * A condition on the advisory locks in `pg_locks` for those of the application. Meridian's triggers take theirs in the same
 * sessions: any lock near {@link BASE_LOCKS}, and the shared locks of tenants.
 */
export const IS_APPLICATION_LOCK = `(objsubid = 1 or not (classid::pg_catalog.int8 between ${BASE_LOCKS - 64} and ${BASE_LOCKS + 64}
  or mode = 'ShareLock' and classid::pg_catalog.int8 - ${TENANT_LOCKS.first} between 0 and ${TENANT_LOCKS.mask}))`

/** A condition on `pg_locks` for the granted, shared, two-key advisory locks of this database. */
export const SHARED_LOCKS = `locktype = 'advisory' and objsubid = 2 and granted and mode = 'ShareLock'
  and database = (select oid from pg_database where datname = current_database())`

/** SQL for the backend that holds the agent's lock. It changes with each start of an agent. */
export const AGENT_PID = `(select min(pid) from pg_locks where locktype = 'advisory' and classid = ${AGENT_LOCK} and granted
      and database = (select oid from pg_database where datname = current_database()))`
