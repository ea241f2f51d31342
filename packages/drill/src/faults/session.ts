import { connectAt, requester } from '@meridian/cli'
import type { CommandContext, Place } from '@meridian/cli'
import { pollUntil } from '@meridian/loop'
import { DrillServiceDefinition } from '@meridian/protocol'
import type { BeginDrillRequest, Operation } from '@meridian/protocol'
import { isMeridianError, MeridianError, operationId } from '@meridian/topology'
import type { ErrorCode, KeyspaceName, RegionId } from '@meridian/topology'
import type { RegionPlace } from '../workload/workload.ts'

/** The servers wait 30 s for a renewal. */
const RENEW_EVERY_MS = 4000
/** Then the next region is asked. */
const ANSWER_MS_MAX = 4000
const LOOK_EVERY_MS = 250
/** The end of a drill outlasts an election of the global tier. */
const END_PATIENCE_MS = 60_000
/** Another region may answer better. */
const UNANSWERED: readonly ErrorCode[] = ['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'OVERLOADED', 'LEADERSHIP_LOST']

export interface DrillOrder {
  /** `drill-` and eight hex digits: the id of the job, and the keyspace that the servers delete at its end. */
  readonly id: KeyspaceName
  readonly name: string
  readonly region: RegionId
  /** Other regions that the steps hit. The servers heal them too. */
  readonly otherRegions?: readonly RegionId[]
  /** Of the file, in hex. */
  readonly digest: string
  /** The words of the steps that are faults. */
  readonly faults: readonly string[]
  readonly acceptLoss: boolean
}

export interface DrillResult {
  readonly verdict: 'passed' | 'failed' | 'void' | 'stopped'
  readonly recoveryMs: number | null
  /** The region was really lost or evacuated. */
  readonly rehearsed: boolean
}

export interface DrillSession {
  /** Aborts with MeridianError INTERRUPTED when the servers have ended the drill. */
  readonly lost: AbortSignal
  /**
   * Call it in any case, also after an interrupt. The servers delete the drill's keyspace. After `failed` and `stopped` they also
   * move ranges back, which `abandonDrills` waits for.
   */
  end(result: DrillResult): Promise<void>
}

type Client = Awaited<ReturnType<typeof connectAt>>['client']
type Call = { readonly timeoutMs: number; readonly signal: AbortSignal }

/** The servers of all regions. The region that answered last is asked first. */
class AnyRegion implements AsyncDisposable {
  readonly #context: CommandContext
  #clients: readonly Client[] = []

  private constructor(context: CommandContext) {
    this.#context = context
  }

  static async open(context: CommandContext, places: readonly Place[]): Promise<AnyRegion> {
    const regions = new AnyRegion(context)
    // Without a region, `connectAt` asks no server, so one that is lost does not matter.
    const connections = places.map((place) => connectAt(context, { ...place, region: undefined }, { need: 'nothing' }))
    regions.#clients = (await Promise.all(connections)).map(({ client }) => client)
    return regions
  }

  /** @throws MeridianError a refusal if there was one, else why no region answered within `patienceMs` */
  async ask<T>(send: (client: Client, call: Call) => Promise<T>, signal: AbortSignal, patienceMs = 0): Promise<T> {
    const { clock } = this.#context
    const untilMs = clock.nowMs() + patienceMs
    for (;;) {
      let refusal: MeridianError | undefined
      let silence = new MeridianError('UNAVAILABLE', 'no region is known')
      for (const client of this.#clients) {
        try {
          const answer = await send(client, { timeoutMs: ANSWER_MS_MAX, signal })
          this.#clients = [client, ...this.#clients.filter((each) => each !== client)]
          return answer
        } catch (error) {
          signal.throwIfAborted()
          if (!isMeridianError(error)) throw error
          if (UNANSWERED.includes(error.code)) silence = error
          // A confined region may not write the record.
          else if (error.code === 'FORBIDDEN') refusal ??= error
          else throw error
        }
      }
      if (refusal !== undefined || clock.nowMs() >= untilMs) throw refusal ?? silence
      await clock.sleep(LOOK_EVERY_MS, signal)
    }
  }

  /** Returns the job when it has ended, or after `limitMs`. */
  follow(job: Operation, signal: AbortSignal, limitMs?: number): Promise<Operation> {
    const { clock, terminal } = this.#context
    const id = operationId(job.operation)
    const look = () => this.ask(({ operations }, call) => operations.get(id, call), signal, END_PATIENCE_MS)
    const onWait = ({ note }: Operation): void => terminal.progress(`${id}: ${note}`)
    const polling = { clock, signal, everyMs: LOOK_EVERY_MS, first: job, onWait }
    return pollUntil(look, ({ ended }) => ended, limitMs === undefined ? polling : { ...polling, limitMs })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
  }
}

const drills = (client: Client, call: Call) => client.calls.of(DrillServiceDefinition, call)

function requestOf(context: CommandContext, order?: DrillOrder): BeginDrillRequest {
  return {
    operation: order?.id ?? '',
    name: order?.name ?? '',
    region: order?.region ?? '',
    otherRegions: [...(order?.otherRegions ?? [])],
    digest: order?.digest ?? '',
    faults: [...(order?.faults ?? [])],
    acceptLoss: order?.acceptLoss ?? false,
    reason: context.options.reason,
    requester: requester(),
    dryRun: order === undefined,
  }
}

/**
 * Begins a drill on the servers, and renews it until `end`.
 *
 * @throws MeridianError FORBIDDEN if drills are off, or a permission or the approval is missing; RANGE_BUSY while another one runs
 */
export async function beginDrill(
  context: CommandContext,
  places: readonly RegionPlace[],
  order: DrillOrder,
): Promise<DrillSession> {
  const { id: operation } = order
  await using opening = new AsyncDisposableStack()
  const underTestLast = places.toSorted((a, b) => Number(a.region === order.region) - Number(b.region === order.region))
  const regions = opening.use(await AnyRegion.open(context, underTestLast))
  const request = requestOf(context, order)
  const { signal: interrupted, options } = context
  // A call that is given up may have used the approval.
  const patient = { timeoutMs: options.timeoutMs, signal: interrupted }
  await regions.ask((client) => drills(client, patient).beginDrill(request), interrupted, options.timeoutMs)
  const open = opening.move()

  // An interrupt does not stop the renewals: the runner still has to end its faults.
  const [lost, ending] = [new AbortController(), new AbortController()]
  const renewing = renewUntilLost(context, regions, operation, ending.signal).then(
    (why) => lost.abort(new MeridianError('INTERRUPTED', `the servers have ended ${operation}: ${why}`)),
    (error: unknown) => ending.signal.aborted || lost.abort(error),
  )
  const end = async ({ verdict, recoveryMs, rehearsed }: DrillResult): Promise<void> => {
    await using _ = open
    ending.abort()
    await renewing
    if (lost.signal.aborted) return
    const { signal } = new AbortController()
    const result = { operation, verdict, rehearsed, ...(recoveryMs !== null && { recoveryMs: Math.round(recoveryMs) }) }
    const { drill } = await regions.ask((...to) => drills(...to).endDrill(result), signal, END_PATIENCE_MS)
    // So the next drill can begin at once.
    if (drill?.phase === 'clean') await regions.follow(drill, signal, END_PATIENCE_MS)
  }
  let ended: Promise<void> | undefined
  return { lost: lost.signal, end: (result) => (ended ??= end(result)) }
}

/** Only an answer ends it: the global tier may be away for any time, and the servers wait for it too. @returns why it is lost */
async function renewUntilLost(
  { clock }: CommandContext,
  regions: AnyRegion,
  operation: string,
  signal: AbortSignal,
): Promise<string> {
  for (;;) {
    await clock.sleep(RENEW_EVERY_MS, signal)
    try {
      const { drill } = await regions.ask((...to) => drills(...to).renewDrill({ operation }), signal, Infinity)
      if (drill?.phase !== 'run') return drill?.note ?? ''
    } catch (error) {
      if (isMeridianError(error, 'OPERATION_UNKNOWN')) return 'its record is gone, as after a restore'
      if (!isMeridianError(error)) throw error
    }
  }
}

/** Why this caller cannot begin a drill now. It changes nothing, and does not ask for an approval. */
export async function whyNoDrill(context: CommandContext, places: readonly RegionPlace[]): Promise<string | undefined> {
  await using regions = await AnyRegion.open(context, places)
  try {
    await regions.ask(
      (...to) => drills(...to).beginDrill(requestOf(context)),
      context.signal,
      context.options.timeoutMs,
    )
    return undefined
  } catch (error) {
    if (context.signal.aborted || !isMeridianError(error)) throw error
    return error.message
  }
}

/** As `meridian config set drills on`. */
export async function allowDrills(context: CommandContext, place: Place): Promise<void> {
  await using regions = await AnyRegion.open(context, [place])
  await regions.ask((...to) => drills(...to).allowDrills({ allowed: true }), context.signal, context.options.timeoutMs)
}

/**
 * Ends the drill that runs, and waits until the servers have healed the cluster.
 *
 * @returns what was done, for people; empty if there was no drill
 * @throws MeridianError UNAVAILABLE if the servers gave up healing; the message says what is left
 */
export async function abandonDrills(context: CommandContext, places: readonly RegionPlace[]): Promise<string[]> {
  const { signal, options } = context
  await using regions = await AnyRegion.open(context, places)
  const { drill: found } = await regions.ask((...to) => drills(...to).getDrills({}), signal, options.timeoutMs)
  if (found === undefined) return []
  const { operation, subject } = found
  const request = { operation, verdict: 'abandoned', rehearsed: false }
  const { drill = found } = await regions.ask((...to) => drills(...to).endDrill(request), signal, options.timeoutMs)
  const { phase, note } = await regions.follow(drill, signal)
  // A drill that has not passed ends as failed too. If all is healed, its note is just its verdict.
  if (phase === 'failed' && !['failed', 'void'].includes(note))
    throw new MeridianError('UNAVAILABLE', `${operation}: ${note}`, { details: { operation } })
  return [`${operation} (${subject}) has ended as ${note}, and the servers have cleaned up`]
}
