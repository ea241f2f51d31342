import type { KeyType } from '../../db/keys.ts'

/** First keys of our advisory locks. This one is of the fence of 0.4.0, and the agent's own follow it. */
export const BASE_LOCKS = 1_296_388_676
/** A writer of unclaimed keys. The second key is their layout. */
export const LAYOUT_LOCKS = BASE_LOCKS + 1
/** A proxy. The second key is the last recall that it has confirmed. */
export const PROXY_LOCKS = BASE_LOCKS - 2
/** A proxy that has drained a shard. The second key is the opening. */
export const DRAINED_LOCKS = BASE_LOCKS - 3
/** A writer of many tenants of one shard. The second key is the opening. */
export const SHARD_LOCKS = BASE_LOCKS - 4
/** A writer of many shards. The second key is the version of the fence that it has seen. */
export const FENCE_LOCKS = BASE_LOCKS - 5
/** Both keys of the lock that puts changes of the fence in order. */
export const CHANGE_LOCK = `${BASE_LOCKS - 6}, 0`
/** A session that waits for a shard to open. The second key is a hash of its tenant. */
export const WAITER_LOCKS = BASE_LOCKS - 16

/** A writer of one tenant. The first key has a hash of the tenant, and the second is the opening. */
export const TENANT_LOCKS = { first: 0x4d50_0000, mask: 0xf_ffff }

const HASHES = { bigint: 'hashint8(tenant)', uuid: 'uuid_hash(tenant)', text: 'hashtext(tenant collate "C")' }

/** The first key for the value `tenant`. */
export const tenantLockSql = (type: KeyType): string => `${HASHES[type]} & ${TENANT_LOCKS.mask} | ${TENANT_LOCKS.first}`

/** A condition for `pg_locks`. */
export const SHARED_LOCKS = `locktype = 'advisory' and objsubid = 2 and granted and mode = 'ShareLock'
  and database = (select oid from pg_database where datname = current_database())`
