import { describe, expect, it } from 'vitest'
import { backUp } from '../../support/postgres-backups.ts'
import { startNotes } from '../../support/postgres-notes.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The procedures of docs/postgres/restore.md. The slower ones are in the stage long.
describe('a restored database', () => {
  const servers = sharedServers(2)

  it('of a standby copies again', async () => {
    await using regions = await startNotes(servers)
    const { us, eu } = regions
    const restore = await backUp(servers[1])
    await regions.write(us, 2)
    await regions.confirmed(us)
    await restore()
    await regions.has(eu, [1, 2])
    expect(regions.log.join()).toContain('it has a hole')
    expect(await regions.lost()).toEqual([])
  })

  it.each(['base backup', 'copy of the disk'] as const)(
    'of an owner stays closed, and a transfer keeps the later rows: %s',
    async (kind) => {
      await using regions = await startNotes(servers)
      const { us, eu } = regions
      const restore = await backUp(servers[0], kind)
      await regions.write(us, 2)
      // A new agent learns of the loss only from the standby.
      if (kind === 'base backup') await us.stopAgent()
      await restore()
      if (kind === 'base backup') await us.startAgent()
      await regions.noted(us, /restored to an earlier state.*eu-pg has its writes/)
      await regions.until('a refusal', () =>
        us.sql('insert into notes values (1, 9)').catch(({ code }) => code === '40001'),
      )
      expect([await regions.ids(us), await regions.ids(eu)]).toEqual([[1], [1, 2]])
      await regions.command('quarantine list', [6])
      await regions.command('range transfer shop/ --to eu')
      await regions.write(eu, 3)
      await regions.has(us, [1, 2, 3])
      expect(await regions.lost()).toMatchObject([{ document: { unlisted: expect.stringContaining('restored') } }])
    },
  )

  it('is told from a restart, and stays closed while no standby answers', async () => {
    await using regions = await startNotes(servers)
    const { us, eu } = regions
    const [server] = servers
    regions.cutStreams('eu', true)
    // The agent outlives a crash. Then it is away during a clean restart.
    await server.kill()
    await server.start()
    await regions.write(us, 2, [])
    await us.stopAgent()
    await server.stop()
    await server.start()
    await us.startAgent()
    await regions.write(us, 3, [])

    // Without either proof, the disk may be a snapshot.
    await us.stopAgent()
    await server.kill()
    await server.start()
    await us.startAgent()
    await regions.until('status says so', async () =>
      /until a standby shows.*postgres rejoin URL --accept-loss/.test(await regions.command('status', [0, 6])),
    )
    await regions.until('a refusal', () =>
      us.sql('insert into notes values (1, 9)').catch(({ code }) => code === '40001'),
    )
    regions.cutStreams('eu', false)
    await regions.write(us, 4)
    expect([await regions.ids(eu), await regions.lost()]).toEqual([[1, 2, 3, 4], []])
  })

  it('of an owner without a standby stays closed until a person accepts the loss', async () => {
    await using regions = await startNotes(servers)
    const { us } = regions
    await regions.command('range standbys shop/ --set none')
    const restore = await backUp(servers[0], 'copy of the disk')
    await regions.write(us, 2, [])
    regions.cutStreams('eu', true)
    await restore()
    await regions.noted(us, /was restored.*stays closed.*--accept-loss/)
    await regions.command(`postgres rejoin ${us.database.url()} --accept-loss --yes`)
    await regions.write(us, 3, [])
    expect(await regions.ids(us)).toEqual([1, 3])
  })

  it('that nothing tells from a crashed one does not serve a tenant that was erased since', async () => {
    await using regions = await startNotes(servers)
    const { us } = regions
    await regions.command('range standbys shop/ --set none')
    const restore = await backUp(servers[0], 'copy of the disk')
    const urls = regions.sites.map(({ database }) => `--database ${database.url()}`).join(' ')
    await regions.until('the erasure', () => regions.command(`tenant erase shop/1 ${urls} --yes`), ['FINDINGS'])
    await us.stopAgent()
    regions.cutStreams('eu', true)
    await restore()
    await us.startAgent()
    await regions.noted(us, /has the rows of 1 erased tenant\. Run `meridian postgres rejoin URL`/)
    await regions.command(`postgres rejoin ${us.database.url()} --accept-loss --yes`)
    await regions.write(us, 3, [])
    expect(await regions.ids(us)).toEqual([3])
  })

  it('of an owner opens at a point in time if a person says so, and the standby keeps its rows', async () => {
    await using regions = await startNotes(servers)
    const { us, eu } = regions
    const restore = await backUp(servers[0])
    await regions.write(us, 2)
    await (await us.database.connect('postgres')).query(`select pg_create_restore_point('good')`)
    await us.stopAgent()
    await us.startAgent()
    await regions.write(us, 3)
    await us.stopAgent()
    regions.cutStreams('eu', true)
    await restore('good')
    await us.startAgent()
    await regions.noted(us, /it was restored, and waits for `meridian postgres rejoin/)
    regions.cutStreams('eu', false)
    await regions.noted(us, /refuses this database as an old copy/)
    await us.stopAgent()
    regions.cutStreams('eu', true)
    await us.startAgent()
    await regions.command(`postgres rejoin ${us.database.url()}`)
    await regions.noted(us, /stays closed while another may have later rows.*no answer from eu-pg/)
    await regions.command(`postgres rejoin ${us.database.url()} --accept-loss --yes`)
    await regions.write(us, 4, [])
    regions.cutStreams('eu', false)
    await regions.noted(eu, /old rows are kept/)
    const [entry] = await regions.lost()
    expect([entry.document.unlisted, await regions.ids(eu)]).toEqual([
      expect.stringContaining('eu-pg keeps'),
      [1, 2, 3],
    ])
    await regions.command(`quarantine drop ${entry.shardId} --yes`)
    await regions.has(eu, [1, 2, 4])
  })
})
