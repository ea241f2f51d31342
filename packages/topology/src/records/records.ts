import type { Key } from '../keys/key.ts'
import { rangeId } from '../ids.ts'
import type { KeyspaceName, NodeId, OperationId, RangeId, RegionId } from '../ids.ts'

/**
 * The store key of each record. Store keys are ASCII text. A stream publishes all records under its published prefixes, and no
 * others. Of some records G has only the digest, and the regions have the value: see docs/internals/records.md.
 *
 * G:    /range/<keyspace>/<hex of start>   RangeDescriptor   (published)
 *       /member/<region>                   RegionRecord      (published)
 *       /region/<region>                   region lease: term and counter
 *       /op/<operation id>                 outcome of a mutation
 *       /journal/<operation id>            transfer or takeover that is in flight or ended recently
 *       /drain/<region>                    the region gets no ranges
 *       /evacuation/<region>               the last evacuation of this region, or return to it
 *       /job/<operation id>                job that runs or ended recently
 *       /job-input/<operation id>          the tenants of a running job
 *       /last-placement                    written when a job of tenants begins
 *       /followed/<keyspace>               the regions that tenants have left by the policy that follows demand
 *       /erased/<keyspace>/<keyed hash>    an erased tenant, encrypted
 *       /erasure-secret                    the key of both
 *       /backups/<place>                   a place of backups, with its schedule and its last good backup
 *       /subject/<kind>/<name>             SubjectRecord: the active version and the last rollout
 *       /deleted/<keyspace>                DeletedKeyspace
 *       /store/<region>                    RegionStoreRecord: which store the region has
 *       /opening/<range id, 10 digits>     shard bounds of an active range that has no page yet
 *       /settings                          settings that all processes share
 *       /topology                          the text of topology.yaml, if the machines follow it
 *       /access                            who has which role, and the roles of this world
 *       /webhook/<name>                    a webhook, with its secret
 *       /webhook-state/<name>              where its deliveries begin
 *       /restore                           a backup is being restored: no range is served
 *       /next-range-id, /stamp, /inc
 * E(r): /page/<range id, 10 digits>        Page              (published)
 *       /node/<node id>                    NodeRecord        (published)
 *       /expected/<node id>                ExpectedNode      (published)
 *       /renewals                          batched renewals of nodes
 *       /move/<operation id>               replica move that is in flight or ended recently
 *       /text/<digest>, /text-index/...    texts and manifests of versions
 *       /events/<source>/...               the last events of the global tier and of each region; in G below cluster version 5
 *       /webhook-state/<name>              how far the deliveries of a webhook are
 *       /payload/<digest>                  the value of a record of which G has only the digest
 *       /balance                           whether balancing is paused
 *       /stamp, /inc
 *       /inc/store                         StoreIdentity
 * both: /elect/<role>/...                  elections
 *       /trace                             trace of the last change that was traced; not published
 *       /audit                             who made the last change, and why; not published
 */
export const RANGE_PREFIX = '/range/'
export const MEMBER_PREFIX = '/member/'
export const PAGE_PREFIX = '/page/'
export const NODE_PREFIX = '/node/'
export const EXPECTED_PREFIX = '/expected/'
export const STAMP_KEY = '/stamp'
/** A transaction that is traced writes its W3C traceparent there. So those that watch its changes can continue the trace. */
export const TRACE_KEY = '/trace'
/**
 * Has the `AuditRecord` of the last transaction that was no routine. The history of this key in the store is the queue from which
 * each region server copies the records to its files.
 */
export const AUDIT_KEY = '/audit'
export const INCARNATION_KEY = '/inc'
/** Under the key of the incarnation, so that one listing returns both. */
export const STORE_IDENTITY_KEY = `${INCARNATION_KEY}/store`
export const NEXT_RANGE_ID_KEY = '/next-range-id'
/** While this record exists, no region confirms its ranges to its nodes, so that no client is served. */
export const RESTORE_KEY = '/restore'
export const TOPOLOGY_KEY = '/topology'
export const RENEWALS_KEY = '/renewals'

export const GLOBAL_PUBLISHED_PREFIXES = [RANGE_PREFIX, MEMBER_PREFIX, RESTORE_KEY] as const
export const REGION_PUBLISHED_PREFIXES = [PAGE_PREFIX, NODE_PREFIX, EXPECTED_PREFIX] as const

export function keyspacePrefix(keyspace: KeyspaceName): string {
  return `${RANGE_PREFIX}${keyspace}/`
}

/** Hex keeps the byte order of the starts. So a scan of a keyspace's prefix returns its ranges in key order. */
export function rangeKey(keyspace: KeyspaceName, start: Key): string {
  return keyspacePrefix(keyspace) + Buffer.from(start, 'latin1').toString('hex')
}

export function pageKey(range: RangeId): string {
  return PAGE_PREFIX + String(range).padStart(10, '0')
}

export const OPENING_PREFIX = '/opening/'
export const openingKey = (range: RangeId): string => OPENING_PREFIX + String(range).padStart(10, '0')
export const rangeOfOpeningKey = (key: string): RangeId => rangeId(Number(key.slice(OPENING_PREFIX.length)))

export const nodeKey = (node: NodeId): string => NODE_PREFIX + node
export const expectedKey = (node: NodeId): string => EXPECTED_PREFIX + node
export const memberKey = (region: RegionId): string => MEMBER_PREFIX + region
export const regionLeaseKey = (region: RegionId): string => `/region/${region}`
export const operationKey = (operation: OperationId): string => `/op/${operation}`
export const JOURNAL_PREFIX = '/journal/'
export const journalKey = (operation: OperationId): string => JOURNAL_PREFIX + operation
export const DRAIN_PREFIX = '/drain/'
export const drainKey = (region: RegionId): string => DRAIN_PREFIX + region
export const EVACUATION_PREFIX = '/evacuation/'
export const evacuationKey = (region: RegionId): string => EVACUATION_PREFIX + region
export const JOB_PREFIX = '/job/'
export const jobKey = (operation: OperationId): string => JOB_PREFIX + operation
export const JOB_INPUT_PREFIX = '/job-input/'
export const jobInputKey = (operation: OperationId): string => JOB_INPUT_PREFIX + operation
/** Each job of tenants compares and writes it when it begins, so none overlooks another. */
export const LAST_PLACEMENT_KEY = '/last-placement'
export const FOLLOWED_PREFIX = '/followed/'
export const followedKey = (keyspace: KeyspaceName): string => FOLLOWED_PREFIX + keyspace
export const DELETED_PREFIX = '/deleted/'
export const deletedKey = (keyspace: KeyspaceName): string => DELETED_PREFIX + keyspace
export const EVENTS_PREFIX = '/events/'
export const WEBHOOK_PREFIX = '/webhook/'
export const WEBHOOK_STATE_PREFIX = '/webhook-state/'
/** They belong to one running cluster and hold secrets, so no backup has them. */
export const EVENT_PREFIXES = [EVENTS_PREFIX, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX] as const
export const REGION_STORE_PREFIX = '/store/'
export const regionStoreKey = (region: RegionId): string => REGION_STORE_PREFIX + region

/** A transaction that writes a record under these prefixes also writes the tier's last stamp. */
export const ORDERING_PREFIXES = [RANGE_PREFIX, DELETED_PREFIX, DRAIN_PREFIX, PAGE_PREFIX, NODE_PREFIX] as const

/** In a regional tier: the last fault that a drill has started there. Only the audit log tells of it. */
export const FAULT_KEY = '/fault'
