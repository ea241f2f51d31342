import { always, THE_ROW } from './question.ts'
import type { Question, Unasked } from './question.ts'

const SILENT = 'ap-southeast is silent'
const NO_MAP = 'the map of ap-southeast has not arrived'
const NO_NODES = 'ap-southeast has not told which nodes it has'
const NO_ANSWER = ['exit 1', /UNAVAILABLE.*ap-southeast/]
const NO_DATABASE = ['exit 1', 'cannot connect to postgres']
const NOT_REACHED = ['exit 6', 'ap-southeast did not answer']
const STOPPED = ['exit 6', THE_ROW, /eu-west 1 [\d.]+ (s|min) - /]

/** Those that wait for a dead region come first. */
export const COMMANDS: readonly Question[] = [
  [
    'drill check lose-region --set region=us-east --timeout 4s',
    NO_ANSWER,
    { stopped: ['exit 6', '1 range would go to a copy that has stopped'] },
  ],
  ['drill run lose-region --set region=us-east --dry-run --timeout 4s', NO_ANSWER],
  ['region restart ap-southeast --dry-run --timeout 4s', NO_ANSWER],
  ['rebalance ap-southeast --dry-run --timeout 4s', NO_ANSWER],
  ['upgrade run --dry-run --timeout 4s', NO_ANSWER],
  ['upgrade status --timeout 4s', NO_ANSWER],
  ['upgrade finalize --dry-run --timeout 4s', NO_ANSWER],
  ['wait shop/1 --all --timeout 4s', ['exit 6', 'ap-southeast: no answer']],
  ['parameters plan FILES/16.yaml', ['check of 2 targets', 'not reached: ap-southeast']],
  ['postgres verify shop --timeout 4s', NO_DATABASE, { stopped: ['exit 6', 'not checked: eu-west-shop-agent'] }],
  ['postgres rejoin shop --dry-run', NO_DATABASE],
  ['postgres recopy shop --dry-run', NO_DATABASE],
  ['postgres check shop', NO_DATABASE],
  ['postgres install shop --dry-run', NO_DATABASE],
  ['postgres uninstall shop --dry-run', NO_DATABASE],
  ['schema baseline shop --dry-run', NO_DATABASE],
  ['schema apply shop FILES/migrations --check', ['exit 4', THE_ROW], { stopped: ['exit 4', THE_ROW] }],
  ['backup create --to FILES/backups', NO_ANSWER],

  ['status', ['exit 6', THE_ROW, '1 of 3 regions gave no answer'], { stopped: [THE_ROW] }],
  [
    'region list',
    [THE_ROW, 'its map was never heard of'],
    { dead: ['ap-southeast silent', 'its map was last heard of'] },
  ],
  ['node list', ['exit 6', 'the nodes of ap-southeast are not known'], { dead: ['exit 6', 'ap-southeast-a unknown'] }],
  ['tenant list shop', [...NOT_REACHED, /1 us-east eu-west 1 ~[\d.]+ KiB stopped/], { dead: NOT_REACHED }],
  ['tenant show shop/20', [...NOT_REACHED, 'rows unknown'], { stopped: ['exit 0', 'rows 0'] }],
  ['tenant move shop/1 --to eu-west --dry-run', ['exit 6', THE_ROW], { stopped: ['exit 6', THE_ROW] }],
  ['tenant restrict shop/20 --to us-east --dry-run', ['exit 6', 'prevented: shop/20: ap-southeast']],
  always('home show shop', 'exit 6', 'eu-west, stopped', THE_ROW),
  ['home move shop --to eu-west --dry-run', ['exit 6', THE_ROW], { stopped: ['exit 6', THE_ROW] }],
  ['shard list', ['the shards of 1 open range are not known'], { dead: [SILENT] }],
  ['route shop/20', ['exit 1', 'NO_ROUTE'], { dead: [SILENT] }],
  [
    'replication list',
    [THE_ROW, SILENT, '4 in sync'],
    {
      stopped: [THE_ROW, /eu-west-a standby [\d.]+ (s|min) stopped/, /ap-southeast-a standby \d+ ms in sync/],
      dead: [SILENT, 'ap-southeast-a leader - unknown'],
    },
  ],
  [
    'replication show',
    ['eu-west standby 1 1 stopped', 'ap-southeast owner 1 - unknown'],
    { dead: ['ap-southeast standby 1 - unknown'] },
  ],
  ['quarantine list', ['exit 6', NO_NODES], { stopped: ['exit 0', 'is empty'], dead: ['exit 6', 'gave no answer'] }],
  ['quarantine list --shard SHARD_20 --sql', ['exit 6', NO_NODES]],
  ['quarantine drop SHARD_20 --yes', ['exit 6', NO_NODES, 'entries may be left']],
  [
    'residency report --restricted',
    ['exit 6', '0 met, 0 violated, 2 unknown'],
    { stopped: ['exit 6', /stray of shop\/0*42 in ap-southeast/, '1 met, 1 violated'] },
  ],
  ['parameters apply FILES/16.yaml --dry-run', ['not reached: ap-southeast']],

  always('range transfer shop/1 --to eu-west --dry-run', ...STOPPED),
  [
    'range transfer shop/10 --to ap-southeast --dry-run',
    ['exit 6', '1 unknown', NO_NODES],
    { stopped: ['exit 0', /1 [1-9]\d* ms/], dead: ['exit 6', '1 unknown'] },
  ],
  ['region evacuate us-east --dry-run', [...STOPPED, SILENT]],
  ['region return ap-southeast --dry-run', ['no ranges to move']],
  ['region failover us-east --even-alive --dry-run', STOPPED],
  ['region failover ap-southeast --dry-run', ['exit 0', /us-east - [\d.]+ s - /]],
  [
    'region what-if us-east',
    ['exit 6', 'no majority', 'none known'],
    { stopped: ['exit 6', THE_ROW], dead: ['exit 6', 'none known'] },
  ],
  ['region remove ap-southeast --dry-run', ['exit 4', 'the nodes of ap-southeast are not known']],
  ['range assign shop/20 --to eu-west --dry-run', ['exit 4', 'RANGE_NOT_VACANT']],
  ['range mark-lost shop/20 --dry-run', ['exit 4', 'is not lost']],
  ['replication set shop/1 --standbys ap-southeast --dry-run', ['exit 1', NO_NODES]],
  ['replication set shop/1 --replicas 3 --dry-run', ['exit 2', 'keep one replica']],
  ['shard split shop/25 --dry-run', NO_ANSWER],
  ['shard merge shop/43 --dry-run', ['exit 0', 'would merge shards']],
  ['shard move SHARD_20 --from ap-southeast-shop-agent --dry-run', ['exit 3', 'are not known']],
  ['shard moves --region ap-southeast', NO_ANSWER],
  ['node drain ap-southeast-shop-agent --dry-run', ['exit 1', NO_MAP]],
  ['node decommission ap-southeast-shop-agent --force --dry-run', ['exit 1', NO_MAP], { dead: ['exit 1', SILENT] }],
  ['keyspace delete shop --dry-run', ['PostgreSQL keeps the rows']],
  ['apply --file FILES/cluster.yaml --dry-run', ['exit 0', 'as the file says']],
  ['diff --file FILES/cluster.yaml', ['exit 0', 'as the file says']],
  ['drill cleanup --dry-run', ['exit 0', 'nothing is left']],

  ['parameters rollback shop --to 0 --dry-run', ['not reached: ap-southeast']],
  ['parameters status shop', NOT_REACHED],
  ['rollout status schema/shop', NOT_REACHED],
  ['schema status shop', NOT_REACHED],
  ['placement explain', ['the ranges of ap-southeast are missing', 'the load of pool shop is not known']],
  ['explain range shop/1', ['load not known']],
  ['explain shard SHARD_1', ['load not measured']],
  ['explain node ap-southeast-shop-agent', ['exit 1', NO_MAP], { dead: NO_ANSWER }],
  ['ops list --all', ['0 ranges taken, 1 left']],
  ['events --type takeover.ended', ['0 ranges moved, 1 left']],
  ['audit log --operation create', ['exit 6', 'records may be missing']],
  ['audit refused', ['exit 6', 'ap-southeast']],
  ['audit verify', ['exit 6', 'not verified']],
  ['audit export FILES/audit', ['exit 6', 'ap-southeast']],
  ['laggards', ['exit 6', 'ap-southeast: no answer']],
  ['rtt', [/eu-west ap-southeast (\S+ ){6}(\d\d\.\d s|\S+ min)/]],
  ['tax', ['exit 6', 'ap-southeast']],
  ['leader explain', ['ap-southeast - -']],
  ['scan shop --count', ['exit 2', 'connect to its proxy']],
]

export const UNASKED_COMMANDS: Unasked = {
  acts: `keyspace create, range split, range merge, range open, range policy, range standbys, shard hand-over, ops abort,
    node undrain, leader prefer, access grant, access revoke, access role, access issuer, access approve,
    access second-person, access confine, webhooks test, workload run, workload remove, console, server, node, router,
    region up, postgres agent, postgres proxy`,
  records: `keyspace list, range list, range lookup, export, watch, ops show, ops wait, access show, whoami,
    parameters list, parameters show, parameters history, parameters diff, rollout list, rollout start, rollout pause,
    rollout resume, rollout retry, rollout rollback, takeovers pause, takeovers resume, takeovers status, residency set,
    residency clear, residency show, webhooks list, webhooks set, webhooks rotate, webhooks remove, schema plan,
    schema history, schema show, schema diff, schema wait, config show, config set, config diff,
    backup start, backup place set, backup place list, backup place remove, backup schedule set, backup schedule show,
    backup schedule remove`,
  elsewhere: `drill list, drill show, drill judge, drill compare, region render, region check, region join, region replace,
    get, put, delete, tax plan, context add, context use, context unset, context list, context show, context remove,
    login, logout, errors, version, completion, complete, help, certs init, certs issue, certs rotate, certs root add,
    certs root switch, certs root retire, certs status, backup list, backup verify, backup prune, backup restore,
    global recover, global seed, support-bundle, fence-check, node-check`,
}
