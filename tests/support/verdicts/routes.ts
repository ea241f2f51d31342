import { always, THE_ROW } from './question.ts'
import type { Question, Unasked } from './question.ts'

const key = (tenant: number): string => String(tenant).padStart(19, '0')
const dry = (line: string, body?: object): string => `${line}?validateOnly=true ${JSON.stringify(body) ?? ''}`.trim()

const SILENT = '"silent_regions":["ap-southeast"]'
const UNREACHABLE = ['"unreachable":["ap-southeast"]']
const NO_MAP = ['status 503', 'the map of ap-southeast has not arrived']
const NO_NODES = ['ap-southeast has not reported which nodes it has']
const NO_COUNTS = /"unknown":\[.*\{"region":"ap-southeast"[^}]*"ongoing":true/
const ONE_REPLICA = ['status 400', 'keep one replica']
const STOPPED = ['"obstacles":["the copy in eu-west has stopped', /"lagMs":\d{4}/]
/** Without a lag. */
const UNKNOWN_COPY = /"role":"standby","current":\w+,("ageMs":[\d.]+,)?"trouble":\{"state":"unknown"/

export const ROUTES: readonly Question[] = [
  always('GET /v1/overview', '"kind":"standby-stopped"', THE_ROW),
  always('GET /v1/regions', THE_ROW),
  ['GET /v1/status', [/"stream":"e.ap-southeast","position":\{"incarnation":"0","revision":"0"\}\}/]],
  ['GET /cluster/nodes', [SILENT], { dead: [SILENT, '"UNKNOWN"'] }],
  ['GET /shards', [SILENT, '"ranges_unknown":1'], { dead: [SILENT] }],
  always('GET /v1/views/ranges', '"trouble":{"state":"stopped"'),
  always('GET /v1/views/range?keyspace=shop', THE_ROW, /"lagMs":\d{4}/),
  [`GET /v1/views/range?keyspace=shop&key=${key(10)}`, [UNKNOWN_COPY], { dead: [UNKNOWN_COPY] }],
  ['GET /v1/views/regions/us-east', ['no majority'], { stopped: [THE_ROW], dead: ['"hasRoom":false'] }],
  ['GET /v1/views/strip?keyspace=shop', [/^status 200(?!.*writesPerS)/]],
  ['GET /v1/regions/us-east:predictLoss', ['no majority'], { stopped: [THE_ROW], dead: ['"hasRoom":false'] }],
  always('GET /v1/transfers:plan?evacuate=us-east', ...STOPPED, '"lagUnknown":true'),
  [
    'GET /v1/residency:report?restrictedOnly=true',
    [/^(?!.*"met").*"state":"unknown"/],
    { stopped: ['"kind":"stray"'] },
  ],
  ['GET /v1/keyspaces/shop/tenants', ['"state":"stopped"', '"unasked":[{"region":"ap-southeast"']],
  ['GET /v1/keyspaces/shop/tenants/20', [/^(?!.*"size").*"unasked":\[\{"region":"ap-southeast"/]],
  ['GET /v1/regions/ap-southeast:listLocalData', [/"unknown":"[^"]/]],
  ['GET /v1/keyspaces/shop/tax', [NO_COUNTS]],
  ['GET /v1/keyspaces/shop/crossings', ['the statements of ap-southeast are unknown']],
  ['GET /v1/keyspaces/shop/tenants/20/tax', [NO_COUNTS]],
  ['GET /v1/keyspaces/shop/advice', [NO_COUNTS, '"withheld":"too many counts']],
  ['GET /v1/keyspaces/shop/tenants/20/saving', [NO_COUNTS]],
  ['GET /v1/keyspaces/shop/traffic', [NO_COUNTS]],
  ['GET /v1/outages', [/"region":"ap-southeast"[^}]*"ongoing":true[^}]*"rangesStopped":1/]],
  ['GET /v1/keyspaces/shop/outages/ap-southeast', ['"rangesStayed":1', 'it is not back']],
  always('GET /v1/keyspaces/shop/home', '"state":"stopped"', '"problems":["the copy in eu-west is stopped'),
  always(dry('POST /v1/keyspaces/shop/home:move', { to: 'eu-west' }), THE_ROW),
  always(dry('POST /v1/keyspaces/shop/tenants:place', { tenants: [{ tenant: '1', owner: 'eu-west' }] }), THE_ROW),
  ['GET /v1/upgrade', ['status 503', 'has not heard from ap-southeast']],
  ['GET /v1/members', [/"name":"ap-southeast"[^}]*"works":false/]],
  ['GET /v1/leader', ['"obstacle":"it does not answer"']],
  ['GET /v1/rtts', [/"source":"eu-west","target":"ap-southeast"[^}]*"ageMs":"\d{5}/]],
  ['GET /v1/operations?all=true', ['"moved":0,"left":1']],
  ['GET /v1/events?types=takeover.braked', ['meridian region failover ap-southeast']],
  ['GET /v1/placement/demand', ['{"ranges":[]}']],
  ['GET /v1/placement:explain?rangeId=1', ['"about":"load","says":"not known']],
  ['GET /v1/parameters/shop/targets', UNREACHABLE],
  ['GET /v1/rollouts/schema/shop?withRegions=true', ['{"region":"ap-southeast","error":']],
  ['GET /v1/rollouts/schema/shop/ranges', UNREACHABLE],
  ['GET /v1/rollouts/schema/shop/targets', UNREACHABLE],

  always(dry('POST /v1/keyspaces/shop/ranges:transfer', { key: key(1), target: 'eu-west' }), ...STOPPED),
  [dry('POST /v1/regions/us-east:failOver', { evenAlive: true }), [THE_ROW]],
  [dry('POST /v1/regions/ap-southeast:remove', {}), ['status 409', 'still owns']],
  [dry('POST /v1/upgrade:finalize', {}), ['status 503', 'has not heard from ap-southeast']],
  [dry('DELETE /v1/members/ap-southeast'), ['none of them may fail']],
  [dry('POST /v1/regions/us-east:restart', {}), ['us-east has one server']],
  [dry('POST /v1/keyspaces', { keyspace: 'other', pool: 'shop', owner: 'ap-southeast' }), NO_NODES],
  [
    dry('POST /v1/keyspaces/shop/ranges:assign', {
      assignments: [{ start: '', owner: 'us-east', standbys: ['ap-southeast'] }],
    }),
    NO_NODES,
  ],
  [dry('POST /v1/keyspaces/shop/ranges:setReplication', { starts: [''], replicas: 3 }), ONE_REPLICA],
  [dry('POST /v1/keyspaces/shop/ranges:markLost', { key: key(20) }), ['status 409', 'is not lost']],
  [dry('POST /v1/keyspaces/shop/shards:split', { key: key(25) }), ['status 503']],
  [dry('POST /v1/keyspaces/shop/shards:merge', { key: key(43) }), ['status 200', 'parts']],
  [dry('PUT /replication/config', { keyspace: 'shop', replication_factor: 3 }), ONE_REPLICA],
  [dry('DELETE /cluster/nodes/us-east-shop-agent'), ONE_REPLICA],
  [dry('DELETE /cluster/nodes/eu-west-shop-agent'), ['NOT_ENOUGH_NODES']],
  [dry('DELETE /cluster/nodes/ap-southeast-shop-agent'), NO_MAP],
  [
    dry('POST /cluster/nodes/register', {
      node_id: 'n',
      host: 'localhost',
      port: 1,
      zone: 'a',
      region: 'ap-southeast',
    }),
    ['status 503'],
  ],
  [dry('POST /shards/SHARD_20/leader', { new_leader_node_id: 'ap-southeast-shop-agent' }), NO_MAP],
  [dry('POST /shards/SHARD_20/move', { target_node_id: 'us-east-shop-agent' }), NO_MAP],
  [dry('POST /shards/rebalance', {}), ['to move in us-east: 0']],
]

/** By `operationId`. */
export const UNASKED_ROUTES: Unasked = {
  acts: `setIssuer, setRole, setSecondPerson, grantRoles, restoreAccess, revokeRoles, endDrill, renewDrill,
    allowDrills, startFault, endFault, renewFault, openRanges, preferLeader, abortMove, dropQuarantine,
    drainNode, undrainNode, balanceRegion, abortOperation, endProcess, approveOperation, beginEvacuation,
    abortMove2, confineRegion, drainRegion, undrainRegion, beginRestore, restoreRanges, restoreSubjects,
    endRestore, handOverShard, moveReplica, cutTier, testWebhook`,
  records: `getReplicationConfig, getAccess, listBackupPlaces, setBackupPlace, removeBackupPlace, setBackupSchedule,
    removeBackupSchedule, startBackup, getDrills, beginDrill, getEvacuation, deleteKeyspace,
    lookupRange, mergeRanges, setRangePolicy, splitRange, clearResidency, setResidency, allowExposures, listExposures, addMember,
    listMoves, getOperation, listParameterSets, getParameters, diffParameters,
    listParameterVersions, listRanges, getMove, readmitRegion, restoreSchema,
    listRollouts, pauseRollout, resumeRollout, retryRollout, rollBackRollout, startRollout, putTexts,
    listTables, getTable, listSchemaVersions, waitForSchema, getSettings, changeSettings, getTakeovers,
    pauseTakeovers, resumeTakeovers, readTier, searchAudit, listWebhooks, setWebhook, removeWebhook,
    rotateWebhookSecret, getTopology, changeTopology`,
  elsewhere: `readAudit, listRefusedCalls, getConsumers, getIdentity, getPositions, listQuarantine, getProcess, getTax`,
  twins: 'streamEvents, watchOverview, applyParameters, rollBackParameters',
}
