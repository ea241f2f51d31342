import { DrillServiceDefinition, FaultServiceDefinition } from '@meridian/protocol'
import { clientOf, openChannel } from '@meridian/rpc'
import { describe, expect, it } from 'vitest'
import { startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const CALL = { timeoutMs: 60_000 }

describe('a silence', () => {
  const servers = sharedServers(2)

  it('is refused while the standby lacks transactions, and else begins when it has them all', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1, 42])
    await regions.settled()
    await using channel = openChannel(regions.serverOf('us'))
    const [drills, faults] = [clientOf(DrillServiceDefinition, channel), clientOf(FaultServiceDefinition, channel)]
    const order = { name: 'test', region: 'us', digest: 'abcdef01', faults: ['silence'], acceptLoss: false }
    const more = { otherRegions: [], reason: '', requester: 'test', dryRun: false }
    await regions.until('drills are allowed', () => drills.allowDrills({ allowed: true }, CALL))
    let count = 0
    /** On a slow machine, the drill of the attempt before may have been abandoned. */
    const silence = async () => {
      const running = (await drills.getDrills({}, CALL)).drill?.operation
      const drill = running ?? `drill-${String(count).padStart(8, '0')}`
      if (running === undefined) await drills.beginDrill({ ...order, ...more, operation: drill }, CALL)
      else await drills.renewDrill({ operation: drill }, CALL)
      const request = { drill, kind: 'silence', region: 'us', forMs: 600_000, process: '', zone: '', id: '' }
      return await faults.startFault({ ...request, fault: `f${++count}` }, CALL)
    }

    regions.cutStreams('us', true)
    await bank.wrote(us)
    await expect(silence()).rejects.toThrow(/has (not caught up|no usable copy)/)
    await bank.wrote(us)

    regions.cutStreams('us', false)
    const { hit, lagMs } = await regions.until('the region is silent', silence)
    const acknowledged = [...bank.acknowledged.keys()]
    const [copied, refusal] = await Promise.all([
      eu.sql('select id from ledger'),
      us.sql('insert into accounts values (1, 3, 0)').catch((error: unknown) => error),
    ])
    expect(copied.map(({ id }) => id)).toEqual(expect.arrayContaining(acknowledged))
    expect(String(refusal)).toContain('NO_REGION_LEASE')
    expect({ hit, lagMs }).toEqual({ hit: ['us-pg', 'us-s1'], lagMs: expect.any(Number) })

    await faults.endFault({ fault: `f${count}` }, CALL)
    await bank.wrote(us)
    expect(await bank.missing()).toEqual([])
  })
})
