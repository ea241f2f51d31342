import { isDeepStrictEqual } from 'node:util'
import { tempDir, waitFor } from '@meridian/testkit'
import { messageOf } from '@meridian/topology'
import { expect } from 'vitest'
import { allowEverywhere } from '../../allow-everywhere.ts'
import { meridianProcess } from '../../meridian-process.ts'
import { Browser } from './browser.ts'
import { startInstance, startPlain } from './instance.ts'
import type { Instance } from './instance.ts'
import { readTables, TourLab, withoutDirectory } from './tour-lab.ts'
import type { Region } from './tour-lab.ts'
import { SITUATIONS, TENANTS } from './tour.ts'
import type { Situation, Tenant, Tour, Visit } from './tour.ts'

/** The limit of a test that plays a tour, which may first have to build the application. */
export const TOUR_MS_MAX = 3_600_000

/** `MERIDIAN_SITUATIONS='restricted,cut off'` shortens a run. Its rows then differ, so other steps can fail. */
const PLAYED: readonly string[] = process.env['MERIDIAN_SITUATIONS']?.split(',') ?? SITUATIONS

const REGION_OF = { america: 'us-east', europe: 'eu-west' } as const satisfies Record<Tenant, Region>

/** The user of one tenant at one instance. */
interface User {
  readonly tenant: Tenant
  readonly site: Instance
  readonly browser: Browser
  /** What the seed has noted. */
  readonly notes: Map<string, string>
}

interface Seeded {
  readonly key: string
  readonly user: User
}

interface Outcome {
  /** As in `Tour.failing`. */
  readonly name: string
  readonly result: 'works' | 'fails' | 'is wrong'
  /** Only for the American pages. */
  readonly crossings?: readonly string[]
}

/** Plays two rounds for each tenant without Meridian, and prints the answers and the tables file that `inspect` proposes. */
export async function playOnPlainPostgres(tour: Tour): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const plain = await startPlain(stack, tour)
  const seeded = await seed(tour, plain)
  for (const round of [1, 2])
    for (const { user } of seeded) {
      const visit = visitOf(user, round)
      for (const step of tour.steps)
        say(`${visit.tag}: ${step.name}: ${JSON.stringify(await explained(plain, () => step.play(visit)))}`)
    }
  const args = ['inspect', plain.source, '--tenant', tour.tenant, '--keyspace', tour.name]
  const { out, err } = await meridianProcess(plain.folder, 'postgres', ...args)
  say(`${args.join(' ')}\n${out}${err}`)
}

/**
 * Plays the tour in each situation, with an instance in us-east and one in eu-west, and prints the counts and the product's advice.
 * It fails for a wrong answer, and for a row that has left its region. With the whole tables file, it also fails for a step that
 * does not work, unless the tour lists it.
 */
export async function playInRegions(tour: Tour, { directory }: { directory: boolean }): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const plain = await startPlain(stack, tour)
  const seeded = await seed(tour, plain)
  const tables = await readTables(tour.tables)
  const lab = await TourLab.start(stack, plain.source, directory ? tables : withoutDirectory(tables))
  const { path: folder } = stack.use(await tempDir('meridian-tour-'))
  const users = new Map<Tenant, User>()
  say('the lab runs')
  const starts = seeded.map(async ({ user }) => {
    const site = await startInstance(stack, tour, lab.proxy(REGION_OF[user.tenant]), folder)
    users.set(user.tenant, { ...user, site, browser: user.browser.at(site.port) })
  })
  // No start may go on after a failure, because nobody would stop its process.
  await Promise.allSettled(starts)
  await Promise.all(starts)

  const counts: string[] = []
  for (const [at, situation] of SITUATIONS.entries()) {
    if (!SITUATIONS.slice(at).some((later) => PLAYED.includes(later))) break
    // A restriction moves the tenant too.
    if (situation !== 'moved' || PLAYED.includes(situation)) await enter(lab, situation, seeded)
    if (!PLAYED.includes(situation)) continue
    const outcomes: Outcome[] = []
    for (const { user: oracle } of seeded) {
      if (situation === 'cut off' && oracle.tenant === 'europe') continue
      const user = users.get(oracle.tenant) ?? expect.unreachable()
      outcomes.push(...(await playRound(lab, tour, user, oracle, at + 1)))
    }
    counts.push(`${situation}: ${countsOf(outcomes)}`)
    say(`${tour.name}, ${counts.at(-1)}`)
    if (situation !== 'cut off') say(await lab.command(['tax', 'statements', lab.keyspace], 'any'))

    const named = (result: Outcome['result']): string[] =>
      outcomes.flatMap((outcome) => (outcome.result === result ? outcome.name : []))
    expect.soft(named('is wrong'), `wrong answers, ${situation}`).toEqual([])
    const unexpected = named('fails').filter((name) => tour.failing[situation]?.includes(name) !== true)
    if (directory) expect.soft(unexpected, `steps that fail, ${situation}`).toEqual([])
    for (const { key, user } of seeded) {
      if (at < SITUATIONS.indexOf(user.tenant === 'europe' ? 'restricted' : 'both restricted')) continue
      const { secret, tag } = visitOf(user, at + 1)
      const marks = ['', ' ', 'room'].map((between) => secret + between + tag)
      const leaks = await lab.leaks(REGION_OF[user.tenant], key, secret, marks)
      expect.soft(leaks, `rows of ${user.tenant} in other regions, ${situation}`).toEqual([])
    }
  }
  say([`${tour.name} ${tour.version}, ${directory ? 'whole tables file' : 'no directory'}`, ...counts].join('\n  '))
}

async function seed(tour: Tour, site: Instance): Promise<Seeded[]> {
  const seeded: Seeded[] = []
  for (const tenant of TENANTS) {
    const user = { tenant, site, browser: new Browser(site.port), notes: new Map<string, string>() }
    seeded.push({ user, key: await explained(site, () => tour.seed(visitOf(user, 0, user.notes))) })
  }
  return seeded
}

async function enter(lab: TourLab, situation: Situation, seeded: readonly Seeded[]): Promise<void> {
  const tenant = situation === 'both restricted' ? 'america' : 'europe'
  const { key } = seeded.find(({ user }) => user.tenant === tenant) ?? expect.unreachable()
  if (situation === 'cut off') {
    say(await lab.command(['lab', 'cut', 'eu-west']))
    await waitFor('us-east misses eu-west', async () => !(await lab.reaches('us-east', key)), { timeoutMs: 120_000 })
    return
  }
  const change = ['tenant', situation === 'moved' ? 'move' : 'restrict', `${lab.keyspace}/${key}`]
  const args = [...change, '--to', REGION_OF[tenant]]
  say(`${args.join(' ')} --dry-run\n${await lab.command([...args, '--dry-run'], 'any')}`)
  if (situation !== 'moved') await allowEverywhere((line) => lab.command(line.split(' '), 'any'), lab.keyspace)
  await lab.command([...args, '--force'])
  await waitFor('the tenant is served', () => lab.reaches(REGION_OF[tenant], key), { timeoutMs: 120_000 })
  if (tenant === 'america') return
  const crossed = await lab.crossings('us-east', () => lab.reaches('us-east', key))
  expect(crossed, 'a lock of a European row counts as a crossing').not.toEqual([])
}

/** The oracle follows behind. It skips the steps that have failed without a commit, so that both databases keep the same rows. */
async function playRound(lab: TourLab, tour: Tour, user: User, oracle: User, round: number): Promise<Outcome[]> {
  const [visit, oracleVisit] = [visitOf(user, round), visitOf(oracle, round)]
  const outcomes: Promise<Outcome>[] = []
  for (const step of tour.steps) {
    const name = `${user.tenant}: ${step.name}`
    let answer: { value: unknown } | undefined
    const play = (): Promise<void> =>
      explained(user.site, () => step.play(visit), tour.hiddenError).then(
        (value) => void (answer = { value }),
        (error: unknown) => say(`${name} fails: ${messageOf(error)}`),
      )
    const isCounted = step.isPage === true && user.tenant === 'america'
    const counted = isCounted ? { crossings: await lab.crossings('us-east', play) } : (await play(), {})
    for (const statement of new Set(counted.crossings)) say(`${name} crosses: ${statement}`)

    const judge = async (): Promise<Outcome['result']> => {
      if (answer === undefined) {
        if (step.commitsFirst === true) await step.play(oracleVisit)
        return 'fails'
      }
      const expected = await step.play(oracleVisit).catch((error: unknown) => `an error: ${messageOf(error)}`)
      if (isDeepStrictEqual(answer.value, expected)) return 'works'
      say(`${name} is wrong: ${JSON.stringify(answer.value)}\n  plain PostgreSQL: ${JSON.stringify(expected)}`)
      return 'is wrong'
    }
    outcomes.push(Promise.resolve(outcomes.at(-1)).then(async () => ({ name, result: await judge(), ...counted })))
  }
  return Promise.all(outcomes)
}

function countsOf(outcomes: readonly Outcome[]): string {
  const working = outcomes.filter(({ result }) => result === 'works')
  const pages = outcomes.flatMap(({ crossings, result }) => (crossings === undefined ? [] : { crossings, result }))
  const crossing = pages.filter(({ crossings }) => crossings.length > 0)
  const failing = pages.filter(({ crossings, result }) => crossings.length === 0 && result !== 'works')
  return (
    `${working.length} of ${outcomes.length} steps work; of ${pages.length} American pages, ${crossing.length} cross the WAN ` +
    `with ${crossing.flatMap(({ crossings }) => crossings).length} statements, and ${failing.length} others fail`
  )
}

const secretOf = (tenant: Tenant): string => `secretof${tenant}`

function visitOf({ tenant, site, browser, notes: seeded }: User, round: number, notes = new Map(seeded)): Visit {
  return {
    site,
    tenant,
    browser,
    tag: `${tenant}${round}`,
    secret: secretOf(tenant),
    note: (name, value) => void notes.set(name, value),
    noted(name) {
      const value = notes.get(name)
      if (value === undefined) throw new Error(`no earlier step has noted "${name}"`)
      return value
    },
  }
}

/** Adds the errors that the web server has logged meanwhile to a failure of the work. */
async function explained<T>(site: Instance, work: () => Promise<T>, hiddenError?: RegExp): Promise<T> {
  const before = site.logs().slice(-500)
  const logged = (): string => (before === '' ? site.logs() : (site.logs().split(before).at(-1) ?? ''))
  try {
    const result = await work()
    if (hiddenError?.test(logged()) === true) throw new Error('the application has hidden an error')
    return result
  } catch (error) {
    const errors = new Set(
      logged()
        .match(/^\S.*(error|exception|hint|detail).*/gim)
        ?.map((line) => line.slice(0, 600)),
    )
    throw new Error([messageOf(error).slice(-1_500), ...[...errors].slice(0, 20)].join('\n    '), { cause: error })
  }
}

/** The test runner would hold `console.log` back, and a tour takes minutes. */
const say = (text: string): void => void process.stdout.write(`[${new Date().toISOString().slice(11, 19)}] ${text}\n`)
