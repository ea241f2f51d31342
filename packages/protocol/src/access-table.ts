import { ROLES } from '@meridian/topology'
import type { Identity, Role } from '@meridian/topology'
import type * as generated from './generated.ts'

/** What people and applications can be allowed to do: `resource:action`. */
export const PERMISSIONS = [
  'identity:read',
  'access:read',
  'access:change',
  'status:read',
  'map:read',
  'data:read',
  'data:write',
  'keyspace:create',
  'keyspace:delete',
  'range:change',
  'range:transfer',
  'range:discard',
  'residency:change',
  'tenant:restore',
  'tenant:erase',
  'shard:move',
  'node:drain',
  'process:restart',
  'operation:abort',
  'region:evacuate',
  'region:failover',
  'region:remove',
  'member:change',
  'leader:place',
  'settings:change',
  'upgrade:finalize',
  'audit:read',
  'webhook:read',
  'webhook:change',
  'backup:create',
  'backup:restore',
  'backup:configure',
  'quarantine:read',
  'quarantine:drop',
  'drill:run',
  'rollout:run',
  'rollout:follow',
  'parameters:change',
  'usage:report',
] as const

export type Permission = (typeof PERMISSIONS)[number]

/** Processes of the region that is called, or of every region. */
export type Reach = 'region' | 'world'

/** Who may call a method. What is absent may not. */
export interface Rule<Request = never> {
  /** What a person or application needs. */
  readonly permission?: Permission
  readonly processes?: Partial<Readonly<Record<Exclude<Role, 'client'>, Reach>>>
  /** Who the request says that it is from. The calling process must be that one. */
  readonly from?: (request: Request) => Partial<Pick<Identity, 'region' | 'name'>>
  /**
   * The one region that the call is about: a role for that region is enough. `own`: the region that is called. `handler`: the
   * request does not say it, and the handler compares.
   */
  readonly region?: 'own' | 'handler' | ((request: Request) => string)
}

type Services = {
  [K in keyof typeof generated as K extends `${infer Service}Definition` ? Service : never]: (typeof generated)[K]
}
type Requests<Methods> = {
  readonly [M in keyof Methods]: Methods[M] extends { requestType: { decode(bytes: Uint8Array): infer Request } }
    ? Rule<Request>
    : never
}
/** One rule for every method of every service in `proto/meridian`. */
type AccessTable = { readonly [S in keyof Services]: Requests<Services[S]['methods']> }

const nodeItself = {
  processes: { node: 'region' },
  from: ({ nodeId }: { nodeId: string }) => ({ name: nodeId }),
} as const
/** Shards have copies in other regions, and a leader there after a takeover. */
const replicas = { node: 'world' } as const
const replicaItself = { processes: replicas, from: ({ from }: { from: string }) => ({ name: from }) } as const
const servers = { server: 'world' } as const
const inOwnRegion = (permission: Permission) => ({ permission, region: 'own' }) as const
const inRegion = (permission: Permission) => ({ permission, region: ({ region }: { region: string }) => region })
/** `meridian region check` asks with the certificate of any process of its machine. */
const everyProcess = { server: 'world', node: 'world', nats: 'world', etcd: 'world', 'etcd-global': 'world' } as const

const shardCalls = {
  getPositions: { permission: 'status:read', processes: servers },
  getBarriers: { processes: servers },
  listQuarantine: inOwnRegion('quarantine:read'),
  dropQuarantine: inOwnRegion('quarantine:drop'),
  getLoad: { processes: { server: 'region' } },
} as const

export const ACCESS: AccessTable = {
  OwnershipService: {
    createKeyspace: { permission: 'keyspace:create' },
    deleteKeyspace: { permission: 'keyspace:delete' },
    splitRange: { permission: 'range:change' },
    splitShard: { permission: 'range:change' },
    mergeShards: { permission: 'range:change' },
    mergeRanges: { permission: 'range:change' },
    assignRanges: { permission: 'range:change' },
    openRanges: { permission: 'range:change' },
    setReplication: { permission: 'range:change' },
    markRangeLost: { permission: 'range:discard' },
    lookupRange: { permission: 'map:read' },
    listRanges: { permission: 'map:read' },
  },
  ResidencyService: {
    setResidency: { permission: 'residency:change' },
    clearResidency: { permission: 'residency:change' },
    allowExposures: { permission: 'residency:change' },
    listExposures: { permission: 'status:read' },
    reportResidency: { permission: 'status:read' },
  },
  TenantService: {
    listTenants: { permission: 'status:read' },
    getTenant: { permission: 'status:read' },
    // The handler checks what else the orders need.
    placeTenants: { permission: 'range:transfer' },
    listLocalData: { permission: 'status:read' },
    getHome: { permission: 'status:read' },
    moveHome: { permission: 'range:transfer' },
  },
  TenantDataService: {
    locateTenant: { permission: 'status:read' },
    recordTenantRestore: { permission: 'tenant:restore' },
    recordErasure: { permission: 'tenant:erase' },
    listErasures: { permission: 'status:read', processes: { node: 'region' } },
    restoreErasures: { permission: 'backup:restore' },
  },
  TenantRowsService: {
    measureTenants: { processes: servers },
    expediteDeletion: { processes: servers },
    describeTables: { processes: servers },
    countMixedWrites: { processes: servers },
    findLocalData: { processes: servers },
    countGlobalReferences: { processes: servers },
    listClaimedIndexes: { processes: servers },
    measureDisk: { processes: servers },
  },
  AdviceService: {
    adviseTenants: { permission: 'status:read' },
    getMoveSaving: { permission: 'status:read' },
  },
  OutageService: {
    listOutages: { permission: 'status:read' },
    getOutage: { permission: 'status:read' },
  },
  TakeoverRecordService: {
    listTakenKeys: { processes: servers },
    countLost: { processes: servers },
    dropLost: inOwnRegion('quarantine:drop'),
  },
  HoldingService: {
    findCopies: { processes: servers },
  },
  LeadershipService: {
    handOverShard: inOwnRegion('shard:move'),
  },
  MapService: {
    getSnapshot: { permission: 'map:read', processes: servers },
    reportPositions: { permission: 'map:read' },
  },
  StatusService: {
    getStatus: { permission: 'status:read', processes: servers },
  },
  OperationService: {
    transferRange: { permission: 'range:transfer' },
    planTransfers: { permission: 'status:read' },
    listOperations: { permission: 'status:read' },
    getOperation: { permission: 'status:read' },
    abortOperation: { permission: 'operation:abort', region: 'handler' },
  },
  RegionService: {
    drainRegion: inRegion('region:evacuate'),
    undrainRegion: inRegion('region:evacuate'),
    beginEvacuation: inRegion('region:evacuate'),
    getEvacuation: { permission: 'status:read' },
    failOverRegion: inRegion('region:failover'),
    probeRegion: { processes: servers },
    confirmSilence: { processes: servers },
    predictRegionLoss: { permission: 'status:read' },
    listRegions: { permission: 'status:read' },
    removeRegion: { permission: 'region:remove' },
    readmitRegion: { permission: 'region:remove' },
    addMember: { permission: 'member:change' },
    dropMember: { permission: 'member:change' },
    listMembers: { permission: 'status:read' },
    setRangePolicy: { permission: 'range:change' },
  },
  NodeOperationService: {
    drainNode: inOwnRegion('node:drain'),
    undrainNode: inOwnRegion('node:drain'),
    moveReplica: inOwnRegion('shard:move'),
    listMoves: { permission: 'status:read' },
    getMove: { permission: 'status:read' },
    abortMove: inOwnRegion('shard:move'),
    balanceRegion: inOwnRegion('shard:move'),
    explain: { permission: 'status:read' },
    explainPlacement: { permission: 'status:read' },
  },
  ClusterService: {
    expectNode: inOwnRegion('node:drain'),
    listNodes: { permission: 'status:read' },
    decommissionNode: inOwnRegion('node:drain'),
    listShards: { permission: 'map:read' },
    rebalanceShards: inOwnRegion('shard:move'),
    moveShard: inOwnRegion('shard:move'),
    getReplicationConfig: { permission: 'map:read' },
    updateReplicationConfig: { permission: 'range:change' },
    electShardLeader: inOwnRegion('shard:move'),
  },
  ProcessService: {
    getProcess: { permission: 'status:read', processes: servers },
    endProcess: { ...inOwnRegion('process:restart'), processes: { server: 'region' } },
  },
  JobService: {
    restartRegion: inRegion('process:restart'),
    endForRestart: { processes: servers },
    listBackupPlaces: { permission: 'status:read' },
    setBackupPlace: { permission: 'backup:configure' },
    removeBackupPlace: { permission: 'backup:configure' },
    startBackup: { permission: 'backup:create' },
    setBackupSchedule: { permission: 'backup:configure' },
    removeBackupSchedule: { permission: 'backup:configure' },
  },
  RolloutService: {
    putTexts: { permission: 'rollout:run' },
    startRollout: { permission: 'rollout:run' },
    listRollouts: { permission: 'map:read' },
    getRollout: { permission: 'map:read' },
    listRolloutTargets: { permission: 'status:read' },
    listRolloutRanges: { permission: 'status:read' },
    pauseRollout: { permission: 'rollout:run' },
    resumeRollout: { permission: 'rollout:run' },
    retryRollout: { permission: 'rollout:run' },
    rollBackRollout: { permission: 'rollout:run' },
  },
  SchemaService: {
    listSchemaVersions: { permission: 'map:read' },
    listTables: { permission: 'map:read' },
    getTable: { permission: 'map:read' },
    waitForSchema: { permission: 'map:read' },
  },
  ParameterService: {
    listParameterSets: { permission: 'map:read' },
    getParameters: { permission: 'map:read' },
    listParameterVersions: { permission: 'map:read' },
    diffParameters: { permission: 'map:read' },
    listParameterTargets: { permission: 'status:read' },
    applyParameters: { permission: 'parameters:change' },
    rollBackParameters: { permission: 'parameters:change' },
  },
  SurveyService: {
    surveyRegion: { processes: servers },
  },
  TargetService: {
    watchOrders: { ...nodeItself, ...inOwnRegion('rollout:follow') },
    sendReports: { ...nodeItself, ...inOwnRegion('rollout:follow') },
  },
  TextService: {
    getTexts: { permission: 'map:read', processes: { ...servers, node: 'region' } },
  },
  PayloadService: {
    putPayload: { processes: servers },
    getPayload: { processes: servers },
  },
  FaultService: {
    startFault: { permission: 'drill:run' },
    renewFault: { permission: 'drill:run' },
    endFault: { permission: 'drill:run' },
  },
  FaultTargetService: {
    applyFault: { processes: { server: 'region' } },
  },
  AccessService: {
    getIdentity: { permission: 'identity:read' },
    getAccess: { permission: 'access:read', processes: { node: 'region' } },
    grantRoles: { permission: 'access:change' },
    revokeRoles: { permission: 'access:change' },
    setRole: { permission: 'access:change' },
    setIssuer: { permission: 'access:change' },
    confineRegion: { permission: 'access:change' },
    setSecondPerson: { permission: 'access:change' },
    // The handler checks the permission for the operation.
    approveOperation: { permission: 'identity:read' },
  },
  UpgradeService: {
    getUpgrade: { permission: 'status:read', processes: everyProcess },
    finalizeUpgrade: { permission: 'upgrade:finalize' },
  },
  SettingsService: {
    getSettings: { permission: 'status:read', processes: everyProcess },
    changeSettings: { permission: 'settings:change' },
  },
  TopologyService: {
    getTopology: { permission: 'status:read', processes: everyProcess },
    changeTopology: { permission: 'member:change' },
  },
  TakeoverService: {
    getTakeovers: { permission: 'status:read' },
    pauseTakeovers: { permission: 'region:failover' },
    resumeTakeovers: { permission: 'region:failover' },
  },
  DrillService: {
    getDrills: { permission: 'status:read' },
    allowDrills: { permission: 'settings:change' },
    beginDrill: { permission: 'drill:run' },
    renewDrill: { permission: 'drill:run' },
    endDrill: { permission: 'drill:run' },
  },
  EventService: {
    listEvents: { permission: 'status:read' },
    streamEvents: { permission: 'status:read' },
    copyEvents: { processes: servers },
  },
  WebhookService: {
    listWebhooks: { permission: 'webhook:read' },
    setWebhook: { permission: 'webhook:change' },
    rotateWebhookSecret: { permission: 'webhook:change' },
    testWebhook: { permission: 'webhook:change' },
    removeWebhook: { permission: 'webhook:change' },
  },
  ViewService: {
    getOverview: { permission: 'status:read' },
    watchOverview: { permission: 'status:read' },
    getKeyStrip: { permission: 'map:read' },
    searchRanges: { permission: 'map:read' },
    describeRange: { permission: 'map:read' },
    describeRegion: { permission: 'status:read' },
    searchAudit: { permission: 'audit:read' },
  },
  PreviewService: {
    previewRanges: { permission: 'map:read' },
    previewDrain: { permission: 'map:read' },
    previewMove: { permission: 'map:read' },
  },
  LedgerService: {
    getConsumers: { permission: 'status:read' },
  },
  AuditService: {
    readAudit: { permission: 'audit:read' },
  },
  RefusalService: {
    listRefusedCalls: { permission: 'audit:read' },
  },
  BackupService: {
    cutTier: { permission: 'backup:create', processes: servers },
    readTier: { permission: 'backup:create', processes: servers },
    beginRestore: { permission: 'backup:restore' },
    restoreSubjects: { permission: 'backup:restore' },
    restoreSchema: { permission: 'backup:restore' },
    restoreRanges: { permission: 'backup:restore' },
    endRestore: { permission: 'backup:restore' },
    restoreAccess: { permission: 'access:change' },
  },
  MoratoriumService: {
    standStill: { processes: servers, from: ({ region }) => ({ region }) },
  },
  ProbeService: {
    probe: { permission: 'status:read', processes: everyProcess },
  },
  TaxService: {
    getRtt: { permission: 'status:read', processes: servers },
    getTax: { permission: 'status:read', processes: servers },
    explainLeader: { permission: 'status:read', processes: servers },
    preferLeader: { permission: 'leader:place' },
  },
  TenantTaxService: {
    listTenantTax: { permission: 'status:read' },
    getTenantTax: { permission: 'status:read' },
    getTraffic: { permission: 'status:read' },
    listCrossings: { permission: 'status:read' },
  },
  UsageService: {
    reportUsage: inOwnRegion('usage:report'),
    readUsage: { processes: servers },
  },
  CommitModeService: {
    getCommitMode: { processes: servers },
  },
  RouteService: {
    lookUpKey: { permission: 'map:read' },
  },
  NodeService: {
    registerNode: nodeItself,
    renewNode: nodeItself,
    endNodeLife: nodeItself,
    confirmRanges: nodeItself,
    watchAssignments: nodeItself,
    releaseShards: nodeItself,
    findSuccessors: nodeItself,
  },
  SynchronousService: {
    getSynchronous: nodeItself,
    setSynchronous: nodeItself,
  },
  ReaderService: {
    getReaders: nodeItself,
    setReaders: nodeItself,
  },
  EndlessLeaseService: {
    getEndlessKeys: nodeItself,
    setEndlessKeys: nodeItself,
  },
  PlannedStopService: {
    beginStop: nodeItself,
    listStops: nodeItself,
    endStops: nodeItself,
  },
  StopNoticeService: {
    announceStop: { processes: { server: 'region' } },
  },
  RelayService: {
    relay: { processes: { server: 'region' } },
  },
  OrderRelayService: {
    watchRelayedOrders: { processes: { server: 'region' } },
    changeWatchers: { processes: { server: 'region' } },
    relayReports: { processes: { server: 'region' } },
  },
  NodeQuestionService: {
    askNode: { processes: { server: 'region' } },
  },
  DataService: {
    write: inOwnRegion('data:write'),
    read: inOwnRegion('data:read'),
    scan: inOwnRegion('data:read'),
    restore: { permission: 'backup:restore' },
  },
  ShardService: shardCalls,
  ReplicaService: {
    seal: replicaItself,
    append: replicaItself,
    fetchLog: { processes: replicas },
    // A backup reads the state of the leaders.
    confirmToken: { permission: 'backup:create', processes: { ...replicas, ...servers } },
    fetchState: { permission: 'backup:create', ...replicaItself, processes: { ...replicas, ...servers } },
    hasEntry: { processes: replicas },
    compareLog: { processes: replicas },
    checkMergeSize: { processes: { server: 'region' } },
    absorbShard: { processes: { server: 'region' } },
    fetchMergePiece: { processes: { node: 'region' } },
    dropMergedShard: { processes: servers },
  },
}

/**
 * The rule of a method; undefined if there is none, and then nobody may call it.
 *
 * @param service its full name
 * @param method its name in the generated definition, such as `getStatus`
 */
export function ruleOf(service: string, method: string): Rule | undefined {
  const [, name = ''] = /^meridian\..*\.(\w+)$/.exec(service) ?? []
  const rules: Partial<Record<string, Partial<Record<string, Rule>>>> = ACCESS
  return rules[name]?.[method]
}

/** Whether a role for one region can have the permission. Whoever may see the state of one region sees that of all. */
export const isRegional = (permission: Permission): boolean =>
  Object.values(ACCESS).some((methods) =>
    Object.values<Rule>(methods).some((rule) => rule.permission === permission && rule.region !== undefined),
  )

/** They show the state of the whole world, also to those who may change only one region. */
export const VIEWS: readonly Permission[] = ['status:read', 'map:read']

const SERVED_BY: Partial<Record<string, readonly Role[]>> = {
  DataService: ['node'],
  ReplicaService: ['node'],
  ShardService: ['node'],
  TakeoverRecordService: ['node'],
  TenantRowsService: ['node'],
  CommitModeService: ['node'],
  StopNoticeService: ['node'],
  ProcessService: ['server', 'node'],
  RefusalService: ['server', 'node'],
  FaultTargetService: ['server', 'node'],
  RouteService: ['client'],
} satisfies Partial<Record<keyof Services, readonly Role[]>>

/** Whose answers a caller believes. @param service its full name; anybody may serve those of gRPC, such as health */
export const servedBy = (service: string): readonly Role[] =>
  service.startsWith('meridian.') ? (SERVED_BY[service.slice(service.lastIndexOf('.') + 1)] ?? ['server']) : ROLES
