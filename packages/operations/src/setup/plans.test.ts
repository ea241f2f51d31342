import { firstTopology, parseTopology, withRegion, withWitness } from '@meridian/deploy'
import { expect, it } from 'vitest'
import { planInit } from './plan-init.ts'
import { planJoin } from './plan-join.ts'
import { runSteps } from './steps.ts'

/** Runs a plan with actions that only record their names. The action named `stopsAt` asks for a restart. */
async function run(plan, facts: object, stopsAt?: string) {
  const ran: string[] = []
  const actionNamed = (name: string) => async () => {
    ran.push(name)
    return name === stopsAt ? 'needs-restart' : undefined
  }
  const steps = plan(facts, new Proxy({}, { get: (_, name: string) => actionNamed(name) }))
  expect(ran).toEqual([])
  const stop = await runSteps(steps)
  return { ran: ran.join(' '), stop, text: steps.map(({ description }) => description).join('\n') }
}

const INIT = {
  cluster: 'meridian',
  keyspace: 'shop',
  unadopted: 'db.us:5432/shop',
  address: '10.1.0.1',
  service: 'start',
  files: { rootKey: 'root.key', users: 'users', contexts: 'contexts' },
}
const RUNNING = { ...INIT, unadopted: undefined, storedAddress: '10.1.0.1', isRunning: true }
const OPEN = 'startService publishTopology openKeyspace inviteMachines'

it.each([
  ['a first run', INIT, `adoptDatabase writeLogins writeMachineFiles ${OPEN}`],
  ['a repeated run', RUNNING, `writeLogins ${OPEN}`],
  ['a stopped machine', { ...RUNNING, isRunning: false }, `writeLogins writeMachineFiles ${OPEN}`],
  ['a further database', { ...RUNNING, unadopted: 'db.us:5432/crm' }, `adoptDatabase writeLogins ${OPEN}`],
  ['a new address', { ...RUNNING, address: '10.1.0.2' }, `writeLogins stopService writeMachineFiles ${OPEN}`],
])('init with %s', async (_, facts, expected) => {
  expect(await run(planInit, facts)).toMatchObject({ ran: expected, stop: undefined })
})

const databaseAt = (host: string) => ({ pool: 'shop', url: `postgres://agent@${host}/shop` })
const one = firstTopology({ region: 'us', host: { address: '10.1.0.1' }, database: databaseAt('db.us') })
const withEu = (site?: string) =>
  withRegion(one, { id: 'eu', host: { name: 'h1', address: '10.2.0.1' }, database: databaseAt('db.eu'), site })
const three = withWitness(withEu(), { id: 'w', host: { address: '10.3.0.1' } })
const between = (before: string, after: string) => ({
  topology: parseTopology(before, 'topology.yaml'),
  planned: parseTopology(after, 'topology.yaml'),
})

const EU = { region: 'eu', host: 'h1', address: '10.2.0.1', witness: false }
const JOIN = {
  ...between(one, withEu()),
  machine: EU,
  database: { region: 'eu', pool: 'shop', name: 'db.eu:5432/shop' },
  unusedToken: 'T',
  wantsStandby: true,
  service: 'start',
  contexts: 'contexts',
}
const ENTER = 'enterTopology startService settleMembers'
const FINISH = 'awaitProxies writeContext'
const SECOND = `fenceDatabase ${ENTER} awaitAgent becomeStandby ${FINISH}`

it.each([
  ['a second region', {}, `useToken ${SECOND}`, 'create db.eu:5432/shop if it is missing'],
  ['the run after a restart of PostgreSQL', { unusedToken: undefined }, `renewOperator ${SECOND}`, 'install the fence'],
  ['--no-standby', { wantsStandby: false }, `useToken fenceDatabase ${ENTER} awaitAgent ${FINISH}`, 'an agent manages'],
  [
    '--beside',
    between(one, withEu('us')),
    `useToken fenceDatabase ${ENTER} awaitAgent shareSite ${FINISH}`,
    'share the site of us',
  ],
  [
    'a repeated run',
    { ...between(withEu(), withEu()), unusedToken: undefined, isRunning: true },
    `${ENTER} awaitAgent becomeStandby ${FINISH}`,
    'copy all tenants without a standby to eu',
  ],
  [
    'a witness',
    { ...between(withEu(), three), machine: { region: 'w', address: '10.3.0.1', witness: true }, database: undefined },
    `useToken ${ENTER}`,
    'give a vote in the global tier to eu and w',
  ],
  [
    'the successor of a lost machine',
    { ...between(three, three), machine: { ...EU, address: '10.2.0.2', replaces: true }, database: undefined },
    `useToken enterTopology admitSuccessor startService settleSuccessor settleMembers ${FINISH}`,
    'take the place of the lost machine at 10.2.0.1',
  ],
])('join with %s', async (_, facts, ran, words) => {
  expect(await run(planJoin, { ...JOIN, ...facts })).toEqual({
    ran,
    stop: undefined,
    text: expect.stringContaining(words),
  })
})

it('a database that needs a restart is not published, and no process starts', async () => {
  expect(await run(planInit, INIT, 'adoptDatabase')).toMatchObject({ ran: 'adoptDatabase', stop: 'needs-restart' })
  expect(await run(planJoin, JOIN, 'fenceDatabase')).toMatchObject({
    ran: 'useToken fenceDatabase',
    stop: 'needs-restart',
  })
})
