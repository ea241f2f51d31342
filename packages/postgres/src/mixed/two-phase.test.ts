import assert, { AssertionError } from 'node:assert/strict'
import { runInThisContext } from 'node:vm'
import { seededRandom, seedOf } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { expect, it } from 'vitest'
import type { MixedOutcome } from '../stored/mixed/protocol.ts'
import { coordinate, resolve } from './two-phase.ts'
import type { Decision, OriginPort } from './two-phase.ts'

// Runs the real decisions of one mixed transaction against simulated databases. Each call may be lost, lose its answer, or
// take effect long after it has failed. A failed call also stands for the death of its agent, which starts again from what
// is stored. After the faults, the commit must finish.

const SEEDS = 1_000
const STEPS = { faulty: 120, calm: 2_000 }
const REAL = { coordinate, resolve }
const REFUSAL = { code: '40001', message: 'conflict' }

type Owner = 'here' | 'moved' | 'taken'
/** The rules that the databases keep. A mutant may drop one. */
type Rule = 'running lock' | 'receipt' | 'lease' | 'tenant waits' | 'home waits' | 'durable decision'

interface Call {
  readonly isReady: () => boolean
  readonly run: () => void
  readonly fail: () => void
}

class World {
  readonly #random: SeededRandom
  readonly #code: typeof REAL
  readonly #dropped: Rule | undefined
  readonly #calls = new Set<Call>()
  readonly #running = new Set<string>()
  #transaction: 'running' | 'committed' | 'aborted' = 'running'
  #vote: OriginPort['vote']
  #outcome: MixedOutcome | undefined
  #attempts = 0
  #prepared: string | undefined
  /** The state of the home when it committed. */
  #receipt: Owner | undefined
  #tenant: Owner = 'here'
  #home: Owner = 'here'
  #isOriginGone = false

  constructor(seed: number, code = REAL, dropped?: Rule) {
    this.#random = seededRandom(seed)
    this.#code = code
    this.#dropped = dropped
  }

  async run(): Promise<MixedOutcome | undefined> {
    for (let left = this.#random.int(STEPS.faulty); left > 0; left--) {
      if (this.#random.int(4) === 0) this.#fault()
      await this.#step()
    }
    const isHomeAtRest = (): boolean => this.#prepared === undefined
    this.#isOriginGone = this.#tenant === 'taken'
    if (this.#isOriginGone) await this.#until(isHomeAtRest, 'a prepared transaction outlasts the takeover')
    this.#isOriginGone = false
    const hasEnded = (): boolean =>
      this.#outcome !== undefined && this.#transaction !== 'running' && this.#calls.size === 0
    await this.#until(() => hasEnded() && isHomeAtRest(), 'the commit does not finish')
    // A half that has committed is at the new owner, or in the WAL from which the former owner makes its list.
    const isMissing = this.#transaction === 'committed' && this.#receipt === undefined
    assert.equal(this.#outcome === 'lost', isMissing, 'the list is not exact')
    assert(!isMissing || [this.#tenant, this.#home].includes('taken'), 'a half is lost without a takeover')
    return this.#outcome
  }

  async #until(isDone: () => boolean, otherwise: string): Promise<void> {
    for (let step = 0; !isDone(); step++) {
      assert(step < STEPS.calm, otherwise)
      await this.#step()
    }
  }

  async #step(): Promise<void> {
    const [gid, vote] = [this.#prepared, this.#vote]
    if (this.#outcome === undefined && !this.#isOriginGone) this.#start('origin', () => this.#coordinate())
    if (gid !== undefined) this.#start('home', () => this.#resolve(gid))
    if (this.#transaction === 'running' && vote !== undefined && this.#random.int(4) === 0)
      this.#transaction = 'gid' in vote && this.#tenant === 'here' ? 'committed' : 'aborted'
    const call = this.#random.pick([undefined, ...this.#calls])
    if (call?.isReady() && this.#calls.delete(call)) call.run()
    await Promise.resolve()
    assert(this.#receipt === undefined || this.#transaction === 'committed', 'only the global half has committed')
    assert(this.#receipt !== 'moved', 'a former home has committed after a planned move')
    assert(this.#outcome !== 'committed' || this.#receipt === 'here', 'an acknowledged commit lacks its global half')
  }

  #fault(): void {
    const call = this.#random.pick([undefined, ...this.#calls])
    const isUnfinished = this.#transaction === 'committed' && this.#outcome === undefined && this.#home === 'here'
    const tenantWaits = this.#transaction === 'running' || (isUnfinished && this.#dropped !== 'tenant waits')
    const homeWaits = this.#prepared !== undefined && this.#dropped !== 'home waits'
    const kind = this.#random.int(20)
    if (kind === 0 && this.#tenant === 'here') this.#tenant = 'taken'
    else if (kind === 1 && this.#home === 'here') this.#home = 'taken'
    else if (kind === 2 && this.#home === 'here' && !homeWaits) this.#home = 'moved'
    else if (kind === 3) this.#crashOrigin()
    else if (kind < 8 && this.#tenant === 'here' && !tenantWaits) this.#tenant = 'moved'
    else if (call !== undefined) {
      call.fail()
      if (kind % 2 === 0) this.#calls.delete(call)
    }
  }

  /** Only the commit of the transaction makes the vote durable. */
  #crashOrigin(): void {
    for (const call of this.#calls) call.fail()
    if (this.#transaction === 'committed' && this.#dropped !== 'durable decision') return
    this.#transaction = 'aborted'
    if (this.#random.int(2) === 0) this.#vote = undefined
  }

  #start(agent: string, work: () => Promise<void>): void {
    if (this.#running.has(agent)) return
    this.#running.add(agent)
    const end = (): boolean => this.#running.delete(agent)
    work().then(end, end)
  }

  #call<T>(effect: () => T, isReady = (): boolean => true): Promise<T> {
    return new Promise((answer, reject) => {
      this.#calls.add({ isReady, run: () => answer(effect()), fail: () => reject(new Error('no answer')) })
    })
  }

  #decisionFor(gid: string): Decision | 'running' {
    if (this.#transaction === 'running' && this.#dropped !== 'running lock') return 'running'
    return this.#transaction === 'committed' && Reflect.get(this.#vote ?? {}, 'gid') === gid ? 'commit' : 'rollback'
  }

  #endPrepared(gid: string, decision: Decision): void {
    if (this.#prepared !== gid) return
    this.#prepared = undefined
    if (decision === 'commit') this.#receipt = this.#home
  }

  #coordinate(): Promise<void> {
    return this.#code.coordinate({
      vote: this.#vote,
      prepare: () =>
        this.#call(() => {
          if (this.#home !== 'here' || (this.#prepared ?? this.#receipt) !== undefined) return REFUSAL
          return { home: 'home', gid: (this.#prepared = String(++this.#attempts)) }
        }),
      storeVote: async (vote) => {
        if ((await this.#call(() => (this.#vote ??= vote))) !== vote) throw new Error('the request has another vote')
      },
      decision: ({ gid }) =>
        this.#call(
          () => this.#decisionFor(gid) as Decision,
          () => this.#decisionFor(gid) !== 'running',
        ),
      finish: ({ gid }, decision) =>
        this.#call(() => {
          this.#endPrepared(gid, decision)
          if (decision === 'rollback' || (this.#receipt === undefined && this.#dropped !== 'receipt')) return 'aborted'
          return this.#home === 'here' || this.#dropped === 'lease' ? 'committed' : 'unsure'
        }),
      storeOutcome: (outcome) => this.#call(() => void (this.#outcome ??= outcome)),
    })
  }

  async #resolve(gid: string): Promise<void> {
    const decision = await this.#code.resolve({
      askOrigin: () =>
        this.#call(() => (this.#isOriginGone ? 'unreachable' : this.#decisionFor(gid))).catch(() => 'unreachable'),
      hasOriginLostTenant: () => this.#call(() => this.#tenant !== 'here'),
    })
    if (decision !== undefined) await this.#call(() => this.#endPrepared(gid, decision))
  }
}

async function outcomesFrom(first: number, code = REAL, dropped?: Rule): Promise<Set<unknown>> {
  const outcomes = new Set()
  for (let seed = first; seed < first + SEEDS; seed++) outcomes.add(await new World(seed, code, dropped).run())
  return outcomes
}

it('commits both halves or neither, unless a takeover has lost one, which is then listed', async () => {
  expect(await outcomesFrom(0)).toEqual(new Set(['committed', 'unsure', 'aborted', 'lost']))
  await outcomesFrom(seedOf('two-phase'))
})

it.each<Rule>(['running lock', 'receipt', 'lease', 'tenant waits', 'home waits', 'durable decision'])(
  'fails without the rule: %s',
  (rule) => expect(outcomesFrom(0, REAL, rule)).rejects.toThrow(AssertionError),
)

it.each([
  ['coordinate', 'prepares again after its vote', /port\.vote \?\?/, ''],
  ['coordinate', 'commits on its own vote', /await port\.decision\(vote\)/, `'commit'`],
  ['coordinate', 'acknowledges before the home commits', /const outcome/, `await port.storeOutcome('committed'); $&`],
  ['coordinate', 'lists nothing', /.lost./, 'outcome'],
  ['resolve', 'rolls a running transaction back', /(.running.\))\s*return[^;\n]*/, `$1 return 'rollback'`],
  ['resolve', 'rolls back after a timeout', /port\.hasOriginLostTenant\(\)/, 'true'],
  ['resolve', 'ignores a takeover', /port\.hasOriginLostTenant\(\)/, 'false'],
  ['resolve', 'commits after a takeover', /.rollback./, `'commit'`],
] as const)('fails if %s %s', async (name, _, pattern, replacement) => {
  const source = REAL[name].toString()
  expect(source).toMatch(pattern)
  const mutant = runInThisContext(`(${source.replace(pattern, replacement)})`)
  await expect(outcomesFrom(0, { ...REAL, [name]: mutant })).rejects.toThrow(AssertionError)
})
