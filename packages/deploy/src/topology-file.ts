import { globSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { DISPLAY_NAME_CHARS_MAX, formatDuration, MeridianError, NODE_CAPACITY_MAX, typedText } from '@meridian/topology'
import { z } from 'zod'
import { callRatesField } from './call-rates.ts'
import {
  byteSizeField,
  copyBudgetField,
  displayNameField,
  durationField,
  hostField,
  listenField,
  proxyProcessesField,
  regionIdField,
  tlsFolderField,
  zoneIdField,
} from './config-fields.ts'
import { DEFAULT_LEADER_SETTINGS, leaderField } from './leader-settings.ts'
import { BASE_PORT_MAX, BASE_PORT_MIN, ETCD_MEMBERS_MAX, NODES_MAX, SERVERS_MAX, SLOTS_MAX } from './ports.ts'
import { DEFAULT_TIMING, moratoriumComplaint, timingField } from './timing.ts'
import type { EtcdTier, NatsTuning, Topology } from './topology.ts'
import { machinesOf } from './machines.ts'
import { acceptingOldKeys } from './old-keys.ts'
import { postgresField, postgresProblems } from './postgres-field.ts'
import { hostsField, onMachines } from './region-hosts.ts'
import { kubernetesField, onPods } from './region-pods.ts'
import { topologyProblems } from './topology-checks.ts'
import { fileRefusal } from './file-refusal.ts'
import { parseYaml } from './yaml-document.ts'

/** etcd itself refuses smaller values. */
const HEARTBEATS_PER_ELECTION_MIN = 5
const ELECTION_MS_MAX = 50_000
const ZONES_MAX = 16
const NAME_CHARS_MAX = 28

/** @param besideHeartbeatMs the default election timeout of a file that sets the heartbeat */
const etcdTier = (heartbeatMs: number, electionMs: number, besideHeartbeatMs = electionMs) =>
  z
    .strictObject({
      heartbeat: durationField.optional(),
      election: durationField.optional(),
      quota: byteSizeField.default(2 * 2 ** 30),
    })
    .transform((texts, context): EtcdTier => {
      const { heartbeat = heartbeatMs, election = texts.heartbeat === undefined ? electionMs : besideHeartbeatMs } =
        texts
      const refuse = (message: string) =>
        context.issues.push({ code: 'custom', message, path: ['election'], input: texts })
      if (election < HEARTBEATS_PER_ELECTION_MIN * heartbeat) {
        refuse(
          `${formatDuration(election)} is less than ${HEARTBEATS_PER_ELECTION_MIN} heartbeats of ${formatDuration(heartbeat)}`,
        )
      }
      if (election > ELECTION_MS_MAX)
        refuse(`${formatDuration(election)} is more than the maximum of ${formatDuration(ELECTION_MS_MAX)}`)
      return { heartbeatMs: heartbeat, electionMs: election, quotaBytes: texts.quota }
    })

// With 2 s, commits resume within 5 s of the leader's crash unless the vote splits. A file that sets only the heartbeat has chosen
// it for 2.4 s, the default before 0.8.0, and might be refused with less.
const globalTier = etcdTier(200, 2000, 2400)
const regionalTier = etcdTier(100, 1000)

const natsField = z
  .strictObject({
    ping: durationField.default(2000),
    pingsOutMax: z.int().min(1).max(10).default(2),
    payloadMax: byteSizeField.default(2 ** 20),
  })
  .transform((texts): NatsTuning => ({
    pingMs: texts.ping,
    pingsOutMax: texts.pingsOutMax,
    payloadBytesMax: texts.payloadMax,
  }))

const regionField = z
  .strictObject({
    id: regionIdField,
    displayName: displayNameField.optional(),
    site: regionIdField.optional(),
    latitude: z.number().min(-90).max(90).optional(),
    longitude: z.number().min(-180).max(180).optional(),
    zones: z.array(zoneIdField).min(1).max(ZONES_MAX).optional(),
    kubernetes: kubernetesField.optional(),
    hosts: hostsField.optional(),
    address: hostField.optional(),
    listen: listenField.optional(),
    metrics: listenField.optional(),
    voter: z.boolean().default(true),
    witness: z.boolean().default(false),
    joins: z.boolean().optional(),
    removed: z.boolean().optional(),
    etcdMembers: z.literal([1, 3, 5], { error: `must be 1, 3 or ${ETCD_MEMBERS_MAX}` }).optional(),
    servers: z.int().min(1).max(SERVERS_MAX).optional(),
    nodes: z.int().min(0).max(NODES_MAX).optional(),
    postgres: postgresField.optional(),
    nodeCapacity: z.int().min(1).max(NODE_CAPACITY_MAX).default(100),
    copyBudget: copyBudgetField.optional(),
    slot: z
      .int()
      .min(0)
      .max(SLOTS_MAX - 1)
      .optional(),
  })
  .transform((given, context) => {
    const refuse = (path: readonly PropertyKey[], message: string) =>
      context.issues.push({ code: 'custom', message, path: [...path], input: given })
    const { zones = [], kubernetes } = given
    if (zones.length === 0 && kubernetes === undefined) {
      refuse(['zones'], 'missing')
      return z.NEVER
    }
    const region = {
      ...given,
      zones,
      ...(kubernetes === undefined ? onMachines({ ...given, zones }, refuse) : onPods(given, kubernetes, refuse)),
    }
    // Names of its processes begin with this and must still be valid node ids.
    const longest = machinesOf(region).find(
      ({ name, inside, servers }) => name.length > NAME_CHARS_MAX && (inside === undefined || servers > 0),
    )
    if (longest !== undefined) refuse(['id'], `${longest.name} is longer than ${NAME_CHARS_MAX} characters`)
    return region
  })

/** Names of the rendered files of etcd. */
const ETCD_FILES = 'etcd-*.env'
/** `tls` of a world with plain text. */
const INSECURE = 'insecure'
/** The folders that `meridian certs issue` makes for a machine are copied to here. */
const TLS_FOLDER = '/etc/meridian/tls/{process}'

const DEFAULT_NAME = 'meridian'

/** A relative one is below the folder of the topology file. */
const folderField = z
  .string()
  .refine((text) => /^[\w./-]+$/.test(text.replaceAll('{process}', '_')), 'must be a path without spaces')

const lifeField = durationField.refine((ms) => ms >= 60_000 && ms <= 2160 * 3_600_000, 'must be from 1m to 2160h')
const certificatesField = z.strictObject({ folder: folderField.default(TLS_FOLDER), life: lifeField.optional() })

const tlsField = z.union([z.literal(INSECURE), certificatesField], {
  error: `must be ${INSECURE}, for plain text, or a mapping such as { folder: ${TLS_FOLDER} } or { life: 168h }`,
})

export const topologySchema = z
  .strictObject({
    name: regionIdField.optional(),
    basePort: z.int().min(BASE_PORT_MIN).max(BASE_PORT_MAX).default(24_000),
    wan: z
      .string()
      .max(DISPLAY_NAME_CHARS_MAX)
      .regex(/^wan\/[A-Za-z0-9][\w.-]*$/, 'must be wan/<file>, a table of round trips in the same folder')
      .optional(),
    etcd: z.strictObject({ global: globalTier.optional(), regional: regionalTier.optional() }).optional(),
    nats: natsField.optional(),
    timing: timingField.optional(),
    callsPerSecond: callRatesField.optional(),
    proxyProcesses: proxyProcessesField.optional(),
    moratorium: z.boolean().default(false),
    leader: leaderField.optional(),
    tls: tlsField.optional(),
    secrets: folderField.optional(),
    regions: z.array(regionField).min(1).max(SLOTS_MAX),
  })
  .transform((given, context): Omit<Topology, 'tls'> & { readonly tls: z.output<typeof tlsField> | undefined } => {
    const {
      name = DEFAULT_NAME,
      basePort,
      wan,
      etcd,
      nats,
      timing = DEFAULT_TIMING,
      moratorium,
      leader,
      tls,
      regions,
    } = given
    const complaint = moratorium ? moratoriumComplaint(timing) : undefined
    if (complaint !== undefined) {
      context.issues.push({ code: 'custom', message: complaint, path: ['moratorium'], input: given })
    }
    if (given.name === undefined && tls === INSECURE) {
      const message = 'missing: without TLS, only the name keeps the etcd members of two clusters apart'
      context.issues.push({ code: 'custom', message, path: ['name'], input: given })
    }
    const names = regions.flatMap((region, at) => machinesOf(region).map((machine) => ({ ...machine, at })))
    names.forEach((machine, i) => {
      const same = names.findIndex(({ name: other }) => other === machine.name)
      if (same === i || machine.host === names[same]?.host) return
      const message = `its processes would have the names of ${names[same]?.folder}: use another name`
      context.issues.push({ code: 'custom', message, path: ['regions', machine.at, 'hosts'], input: given })
    })
    const complete = regions.map((region, position) => ({
      ...region,
      displayName: region.displayName ?? region.id,
      slot: region.slot ?? position,
    }))
    // A removed region keeps its position, and has no database that another one could wait for.
    const placed = complete.map((region) => (region.removed === true ? { ...region, postgres: [] } : region))
    for (const { path, message } of postgresProblems(placed))
      context.issues.push({ code: 'custom', message, path: [...path], input: given })
    return {
      name,
      basePort,
      wan,
      etcd: { global: etcd?.global ?? globalTier.parse({}), regional: etcd?.regional ?? regionalTier.parse({}) },
      nats: nats ?? natsField.parse({}),
      timing,
      ...(given.callsPerSecond && { callsPerSecond: given.callsPerSecond }),
      ...(given.proxyProcesses !== undefined && { proxyProcesses: given.proxyProcesses }),
      moratorium,
      leader: leader ?? DEFAULT_LEADER_SETTINGS,
      tls,
      ...(tls !== INSECURE && tls?.life !== undefined && { certificateLifeMs: tls.life }),
      ...(given.secrets !== undefined && { secrets: given.secrets }),
      regions: complete.filter(({ removed }) => removed !== true),
    }
  })

/**
 * @param around.beganInsecure whether a world without `tls` has plain text; default: TLS
 * @param around.folder that relative folders begin at; default: that of the file
 * @param around.mayBeValues whether it may be a values file of the Helm chart, which has the topology under a key
 * @throws MeridianError CONFIG_INVALID, one line `file:line:col path: message` per problem.
 */
export function parseTopology(
  text: string,
  file: string,
  around: { readonly beganInsecure?: boolean; readonly folder?: string; readonly mayBeValues?: boolean } = {},
): Topology {
  const { beganInsecure = false, folder = dirname(file), mayBeValues = false } = around
  const parse: typeof parseInValues = mayBeValues && /^["']?topology["']? *:/m.test(text) ? parseInValues : parseYaml
  const { tls = beganInsecure ? INSECURE : { folder: TLS_FOLDER }, ...others } = parse(
    acceptingOldKeys(topologySchema, file),
    text,
    file,
    topologyProblems,
  )
  const absolute = (key: string, path: string): string => {
    const whole = path.startsWith('/') ? path : resolve(folder, path)
    const [issue] = tlsFolderField.safeParse(whole).error?.issues ?? []
    if (issue !== undefined) throw new MeridianError('CONFIG_INVALID', `${file}: ${key}: ${issue.message}`)
    return whole
  }
  return {
    ...others,
    tls: tls === INSECURE ? undefined : absolute('tls.folder', tls.folder),
    ...(others.secrets !== undefined && { secrets: absolute('secrets', others.secrets) }),
  }
}

function parseInValues<T>(schema: z.ZodType<T>, text: string, file: string, check: typeof topologyProblems): T {
  const values = z.object({ topology: z.unknown() })
  const problems: typeof check = (raw) =>
    check(values.safeParse(raw).data?.topology).map((each) => ({ ...each, path: ['topology', ...each.path] }))
  return parseYaml(z.object({ topology: schema }), text, file, problems).topology
}

/**
 * @throws MeridianError CONFIG_INVALID, also when the file does not exist.
 */
export async function loadTopology(path: string): Promise<Topology> {
  return parseTopology(await readConfig(path), path, { mayBeValues: true })
}

/**
 * The topology of a world that may run already. If its file does not say `tls`, the files that were rendered from it decide:
 * etcd stores the addresses of its members, so a world that began without TLS stays without.
 *
 * @param folders with rendered files, besides that of the topology
 */
export async function loadDeployedTopology(path: string, ...folders: readonly string[]): Promise<Topology> {
  const rendered = [dirname(path), ...folders].flatMap((folder) =>
    globSync([`*/${ETCD_FILES}`, `*/*/${ETCD_FILES}`], { cwd: folder }).map((file) => join(folder, file)),
  )
  const texts = await Promise.all(rendered.map((file) => readConfig(file)))
  const text = await readConfig(path)
  const beganInsecure = texts.some((each) => /^ETCD_LISTEN_CLIENT_URLS=http:/m.test(each))
  const topology = parseTopology(text, path, { beganInsecure, mayBeValues: true })
  const [name] = texts.flatMap((each) => /^ETCD_INITIAL_CLUSTER_TOKEN=(.+)-global$/m.exec(each)?.[1] ?? [])
  if (name !== undefined && name !== topology.name && !/^name:/m.test(text) && topology.name === DEFAULT_NAME)
    throw new MeridianError('CONFIG_INVALID', `${path} has no name, but was rendered with one: write "name: ${name}"`)
  return topology
}

/** The text of a configuration file. @throws MeridianError CONFIG_INVALID when it cannot be read. */
export async function readConfig(path: string, bytesMax?: number): Promise<string> {
  try {
    return typedText(await readFileUpTo(path, bytesMax), path)
  } catch (error) {
    throw error instanceof MeridianError ? error : fileRefusal(path, 'read', error)
  }
}
