import { seededRandom, seedOf } from '@meridian/testkit'
import pg from 'pg'
import type { Client } from 'pg'
import { expect, inject, it, onTestFinished, vi } from 'vitest'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { at, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

const IS_WHOLE = inject('isLong')
/** The steps of each operation, with the region that runs them and about how many statements they have. */
const STEPS = {
  copy: [
    ['standby', 'drop-stream', 9],
    ['standby', 'create-stream', 9],
    ['standby', 'replace-copy', 4],
    ['standby', 'copy-rows', 22],
    ['standby', 'start-stream', 2],
    ['owner', 'hand-over-keys', 7],
  ],
  transfer: [
    ['owner', 'freeze-fence', 14],
    ['standby', 'begin-ownership', 18],
  ],
  split: [['owner', 'begin-ownership', 18]],
  takeover: [
    ['standby', 'seal-copy', 10],
    ['standby', 'begin-ownership', 18],
    ['owner', 'retire-ownership', 18],
    ['owner', 'list-lost', 18],
  ],
} as const
const VICTIMS = ['agent', 'database', 'other database'] as const

const servers = sharedServers(2)

/** Calls `listener` before each statement that a step of an agent may have sent. */
function spyOnAgents(listener: (database: string | undefined) => void): void {
  const client = pg.Client.prototype as { query(this: Client, ...args: unknown[]): unknown }
  const query = Reflect.get(client, 'query')
  const spy = vi.spyOn(client, 'query').mockImplementation(function (this: Client, ...args) {
    const isOfAgent = Reflect.get(this, 'connectionParameters').application_name === 'meridian agent'
    if (isOfAgent && Reflect.get(Object(args[0]), 'name') === undefined && args[0] !== 'select') listener(this.database)
    return query.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
}

it(
  'survives the kill of an agent or a database at a random statement of a first copy, a transfer, a split and a list',
  { timeout: IS_WHOLE ? 3_000_000 : 600_000 },
  async () => {
    const random = seededRandom(seedOf('kills'))
    await using regions = await startPostgresRegions({ servers, agent: () => ({ limits: { settleMs: 60_000 } }) })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    let onStatement: ((database: string | undefined) => void) | undefined
    spyOnAgents((database) => onStatement?.(database))
    const roles = (): Record<'owner' | 'standby', Site> =>
      us.positions()[0]?.role === 'serving' ? { owner: us, standby: eu } : { owner: eu, standby: us }

    let splitAt = 100
    const begin: Record<keyof typeof STEPS, (owner: Site, standby: Site) => Promise<unknown>> = {
      async copy(_, standby) {
        // The connection may be to a server that was killed since.
        const { subname } = await regions.until(
          'the standby has a stream',
          async () =>
            (await standby.sql(`select name as subname from meridian.stream where document ->> 'kind' = 'steady'`))[0],
        )
        await standby.sql(`alter subscription ${subname} disable; alter subscription ${subname} set (slot_name = none);
          drop subscription ${subname}`)
      },
      transfer: (_, { name }) =>
        regions.until(
          'the transfer begins',
          () => regions.command(`range transfer ${at(1)} --to ${name} --no-wait`),
          MOVE_ABORTED,
        ),
      split: (_owner, _standby, key = at(splitAt--)) =>
        regions.until('the split begins', () => regions.command(`shard split ${key}`), RANGE_CHANGING),
      async takeover(owner, standby) {
        regions.cutStreams(owner.name, true)
        await bank.wrote(owner)
        regions.cutOff(owner.name, true)
        await regions.failOver(owner.name)
        await bank.wrote(standby)
        regions.cutOff(owner.name, false)
      },
    }

    async function killIn(operation: keyof typeof STEPS): Promise<void> {
      const cases = STEPS[operation].flatMap((step) => VICTIMS.map((victim) => [...step, victim] as const))
      for (const [role, step, statements, victim] of IS_WHOLE ? cases : [random.pick(cases)]) {
        const { owner, standby, [role]: site } = roles()
        const server = servers[Number((site === eu) === (victim === 'database'))] ?? expect.unreachable()
        let left = random.int(statements)
        const what = `the ${victim} is killed in "${step}" of the ${role} in a ${operation}, after ${left} statements`
        let killed: Promise<void> | undefined
        site.at(step, () => {
          onStatement = (database) => {
            if (database !== site.database.name || left-- > 0) return
            onStatement = undefined
            killed = victim === 'agent' ? site.stopAgent() : server.kill()
          }
        })
        const restart = async (): Promise<void> => {
          await regions.until(what, () => killed !== undefined)
          await killed
          await (victim === 'agent' ? site.startAgent() : server.start())
        }
        await Promise.all([begin[operation](owner, standby), restart()])
        // A region that a person has failed over takes no range until then.
        if (operation === 'takeover' && IS_WHOLE)
          await regions.until('it returns', () => regions.command(`region return ${owner.name}`), MOVE_ABORTED)
        await regions.until(`all is at rest after ${what}`, async () => {
          const { ranges } = JSON.parse(await regions.command('range list shop --json')) as {
            ranges: { status: string }[]
          }
          return ranges.every(({ status }) => status === 'active')
        })
        await regions.settled()
        await bank.wrote(roles().owner)
      }
    }

    await killIn('copy')
    await killIn('transfer')
    await killIn('split')
    expect(await regions.lost()).toEqual([])
    await killIn('takeover')
    const missing = await bank.missing()
    expect(missing).not.toEqual([])
    expect(ledgerIds(await regions.lost()).filter((id) => !bank.unknown.has(id))).toEqual(missing)
  },
)
