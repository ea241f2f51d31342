import { z } from 'zod'
import { durationMs, FAILOVER_POLICIES, isMeridianError, parseMaxLag, regionId } from '@meridian/topology'

export const STEPS_MAX = 100
export const FAULT_MS_MAX = 3_600_000
const RATE_MAX = 2000
const ARGUMENTS_MAX = 100
const NOT_EMPTY = 'name one, or leave the key out for the whole region'

/** Regions by their part in a drill. `$region` is the field `region`; `$heir` would take its range over; `$home` has the global rows now. */
export const REGION_ROLES = ['$region', '$heir', '$third', '$global-leader', '$home'] as const

/** Its error for an unknown key names the known ones. */
const mapping = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.strictObject(shape, {
    error: ({ code, input }) => {
      const keys = Object.keys(shape).join(', ')
      if (input === undefined) return undefined
      if (code === 'unrecognized_keys') return keys === '' ? 'write {}' : `use one of: ${keys}`
      if (keys === '') return 'write {}'
      if (typeof input === 'string' && Object.hasOwn(shape, input))
        return `write a colon and a value after ${input}; {} stands for the defaults`
      return `write ${input === null ? '{} for the defaults, or ' : ''}keys with values; the keys are: ${keys}`
    },
  })

/** A text that `parse` accepts. Its error is the message. */
const parsedBy = <T>(parse: (text: string) => T, example: string) =>
  z
    .string({ error: ({ input }) => (input === undefined ? undefined : `write it like ${example}`) })
    .transform((text, { issues }) => {
      try {
        return parse(text)
      } catch (error) {
        if (!isMeridianError(error)) throw error
        issues.push({ code: 'custom', input: text, message: error.message })
        return z.NEVER
      }
    })

/** Milliseconds. */
const duration = parsedBy(durationMs, '30s or 250ms').pipe(z.number().max(FAULT_MS_MAX, 'at most 1h is allowed'))
const regionOr = (roles: readonly string[]) =>
  z
    .string()
    .refine(
      (text) => !text.startsWith('$') || roles.includes(text),
      `write a region's id, or one of ${roles.join(', ')}`,
    )
    .pipe(parsedBy((text): string => (text.startsWith('$') ? text : regionId(text)), 'eu-west'))
    .describe(`The id of a region, or one of ${roles.join(', ')}.`)
const region = regionOr(REGION_ROLES)
const name = z.string().regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'use up to 63 lower-case letters, digits and hyphens')
const command = z
  .array(z.string('write a text'), {
    error: 'write a list of arguments, such as [ufw, enable]',
  })
  .min(1, 'name a program')
  .max(ARGUMENTS_MAX)

/** Every fault has an end. */
const lasting = {
  region: region.default('$region'),
  for: duration.prefault('5m').describe('The fault ends by itself after this time.'),
}

export const PROCESS_ROLES = [
  'voter',
  'etcd',
  'nats',
  'server',
  'controller',
  'node',
  'agent',
  'leader',
  'proxy',
  'postgres',
] as const

/** Without any of these, all processes of the region are meant. */
const processes = {
  ...lasting,
  process: z
    .enum(PROCESS_ROLES)
    .optional()
    .describe(
      "All of a kind. agent: the node of a database. controller: the elected server. leader: the node that leads the drill's range there.",
    ),
  zone: z.string().min(1, NOT_EMPTY).max(100).optional().describe("A zone's name, or $leader for that of the leader."),
  node: z.string().min(1, NOT_EMPTY).max(100).optional().describe("A node's id."),
}
const link = { ...lasting, from: region.optional().describe('The other end. Default: all other regions.') }

/** Something that an operator does, and that ends by itself. */
const operation = {
  background: z.boolean().default(false).describe('The next step begins at once. until: healed waits for this one.'),
  repeat: z.boolean().default(false).describe('It is tried again if it is refused. The report lists the refusals.'),
}

export const CONDITIONS = [
  'taken-over',
  'writes-again',
  'new-leader',
  'new-global-leader',
  'writes-stop',
  'standby-again',
  'copies-follow',
  'operations-ended',
  'healed',
] as const

/** What each step takes. */
export const STEPS = {
  wait: duration.describe('Lets the workload run.'),
  until: z.enum(CONDITIONS).describe('Waits for a condition.'),
  heal: z.literal('all').describe('Ends all faults.'),
  lose: mapping(lasting).describe('kill in a lab, and silence on a deployment.'),
  silence: mapping(lasting).describe('The region lets its standbys catch up, and then goes silent.'),
  isolate: mapping({ ...lasting, node: processes.node }).describe('Drops the traffic of other regions.'),
  crash: mapping(processes).describe('Processes end at once, and their supervisor starts them again.'),
  evacuate: mapping({ region: lasting.region }).describe('All ranges leave the region by transfers.'),
  drain: mapping({ region: lasting.region }).describe('The same as evacuate: a database is drained with its region.'),
  return: region.describe('Moves its ranges back to a region.'),
  kill: mapping(processes).describe('SIGKILL. Lab only.'),
  stop: mapping({
    ...lasting,
    process: z.enum(['agent', 'node', 'server', 'controller', 'proxy']).describe('All of this kind in the region.'),
  }).describe('A planned stop, by SIGTERM. Lab only.'),
  pause: mapping(processes).describe('SIGSTOP. Lab only.'),
  'fill-disk': mapping(processes).describe('Writes to files fail. Lab only.'),
  'jump-clock': mapping({ ...processes, by: duration, backwards: z.boolean().default(false) }).describe(
    'The time of day jumps. Lab only.',
  ),
  cut: mapping({ ...link, direction: z.enum(['both', 'in', 'out']).default('both') }).describe(
    'Drops bytes between regions. Lab only.',
  ),
  flap: mapping({ ...link, every: duration.pipe(z.number().min(100)) }).describe('Cuts and heals in turn. Lab only.'),
  delay: mapping({ ...link, by: duration }).describe('Adds to the round trip. Lab only.'),
  'fill-slot': mapping(lasting).describe("The replication slots of the region's database lose their WAL. Lab only."),
  'halt-migration': mapping(lasting).describe(
    'A migration halts at a long transaction in this region. Its end rolls the version back. Lab only.',
  ),
  promote: mapping({
    region: lasting.region,
    lose: duration.optional().describe('The standby lacks the commits of this time, which other regions have.'),
    ...operation,
  }).describe("A physical standby replaces the region's database. Lab only."),
  'move-home': mapping({
    to: region.optional().describe('Default: the next region without a fault.'),
    ...operation,
  }).describe('Runs home move. Lab only.'),
  migrate: mapping(operation).describe("Adds a column to the workload's table with schema run. Lab only."),
  'change-password': mapping(operation).describe("Changes the password of the workload's role. Lab only."),
  'restore-point': mapping(operation).describe('Runs restore-point create. Lab only.'),
  'fail-over': mapping({
    region: lasting.region,
    poweredOff: z.boolean().default(false).describe("Nothing of the region runs, so don't wait for its budget."),
    ...operation,
  }).describe('Runs region failover, as a person would, and so accepts the loss that the command states.'),
  transfer: mapping({
    to: region.default('$heir'),
    until: z.enum(['begun', 'frozen', 'ended']).default('ended'),
    ...operation,
  }).describe("Transfers the drill's range of the region."),
  split: mapping({}).describe("Splits the drill's range of the region."),
  merge: mapping({}).describe('Merges what split has split.'),
  run: mapping({
    ...lasting,
    command,
    undo: command,
    cutsOff: z.boolean().default(true).describe('It takes the region away, so the clients there do not count.'),
  }).describe('Runs a program of yours as a fault. undo ends it, also if the drill is killed.'),
} as const

/** A file may say `drain`, which is read as `evacuate`. */
export type StepName = Exclude<keyof typeof STEPS, 'drain'>

/** One step, with durations in ms. */
export type Step = {
  [Name in StepName]: { readonly name: Name; readonly with: z.output<(typeof STEPS)[Name]> }
}[StepName]

const step = mapping(STEPS)
  .partial()
  .refine((found) => Object.keys(found).length === 1, 'a step is one word with its value; begin the next one with "- "')
  .meta({ minProperties: 1, maxProperties: 1 })
  // The check above leaves one entry, and STEPS has parsed its value.
  .transform(
    (found) =>
      Object.entries(found).map(([word, value]) => ({
        name: word === 'drain' ? 'evacuate' : word,
        with: value,
      }))[0] as Step,
  )

export const workloadSpec = mapping({
  kind: z
    .enum(['registers', 'postgres', 'command', 'auto'])
    .default('registers')
    .describe('auto: postgres on a cluster with PostgreSQL, else registers.'),
  writes: z
    .enum(['transfers', 'all'])
    .optional()
    .describe('On PostgreSQL. transfers: between accounts of one tenant, the default. all: every kind of write.'),
  rate: z.number().min(1).max(RATE_MAX).default(27).describe('Writes per second, of all clients together.'),
  from: z
    .union([z.literal('all'), z.array(regionOr(['$region'])).min(1)], { error: 'write all, or a list of regions' })
    .default('all')
    .describe('The regions that have a client.'),
  command: command.optional().describe('Your program and its arguments. With postgres or auto, it gets a proxy.'),
}).refine(
  ({ kind, command: program }) => kind !== (program === undefined ? 'command' : 'registers'),
  'kind: command and the field command go together; on PostgreSQL, write kind: postgres',
)

export type WorkloadSpec = z.output<typeof workloadSpec>

const count = z.int().min(0)

/** The options of `range policy`. */
const policy = mapping({
  failover: z.enum(FAILOVER_POLICIES).optional().describe('auto: a synchronous standby that is in step takes over.'),
  maxLag: parsedBy(parseMaxLag, '30s or any')
    .optional()
    .describe('A standby that lacks at most so much takes over by itself. On reference nodes it means any.'),
  budget: duration.optional().describe('With manual: how long an owner may write without contact.'),
})
  .refine(({ failover, maxLag }) => (failover ?? maxLag) !== undefined, 'name failover or maxLag')
  .refine(
    ({ failover, maxLag }) => failover !== 'manual' || maxLag === undefined,
    'maxLag contradicts failover: manual',
  )
  .refine(({ failover, budget }) => failover === 'manual' || budget === undefined, 'a budget needs failover: manual')

export const drillFile = mapping({
  name,
  description: z.string().max(1000).default(''),
  region: regionOr(['$global-leader', '$follower', '$home'])
    .default('$follower')
    .describe('The region under test: its id, $home, $global-leader, or $follower for one without the global leader.'),
  lab: mapping({
    regions: z.int().min(3).max(5).default(3),
    etcdMembers: z.literal([1, 3]).default(1),
    synchronous: z.boolean().default(false).describe('The commits of each database wait for another region.'),
  })
    .prefault({})
    .describe('The lab that is started if no cluster is named.'),
  policy: policy
    .optional()
    .describe("The takeover policy of a lab, and of the workload's own keyspace. Your cluster keeps its policies."),
  workload: workloadSpec.prefault({}),
  objectives: mapping({
    recoveryTime: duration.optional().describe('RTO: the longest time in which a client could not write to a range.'),
    controlRecoveryTime: duration.optional().describe('The longest time without a commit of the global tier.'),
    lostWrites: z
      .union([z.literal(['declared', 'accepted']), count], { error: 'write declared, accepted, or a number' })
      .default(0)
      .describe(
        'Most acknowledged writes that may be lost. declared: any number that the quarantine lists. accepted: only ' +
          'those of them that a step fail-over or promote has given up.',
      ),
    lostAge: duration.optional().describe('RPO: the age of the oldest lost write when its region stopped writing.'),
    failedWrites: count.optional().describe('Most writes that fail, or whose outcome is unknown.'),
    takeovers: count.optional().describe('Most takeovers of regions.'),
  }).prefault({}),
  check: mapping({ command, every: duration.pipe(z.number().min(100)).prefault('5s') })
    .optional()
    .describe(
      'Your program that passes with exit code 0, or cannot tell now with 75. Any other stops and fails the drill.',
    ),
  stopIf: z
    .array(mapping({ unavailable: mapping({ outside: region.optional(), for: duration }) }))
    .max(10)
    .default([])
    .describe('Ends all faults at once if a range takes no writes for so long.'),
  steps: z.array(step).min(1).max(STEPS_MAX),
}).meta({ title: 'A drill of Meridian' })

/** A drill, with its defaults filled in and durations in ms. */
export type Drill = z.output<typeof drillFile>
