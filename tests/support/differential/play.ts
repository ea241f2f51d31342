import { setTimeout as sleep } from 'node:timers/promises'
import { waitFor } from '@meridian/testkit'
import { query } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { Client } from './client.ts'
import type { Answer } from './client.ts'
import { Driver } from './driver.ts'
import type { Batch } from './driver.ts'
import { isTemporary, limitOf } from './limits.ts'
import type { Statement, Step, Story, Work } from './story.ts'
import { ORACLE, SLEEP } from './world.ts'
import type { World } from './world.ts'

/** The errors of the manual that a statement may get in place of its answer. 55000 is that of `lastval()`. */
const REFUSALS = ['40001', '0A000', '25001', '57P01', '57P03', '55000']
const CANCELED = '57014'
/** Of refused work. All but the first are made while nothing lags or moves. */
const ATTEMPTS = 5

/** The proxy has broken its promise. */
export class Fault extends Error {
  /** Faults of one kind may have one cause. */
  readonly kind: string
  /** Of the story. Undefined: after the last. */
  step: number | undefined

  constructor(kind: string, details: string) {
    super(`${kind}: ${details}`)
    this.kind = kind
  }
}

/** What a story has met. A run that has compared nothing proves nothing. */
export interface Tally {
  /** Statements that got the oracle's answer. */
  answered: number
  /** By SQLSTATE. */
  readonly refused: Record<string, number>
}

/**
 * Plays each batch through the proxy, and then on the oracle. Where the proxy refuses a statement, the oracle gets one that fails in
 * its place.
 *
 * @throws Fault
 */
export async function play(world: World, story: Story, tally: Tally): Promise<void> {
  await world.reset()
  const pairs = new Map<number, Pair>()
  const attempt = async (work: Work): Promise<Answer | undefined> => {
    const known = pairs.get(work.session)
    const pair = known?.isOpen === true ? known : await Pair.open(world, story, work, tally)
    pairs.set(work.session, pair)
    return pair.play(work)
  }
  const take = async (step: Step): Promise<void> => {
    if (step.kind === 'move') return void world.move(step.what)
    if (step.kind === 'lag') return world.lag(step.region, step.ms)
    if (step.kind === 'deletes') return world.awaitDeletes()
    if (step.kind !== 'work') return step.kind === 'begin' ? world.begin(step.condition) : world.endCondition()
    let refusal = await attempt(step)
    for (let made = 1; refusal !== undefined; made++) {
      if (isExpected(step, refusal)) break
      if (made === ATTEMPTS)
        throw new Fault(`a ${refusal.text} that no retry mends`, `${refusal.message}\n  in: ${textOf(step)}`)
      await world.calm()
      refusal = await attempt({ ...step, move: undefined })
    }
    if (step.hint?.test(refusal?.hint ?? '') === false)
      throw new Fault('another hint', `${JSON.stringify(refusal)} in place of ${step.hint}\n  in: ${textOf(step)}`)
    // A session ends after its last work, so that a long story needs few connections.
    if (story.steps.findLast((each) => each.kind === 'work' && each.session === step.session) === step)
      pairs.get(step.session)?.close()
  }
  let at = 0
  try {
    for (const step of story.steps) await take(step).then(() => at++)
  } catch (error) {
    if (error instanceof Fault) error.step = at
    throw error
  } finally {
    for (const pair of pairs.values()) pair.close()
    await world.endCondition()
  }
  const differences = await world.differences(story.region)
  if (differences.length > 0) throw new Fault('the final rows differ', differences.join('; '))
}

/**
 * Whether the work may end with this refusal. Otherwise it must succeed once nothing lags or moves.
 *
 * @throws Fault if the manual does not list the refusal
 */
function isExpected(work: Work, refusal: Answer): boolean {
  const { hint, mayBeRefused } = work
  if (hint !== undefined) return refusal.text !== '40001' && (!isTemporary(refusal) || hint.test(refusal.hint ?? ''))
  if (isTemporary(refusal)) return false
  const limit = limitOf(refusal)
  if (limit === undefined)
    throw new Fault(`a ${refusal.text} that the manual does not list`, `${refusal.message}\n  in: ${textOf(work)}`)
  return typeof mayBeRefused === 'boolean' ? mayBeRefused : mayBeRefused.includes(limit)
}

const textOf = ({ statements }: Work): string => statements.map(({ sql }) => sql).join('; ')
const show = (answers: readonly Answer[]): string[] => answers.map(({ type, text }) => `${type} ${text}`)
const isEnd = (answer: Answer | undefined): boolean => answer?.type === 'closed' || answer?.type === 'silent'

/** A session of the proxy, and its twin on the oracle. */
class Pair {
  isOpen = true
  readonly #world: World
  readonly #proxied: Client
  readonly #oracle: Client
  readonly #tally: Tally
  readonly #driver = new Driver()
  #status = 'I'
  /** The first of the present work. */
  #refusal: Answer | undefined
  /** The hint that the present work expects. An error with this hint is a refusal, whatever its SQLSTATE. */
  #hint: RegExp | undefined

  private constructor(world: World, proxied: Client, oracle: Client, tally: Tally) {
    this.#world = world
    this.#proxied = proxied
    this.#oracle = oracle
    this.#tally = tally
  }

  static async open(
    world: World,
    { region, logins }: Story,
    { session, proxy = region }: Work,
    tally: Tally,
  ): Promise<Pair> {
    const tenant = logins[session]
    const logIn = (): Promise<Client> =>
      Client.open(world.ports[proxy], { database: tenant === undefined ? 'shop' : `shop/${tenant}` })
    const [proxied, oracle] = await Promise.all([
      // The hold time also limits a login.
      proxy === 'impatient' ? waitFor('a login', () => logIn().catch(() => undefined)) : logIn(),
      Client.open(world.ports.oracle, { database: ORACLE, ...(tenant && { 'meridian.key': String(tenant) }) }),
    ])
    return new Pair(world, proxied, oracle, tally)
  }

  /** @returns the first refusal */
  async play({ statements, form, move, hint }: Work): Promise<Answer | undefined> {
    const owns = this.#world.isMoving || move !== undefined ? 'true as owns' : 'meridian.owns(tenant)'
    const texts = statements.map((each) => ({ ...each, sql: each.sql.replace('OWNS(tenant)', owns) }))
    this.#refusal = undefined
    this.#hint = hint
    for (const client of [this.#proxied, this.#oracle]) client.forgetIds()
    for (const round of Driver.rounds(texts, form)) {
      const moved = move && round.some((each) => each === texts[move.at]) ? this.#world.move(move.what) : undefined
      if (move?.isAwaited === true) await moved
      if (this.isOpen) await this.#round(round, this.#driver.batches(round, form))
    }
    if (this.isOpen && this.#status !== 'I')
      await this.#round([], this.#driver.batches([{ sql: 'rollback' }], 'simple'))
    if (this.isOpen && this.#proxied.timeZone !== this.#oracle.timeZone)
      throw new Fault('another parameter', `the session was told the time zone ${this.#proxied.timeZone}`)
    return this.#refusal
  }

  close(): void {
    this.isOpen = false
    for (const client of [this.#proxied, this.#oracle]) client.close()
  }

  async #round(statements: readonly Statement[], batches: readonly Batch[]): Promise<void> {
    const isOver = new AbortController()
    const canceling = statements.some(({ sql }) => sql === SLEEP) ? this.#cancelSleeps(isOver.signal) : undefined
    const answers = await this.#throughProxy(batches).finally(() => isOver.abort())
    await canceling
    if (answers.flat().some(({ type }) => type === 'E')) this.#driver.forget(statements)
    for (const [at, batch] of batches.entries()) if (this.isOpen) await this.#compare(batch, answers[at] ?? [])
    // The one exception that is announced: until the stream has caught up, global rows may be old.
    if (this.#proxied.isWarned) await this.#world.spread()
    this.#proxied.isWarned = false
  }

  async #cancelSleeps(isOver: AbortSignal): Promise<void> {
    let canceled: string | undefined
    while (!isOver.aborted) {
      // A second request for one sleep might hit the next statement.
      const found = await this.#world.sleeper()
      if (found !== undefined && found !== canceled) await this.#proxied.cancel()
      canceled = found
      await sleep(10)
    }
  }

  /** @returns the answers of each batch */
  async #throughProxy(batches: readonly Batch[]): Promise<Answer[][]> {
    const client = this.#proxied
    const early: Answer[] = []
    let unsent: Buffer[] = []
    for (const { bytes, until } of batches.flatMap(({ pieces }) => pieces)) {
      unsent.push(bytes)
      // After an error, nothing is answered before the Sync.
      if (until === undefined || early.some((answer) => answer.type === 'E' || isEnd(answer))) continue
      client.send(Buffer.concat(unsent))
      unsent = []
      early.push(...(await client.until(until)))
    }
    client.send(Buffer.concat(unsent))
    const answers: Answer[][] = []
    while (answers.length < batches.length) {
      const last = answers.at(-1) ?? early
      answers.push([...(answers.length === 0 ? early : []), ...(isEnd(last.at(-1)) ? [] : await client.until('Z'))])
    }
    return answers
  }

  async #compare(batch: Batch, got: readonly Answer[]): Promise<void> {
    const error = got.find(({ type }) => type === 'E')
    const done = got.filter(({ type }) => type === 'C').length
    const isCanceled = error?.text === CANCELED && mayBeCanceled(batch.statements.slice(done))
    const isRefused =
      error !== undefined &&
      (isCanceled || REFUSALS.includes(error.text) || this.#hint?.test(error.hint ?? '') === true)
    const sleeps = batch.statements.findIndex(({ sql }) => sql === SLEEP)
    // The oracle never sleeps: if it gets that far, the proxy should have too.
    // In a failed transaction it cannot, and the error depends on whether the statement was prepared.
    const failsAt = isRefused ? done : sleeps === 0 && this.#status === 'E' ? -1 : sleeps
    this.#oracle.send(failsAt < 0 ? Buffer.concat(batch.pieces.map(({ bytes }) => bytes)) : batch.failingAt(failsAt))
    const wanted = await this.#oracle.until('Z')
    const essence = (answers: readonly Answer[]): string[] => {
      const compared = isRefused ? answers.slice(0, answers.findLastIndex(({ type }) => type === 'C') + 1) : answers
      // An INSERT that was refused may have taken an id.
      return show(compared).map((text) => (this.#refusal ? text.replace(/id #\d+/, 'id') : text))
    }
    const [seen, right] = [essence(got), essence(wanted)]
    const at = Array.from({ length: Math.max(seen.length, right.length) }).findIndex((_, i) => seen[i] !== right[i])
    if (at >= 0)
      throw new Fault(
        got[at]?.type === 'E' ? `the error ${got[at].text}` : 'another answer',
        `${JSON.stringify(seen.slice(at, at + 3))} ${error?.message ?? ''}\n  in place of ${JSON.stringify(right.slice(at, at + 3))}\n  in: ${batch.statements.map(({ sql }) => sql).join('; ')}`,
      )
    this.#tally.answered += done
    this.#status = wanted.at(-1)?.text ?? ''
    if (!isRefused) return
    this.#tally.refused[error.text] = (this.#tally.refused[error.text] ?? 0) + 1
    if (!isCanceled) this.#refusal ??= error
    await this.#follow(got.at(-1))
  }

  /** A refusal may end the transaction, or the session. @param last answer of the refused batch */
  async #follow(last: Answer | undefined): Promise<void> {
    if (last?.type === 'closed') return this.close()
    if (last?.type !== 'Z' || last.text === 'T')
      throw new Fault('no end of a refused batch', `it ends with ${last?.type}`)
    if (last.text === this.#status) return
    this.#oracle.send(query(last.text === 'I' ? 'rollback' : 'begin; select 1 / 0'))
    await this.#oracle.until('Z')
    this.#status = last.text
  }
}

/**
 * Whether the test may have canceled the first of these statements of a batch. The COMMIT of a mixed transaction also calls
 * `pg_sleep`, and in a query string that ends with `SLEEP`, `pg_stat_activity` does not tell the two apart.
 */
function mayBeCanceled([first, ...later]: readonly Statement[]): boolean {
  return first?.sql === SLEEP || (/^commit$/i.test(first?.sql ?? '') && later.some(({ sql }) => sql === SLEEP))
}
