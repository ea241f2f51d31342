export {
  auditRecordId,
  chainEnd,
  chainLine,
  EMPTY_CHAIN,
  parseAuditLine,
  regionalLogName,
} from './audit/audit-chain.ts'
export type { AuditLine, ChainEnd } from './audit/audit-chain.ts'
export { openCheckpoint, rootsIn, signCheckpoint } from './audit/audit-checkpoint.ts'
export type { Signer } from './audit/audit-checkpoint.ts'
export { regionOfLogName } from './audit/audit-chain.ts'
export { leaderChanges } from './audit/audit-page.ts'
export { EVENT_PREFIXES, EVENTS_PREFIX, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX } from './records/records.ts'
export { AuditGaps } from './audit/audit-gaps.ts'
export type { AuditGap } from './audit/audit-gaps.ts'
export { changesText, gapText, isCalledBy, isPartOf, rangeOfChange, timeOf } from './audit/audit-reading.ts'
export { AuditVerifier } from './audit/audit-verify.ts'
export type { AuditFinding, AuditReport } from './audit/audit-verify.ts'
export { auditRecord } from './audit/audit-record.ts'
export type { AuditChange, AuditFields, AuditRecord } from './audit/audit-record.ts'
export { hostOf, HTTP_PORT_OFFSET, httpAddressOf, isAddress, isLoopback, isProxied } from './address.ts'
export { certificatesIn, isTrusted } from './certificate-chain.ts'
export { evenBounds } from './keys/even-bounds.ts'
export {
  ETCD_ROOT,
  FIRST_OPERATOR,
  hasRole,
  identityIn,
  identityText,
  identityUri,
  parseIdentity,
  ROLES,
  serversUser,
} from './identity.ts'
export type { Identity, Role } from './identity.ts'
export {
  checkParameterSet,
  parameterChanges,
  parameterProblems,
  parameterText,
  valueOf,
  valuesIn,
} from './parameters/parameter-set.ts'
export type { ParameterSet, ParameterValues } from './parameters/parameter-set.ts'
export { makeParameterVersion, parameterSubject, readParameterSet } from './parameters/parameter-version.ts'
export { inForceText, parseInForce } from './parameters/value-in-force.ts'
export type { ValueInForce } from './parameters/value-in-force.ts'
export { formatByteSize, parseByteSize } from './text/byte-size.ts'
export { counted, formatMs } from './text/figures.ts'
export { firstOf } from './text/figures.ts'
export { loadPolicyOf, MERGE_BYTES_MAX } from './ranges/load-policy.ts'
export type { LoadPolicy } from './ranges/load-policy.ts'
export { GlobalMap } from './ranges/global-map.ts'
export { UnreadableRecords } from './records/unreadable-records.ts'
export { ERROR_CODES, codeOf, invalidField, isMeridianError, MeridianError, messageOf } from './errors.ts'
export type { ErrorCode } from './errors.ts'
export {
  compareEnds,
  EMPTY_KEY,
  EVERY_KEY,
  formatKey,
  formatKeyRange,
  KEY_BYTES_MAX,
  keyBytes,
  keyOfBytes,
  keyOfText,
  lastAtOrBelow,
  parseKey,
  rangeContains,
  rangeIsEmpty,
  rangesOverlap,
} from './keys/key.ts'
export { asIntegerKey, isShortNumber } from './keys/integer-key.ts'
export type { Key, KeyRange } from './keys/key.ts'
export {
  keyspaceName,
  nodeId,
  operationId,
  parseShardId,
  poolName,
  rangeId,
  regionId,
  shardId,
  shardIdParts,
  zoneId,
} from './ids.ts'
export type { KeyspaceName, NodeId, OperationId, PoolName, RangeId, RegionId, ShardId, ZoneId } from './ids.ts'
export {
  compareTokens,
  decodeIncarnation,
  epoch,
  formatToken,
  generation,
  incarnation,
  nodeEpoch,
  revision,
  token,
  tokensEqual,
  ZERO_TOKEN,
} from './token.ts'
export type { Generation, Incarnation, NodeEpoch, Revision, Token } from './token.ts'
export {
  BUDGET_MS_MAX,
  FAILOVER_POLICIES,
  RANGE_STATUSES,
  rangeIsOpen,
  replicasOf,
  replicationComplaint,
  sameReplication,
  STANDBYS_MAX,
} from './ranges/range-descriptor.ts'
export {
  budgetOf,
  DEFAULT_BUDGET_MS,
  failoverAdvice,
  lagLimitComplaint,
  maxLagOf,
  parseMaxLag,
  samePolicy,
  statedPolicy,
} from './ranges/takeover-policy.ts'
export type { MaxLag, TakeoverPolicy } from './ranges/takeover-policy.ts'
export { hasOpenMerge, isMerging, withoutMerge } from './pages/shard-merge.ts'
export type { MergeStep } from './pages/shard-merge.ts'
export type { FailoverPolicy, RangeDescriptor, RangeStatus, ReplicationPolicy } from './ranges/range-descriptor.ts'
export {
  hasQuorum,
  nodesOfShard,
  REPLICAS_MAX,
  shardAt,
  shardCount,
  shardEnd,
  shardIndexOf,
  SHARDS_PER_PAGE_MAX,
  shardToken,
} from './pages/page.ts'
export type { AssignedShard, Page, PageRole, ReplicaChange, Shard, ShardPlacement } from './pages/page.ts'
export {
  DISPLAY_NAME_CHARS_MAX,
  canGetReplicas,
  hasRoom,
  NODE_CAPACITY_MAX,
  nodeComplaint,
  nodeRefusal,
  refusalText,
  REGION_SERVERS_MAX,
  regionComplaint,
} from './nodes/node-record.ts'
export { isDatabaseAgent } from './nodes/node-record.ts'
export { ABILITIES, inability, nodeCan, nodesByPool, nodesIn, poolCan, poolObjection, poolText } from './nodes/pools.ts'
export {
  checkFitToLead,
  fitToLead,
  meetsSchema,
  nodeSchemaObjection,
  regionSchemaObjection,
  schemasComplaint,
  shardsWithoutSchema,
} from './ranges/min-schema.ts'
export type { KeyspaceSchema, SchemaDemand, SchemaVersion } from './ranges/min-schema.ts'
export type { Ability, InPool, PoolMember } from './nodes/pools.ts'
export { expectedNodeCodec } from './nodes/expected-node.ts'
export type { ExpectedNode } from './nodes/expected-node.ts'
export { EXPECTED_PREFIX, expectedKey } from './records/records.ts'
export { nodeNumber, numberedNode } from './nodes/node-numbers.ts'
export type { NodeDuty, NodeRecord, RegionRecord } from './nodes/node-record.ts'
export {
  comparePositions,
  GLOBAL_STREAM,
  parseStreamId,
  regionStream,
  START_POSITION,
  streamRegion,
} from './records/stream.ts'
export type { Position, StreamId } from './records/stream.ts'
export {
  AUDIT_KEY,
  GLOBAL_PUBLISHED_PREFIXES,
  DRAIN_PREFIX,
  drainKey,
  EVACUATION_PREFIX,
  evacuationKey,
  INCARNATION_KEY,
  JOURNAL_PREFIX,
  journalKey,
  keyspacePrefix,
  MEMBER_PREFIX,
  memberKey,
  NEXT_RANGE_ID_KEY,
  NODE_PREFIX,
  nodeKey,
  OPENING_PREFIX,
  openingKey,
  operationKey,
  ORDERING_PREFIXES,
  PAGE_PREFIX,
  pageKey,
  RANGE_PREFIX,
  rangeKey,
  rangeOfOpeningKey,
  REGION_PUBLISHED_PREFIXES,
  REGION_STORE_PREFIX,
  RESTORE_KEY,
  regionLeaseKey,
  regionStoreKey,
  RENEWALS_KEY,
  STAMP_KEY,
  TRACE_KEY,
  STORE_IDENTITY_KEY,
} from './records/records.ts'
export {
  decodeNode,
  decodeRange,
  decodeRegion,
  decodeStamp,
  encodeNode,
  encodeRange,
  encodeRegion,
  encodeStamp,
  keyField,
} from './records/record-codec.ts'
export {
  absentAs,
  counter,
  flag,
  integer,
  list,
  object,
  oneOf,
  optional,
  RecordCodec,
  text,
} from './records/json-record.ts'
export type { Field } from './records/json-record.ts'
export { decodePage, encodePage, packedOf, pageOfPacked, withLeaders } from './pages/page-codec.ts'
export {
  changedPlaces,
  factsOf,
  haveReplicas,
  leaderAt,
  leaderlessShards,
  placesOn,
  shardsOn,
  upCounts,
} from './pages/page-facts.ts'
export { EarlyDecoder } from './records/early-decoder.ts'
export { PackedPage } from './pages/packed-page.ts'
export {
  decodeRegionStore,
  decodeStoreIdentity,
  encodeRegionStore,
  encodeStoreIdentity,
  isLostRange,
  lostRangeError,
  nextStoreStep,
  nodeEpochFloor,
  restoreFloor,
  nextIncarnationRecord,
} from './records/region-store.ts'
export type { ObservedStore, RegionStoreRecord, StoreIdentity, StoreStep } from './records/region-store.ts'
export { RangeMap } from './ranges/range-map.ts'
export type { RangePlace } from './ranges/range-map.ts'
export { decodeOpening, encodeOpening } from './ranges/opening.ts'
export type { OpeningBounds } from './ranges/opening.ts'
export {
  allowedRegions,
  checkResidency,
  forbiddenRegions,
  mayHold,
  residencyObjection,
  residencyRule,
  sameResidency,
} from './ranges/residency.ts'
export type { Residency } from './ranges/residency.ts'
export { withResidency } from './ranges/residency-changes.ts'
export type { SetResidencyCommand } from './ranges/residency-changes.ts'
export { decideOwnership } from './ranges/ownership.ts'
export type { Assignment, OwnershipCommand } from './ranges/ownership.ts'
export type { Taking } from './ranges/ownership-moves.ts'
export { mayVanish } from './ranges/joins.ts'
export { batchWeight, RANGES_PER_COMMIT_MAX } from './ranges/ownership-rules.ts'
export { OWNERSHIP_BATCH_MAX } from './ranges/ownership-rules.ts'
export type {
  ExpectedGeneration,
  OwnershipChange,
  OwnershipContext,
  OwnershipDecision,
} from './ranges/ownership-rules.ts'
export { isAtOneSite, sitesOf } from './ranges/sites.ts'
export type { SiteOf } from './ranges/sites.ts'
export { isPartition } from './silence.ts'
export { crowding, DEFAULT_SPREAD, domainOf, labelsComplaint, spreadOf } from './nodes/failure-domains.ts'
export type { NodeLabels, Spread } from './nodes/failure-domains.ts'
export {
  chooseLeader,
  chooseReplacement,
  chooseSurplus,
  LoadTally,
  nodesById,
  nodesOutOfService,
  placeReplicas,
  poolOfShard,
  shortlists,
} from './nodes/placement.ts'
export type { NodeLoad, NodeLoads } from './nodes/placement.ts'
export { freezePage, heldShards, sameShards, standbyPage, thawPage } from './pages/page-transitions.ts'
export { adoptPages, designatedLeader, failOver, handOver, openPage } from './pages/shard-transitions.ts'
export type { PageDecision } from './pages/page-decision.ts'
export { abortMove, beginMove, finishMove, joinMove, replicasAfter } from './pages/shard-moves.ts'
export type { ReplicaStep } from './pages/shard-moves.ts'
export { MapDigest } from './records/digest.ts'
export { longestLeaseMs, UNRECORDED_LEASE_MS, waitMsOf } from './lease-wait.ts'
export type { Grant } from './lease-wait.ts'
export { changeSettings, decodeSettings, encodeSettings, SETTINGS_KEY } from './records/shared-settings.ts'
export type { SettingsRecord, SharedSettings, StoredSettings } from './records/shared-settings.ts'
export { canRun, checkRelease, FIRST_CLUSTER_VERSION, RELEASE, reportedRelease } from './release.ts'
export type { Release, ReportedRelease } from './release.ts'
export { encodeDeleted, isDeletedBy } from './ranges/deleted-keyspace.ts'
export type { DeletedKeyspace } from './ranges/deleted-keyspace.ts'
export { DELETED_PREFIX, deletedKey, FAULT_KEY, JOB_PREFIX, jobKey } from './records/records.ts'
export { textsByName } from './records/json-record.ts'
export { checkClusterVersion, STOPPED_UPGRADE } from './release.ts'
export { birthOf, shardCreatedMs } from './ranges/shard-births.ts'
export { losslessSince, mayLackWritesOf } from './ranges/lossless.ts'
export { sum } from './sum.ts'
export { getOrInsert } from './get-or-insert.ts'
export { durationMs, formatDuration, formatSeconds, parseDuration } from './text/duration-text.ts'
export { wallMsIn } from './text/time-text.ts'
export { jsonText } from './text/json-text.ts'
export { cutText, quoted } from './text/text.ts'
export { shellWord } from './text/text.ts'
export { decodeText, linesOf, typedText } from './text/typed-text.ts'
export * from './schemas/index.ts'
export { parseS3Url } from './text/s3-url.ts'
export * from './rollouts/index.ts'
export { clientName, isClientName } from './ids.ts'
export { DATA_PLANE_FORMAT, nodeRelease } from './nodes/node-release.ts'
export { isOlderVersion } from './release.ts'
export {
  formatTenant,
  keyOfTenant,
  homeTenant,
  soleTenantOf,
  spanOfTenant,
  TENANT_ORDERS_MAX,
  tenantAtOrAbove,
} from './keys/tenant-key.ts'
export type { KeyType } from './keys/tenant-key.ts'
export { keyOfHex } from './keys/key.ts'
export { poolNamedLike, tenantTypeOf } from './nodes/pools.ts'
export { checkRegions } from './ranges/ownership-rules.ts'
export { followedKey, JOB_INPUT_PREFIX, jobInputKey, LAST_PLACEMENT_KEY } from './records/records.ts'
export { formatBound, formatBounds, formatPlace } from './keys/integer-key.ts'
export { peerObjection, unknownPeersText } from './nodes/unknown-peers.ts'
export { transferWords } from './transfer-words.ts'
export { TOPOLOGY_KEY } from './records/records.ts'
export { FOLLOWED_PREFIX } from './records/records.ts'
export { PAYLOAD_PREFIX, referencedDigest, referenceTo } from './records/payload.ts'
export { SAFE_DEFAULTS_VERSION } from './release.ts'
export { homeRangeEnd, isHomeOnly } from './ranges/home-range.ts'
/** @public The declarations of other packages name these types. */
export type { SignedCheckpoint } from './audit/audit-checkpoint.ts'
/** @public */
export type { Epoch } from './token.ts'
