import { seededRandom } from '../workload/seeded-random.ts'

// Writes the file of a random drill. Events come in rounds of one or two, and the cluster must heal after each round. Only pairs
// that the manual promises to survive are drawn, so a drill that fails has found a fault.

/** A drill has at most 100 steps. An event takes about three, and the longest takes eight. */
export const EVENTS_MAX = 15
/** Those of a new lab. A role such as `$follower` would be another region in the next run. */
const REGIONS = ['us-east', 'eu-west', 'ap-southeast'] as const
/** A person decides so long after a region is lost. By then it has no lease, and the global rows have left it. */
const DECISION_AFTER = '15s'
const PAIR_SHARE = 0.5
/** The second event of a round begins up to this long after the first. */
const OFFSET_MS_MAX = 2000

export interface RandomOrder {
  readonly seed: number
  /** From 1 to `EVENTS_MAX`. */
  readonly events: number
  readonly synchronous: boolean
  /** As in `range policy`. Without this and synchronous mode, the lab has the default policy, and the drill acts as the person. */
  readonly maxLag?: string | undefined
}

/**
 * - `loss`: a region is lost until standbys have taken it over. `outage`: it comes back by itself, perhaps after a takeover.
 * - `crash`: a database is down for some seconds. `restart`: a process of Meridian is, and its region keeps its ranges.
 */
type Kind = 'loss' | 'outage' | 'crash' | 'restart' | 'drain' | 'promotion' | 'transfer' | 'operation'

interface DrawnEvent {
  readonly kind: Kind
  readonly word: string
  /** `region` and `from` name what it hits. */
  readonly fields: Readonly<Partial<Record<string, string>>>
}

interface Dice {
  readonly one: <T>(choices: readonly T[]) => T
  readonly region: string
  /** Not `region`. */
  readonly other: string
  /** How long a short fault lasts. It is longer than a pause that a busy machine explains. */
  readonly for: string
  /** How long a region is away if nobody fails it over. It is longer than its lease. */
  readonly away: string
  /** A region that does not own the drill's range. */
  readonly target: string
}

const event = (kind: Kind, word: string, fields: DrawnEvent['fields'] = {}): DrawnEvent => ({ kind, word, fields })

type Draw = (dice: Dice) => DrawnEvent

/** Each is as likely as the others. */
const EVENTS: readonly Draw[] = [
  ({ one, region }) => event('loss', one(['kill', 'kill', 'pause']), { region }),
  ({ one, region }) => event('loss', 'cut', { region, direction: one(['both', 'both', 'in', 'out']) }),
  (dice) => event('outage', 'cut', { region: dice.region, from: dice.other, for: dice.for }),
  (dice) => event('outage', 'kill', { region: dice.region, process: 'server', for: dice.for }),
  (dice) => event('crash', 'kill', { region: dice.region, process: 'postgres', for: dice.for }),
  (dice) => event('restart', 'kill', { region: dice.region, process: dice.one(['agent', 'proxy']), for: dice.for }),
  (dice) => event('restart', 'stop', { region: dice.region, process: 'agent', for: dice.for }),
  (dice) => event('restart', 'stop', { region: dice.region, process: 'server', for: dice.for }),
  ({ region }) => event('drain', 'drain', { region }),
  ({ region }) => event('promotion', 'promote', { region }),
  ({ region }) => event('promotion', 'promote', { region, lose: '1s' }),
  ({ target }) => event('transfer', 'transfer', { to: target }),
  () => event('operation', 'move-home'),
  () => event('operation', 'migrate'),
  () => event('operation', 'change-password'),
  () => event('operation', 'restore-point'),
]

/** Under the default policy, a person may also wait for a lost region. Then no write may be lost. */
const WAITED_OUT: readonly Draw[] = [
  ({ one, region, away }) => event('outage', one(['kill', 'pause']), { region, for: away }),
  ({ one, region, away }) => event('outage', 'cut', { region, direction: one(['both', 'in', 'out']), for: away }),
]

/**
 * What may happen beside each kind. One direction is enough.
 *
 * - Two regions without a lease would be no majority.
 * - After a promotion, copies are made again. A takeover would then find none, and a link or a database that is down would not
 *   receive the commits that the standby lacks.
 * - A drain is not repeated, so nothing may stand in its way.
 */
const BESIDE: Readonly<Record<Kind, readonly Kind[]>> = {
  loss: ['crash', 'restart', 'transfer', 'operation'],
  outage: ['crash', 'restart', 'transfer', 'operation'],
  crash: ['restart', 'transfer', 'operation'],
  restart: ['restart', 'promotion', 'transfer', 'operation'],
  drain: ['operation'],
  promotion: ['transfer', 'operation'],
  transfer: ['operation'],
  operation: ['operation'],
}

const isFault = ({ kind }: DrawnEvent): boolean => ['loss', 'outage', 'crash', 'restart'].includes(kind)
const regionsOf = ({ fields }: DrawnEvent): string[] => [fields['region'], fields['from']].flatMap((id) => id ?? [])
/** The regions whose ranges standbys may take over. */
const endangeredBy = (each: DrawnEvent): string[] => (['loss', 'outage'].includes(each.kind) ? regionsOf(each) : [])

/** @param owner of the range that `transfer` moves */
function goTogether(a: DrawnEvent, b: DrawnEvent, owner: string): boolean {
  if (!BESIDE[a.kind].includes(b.kind) && !BESIDE[b.kind].includes(a.kind)) return false
  // A planned stop delays the takeover of its region by two minutes, and one fault would hide the other.
  if (isFault(a) && isFault(b)) return !regionsOf(a).some((region) => regionsOf(b).includes(region))
  // A takeover could bring the range to the target first.
  if (a.kind === 'transfer' || b.kind === 'transfer') return ![a, b].flatMap(endangeredBy).includes(owner)
  return a.word !== b.word
}

function stepOf({ word, fields }: DrawnEvent, more: DrawnEvent['fields'] = {}): string {
  const pairs = Object.entries({ ...fields, ...more }).map(([key, text]) => `${key}: ${text}`)
  return `${word}: ${pairs.length === 0 ? '{}' : `{ ${pairs.join(', ')} }`}`
}

/** A region that still runs could write for its budget of five minutes. So the person switches it off first. */
function failoverSteps({ word, fields: { region } }: DrawnEvent): string[] {
  return [
    `wait: ${DECISION_AFTER}`,
    ...(word === 'kill' ? [] : [`kill: { region: ${region} }`]),
    `fail-over: { region: ${region}, poweredOff: true, repeat: true }`,
  ]
}

/** From the first event to the healed cluster. */
function stepsOf(round: readonly DrawnEvent[], offsetMs: number, isByHand: boolean): string[] {
  const has = (kind: Kind): boolean => round.some((each) => each.kind === kind)
  const begin = (each: DrawnEvent): string => {
    if (round.length === 1 || isFault(each) || each.kind === 'drain') return stepOf(each)
    // The drain ends when the operation beside it has.
    return stepOf(each, { ...(!has('drain') && { background: 'true' }), repeat: 'true' })
  }
  const ordered = round.toSorted((a, b) => Number(b.kind === 'drain') - Number(a.kind === 'drain'))
  const returns = round.flatMap(endangeredBy).map((region) => `return: ${region}`)
  return [
    ...ordered.flatMap((each, at) => [...(at > 0 ? [`wait: ${offsetMs}ms`] : []), begin(each)]),
    ...round.flatMap((each) => (isByHand && each.kind === 'loss' ? failoverSteps(each) : [])),
    ...(has('loss') || has('drain') ? ['until: writes-again', 'heal: all'] : []),
    // A region that was failed over by hand has no lease before its return.
    ...(returns.length === 0 || (isByHand && has('loss')) ? [] : ['until: healed']),
    ...returns,
    'until: healed',
  ]
}

/** The text of a drill file. The same order always gives the same text. */
export function randomDrill({ seed, events, synchronous, maxLag }: RandomOrder): string {
  const isByHand = !synchronous && maxLag === undefined
  const random = seededRandom(seed)
  const below = (limit: number): number => Math.floor(random() * limit)
  const one = <T>(choices: readonly T[]): T => choices[below(choices.length)] as T
  const oneBut = (region: string): string => one(REGIONS.filter((each) => each !== region))
  const tested = one(REGIONS)
  let owner: string = tested
  const draw = (): DrawnEvent => {
    const region = one(REGIONS)
    const times = { for: `${6 + below(5)}s`, away: `${12 + below(9)}s` }
    const dice = { one, region, other: oneBut(region), ...times, target: oneBut(owner) }
    return one(isByHand ? [...EVENTS, ...WAITED_OUT] : EVENTS)(dice)
  }
  const drawBeside = (first: DrawnEvent): DrawnEvent => {
    const second = draw()
    return goTogether(first, second, owner) ? second : drawBeside(first)
  }

  const rounds: DrawnEvent[][] = []
  for (let left = events; left > 0;) {
    const first = draw()
    const round = left > 1 && random() < PAIR_SHARE ? [first, drawBeside(first)] : [first]
    owner = round.find(({ kind }) => kind === 'transfer')?.fields['to'] ?? owner
    rounds.push(round)
    left -= round.length
  }
  const losesByItself = !isByHand && !synchronous && rounds.flat().some((each) => endangeredBy(each).length > 0)
  const lossLimit = maxLag === 'any' ? '' : `, lostAge: ${maxLag}`
  return [
    `name: random-${seed}`,
    `description: Random events from the seed ${seed}. The cluster must heal after each round.`,
    `region: ${tested}`,
    `lab: { synchronous: ${synchronous} }`,
    ...(isByHand ? [] : [`policy: { ${maxLag === undefined ? 'failover: auto' : `maxLag: ${maxLag}`} }`]),
    'workload: { kind: postgres, writes: all }',
    `# Each of two events may pause writes for 15 s.${isByHand ? ' The person waits for up to 20 s.' : ''}`,
    `objectives: { recoveryTime: ${isByHand ? 50 : 30}s, lostWrites: ${losesByItself ? `declared${lossLimit}` : 'accepted'} }`,
    'steps:',
    '  - until: healed',
    ...rounds.flatMap((round, at) => [
      `  # Round ${at + 1}`,
      ...stepsOf(round, 100 * (1 + below(OFFSET_MS_MAX / 100)), isByHand).map((step) => `  - ${step}`),
    ]),
    '',
  ].join('\n')
}
