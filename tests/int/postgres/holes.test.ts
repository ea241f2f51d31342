import { install, tablesFile } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { startNotes } from '../../support/postgres-notes.ts'
import { dropSlots, sharedServers } from '../../support/postgres-regions.ts'

const AS_REPLICA = 'set local session_replication_role = replica;'

describe('a copy that differs', () => {
  const servers = sharedServers(3)

  it('is noticed after a hole between two marks, and replaced when a person says so', async () => {
    await using regions = await startNotes(servers.slice(0, 2))
    const { us, eu } = regions
    await regions.until(
      'it is compared',
      async () => (await eu.sql(`select from meridian.proof, meridian.copy where document -> 'unproven' is null`))[0],
    )
    const [{ name }] = await us.sql(`select name from meridian.filter where settled::text <> '[]'`)
    await us.sql(`alter publication ${name} drop table notes; insert into notes values (1, 2)`)
    await regions.noted(eu, /the table notes lacks rows/)
    expect(eu.positions()).toMatchObject([{ installing: true }])
    expect(await regions.command(`postgres recopy ${eu.database.url()} --dry-run`)).toContain('shard 1.0')
    await regions.command(`postgres recopy ${eu.database.url()} --yes`)
    await regions.has(eu, [1, 2])
    await regions.settled()
  })

  it('stops a transfer before any write waits', async () => {
    await using regions = await startNotes(servers.slice(0, 2), { agent: () => ({ limits: { idleMs: 1e6 } }) })
    const { us, eu } = regions
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], shared: ['people'] })
    for (const site of regions.sites) {
      await site.sql(
        `create table people (id int primary key, name text); insert into people values (1, '${site.name}')`,
      )
      await install(await site.database.connect(), file, { keyType: 'bigint' })
    }
    const refusal = () => regions.command('range transfer shop/ --to eu').catch(String)
    expect(await refusal()).toContain('the shared table people has other values')
    await eu.sql(`update people set name = 'us'; ${AS_REPLICA} insert into notes values (1, 7, 'only here')`)
    expect(await refusal()).toContain("the table notes has rows that the owner's lacks")
    expect(us.count('freeze')).toBe(0)

    // A new copy for another reason saves the row first.
    await dropSlots(us, `slot_name !~ 'spare'`)
    await regions.has(eu, [1])
    await regions.settled()
    expect(await regions.lost()).toMatchObject([{ document: { changes: [{ new: { id: '7', body: 'only here' } }] } }])
    await regions.command('range transfer shop/ --to eu')
  })

  it('because it is ahead of the new owner is saved, until the old owner has the exact list', async () => {
    await using regions = await startNotes(servers)
    const [us, eu, ap] = regions.sites
    regions.cutStreams('eu', true)
    await regions.write(us, 2, [ap])
    await ap.stopAgent()
    regions.cutOff('us', true)
    regions.cutStreams('eu', false)
    await regions.failOver('us')
    await regions.write(eu, 3, [])
    await ap.startAgent()
    await regions.has(ap, [1, 3])
    expect(await ap.sql(`select document::json #>> '{changes,0,new,id}' as id from meridian.lost`)).toEqual([
      { id: '2' },
    ])
    regions.cutOff('us', false)
    expect(await regions.lost()).toMatchObject([{ document: { changes: [{ operation: 'insert', new: { id: '2' } }] } }])
    expect(await ap.sql('select from meridian.lost')).toEqual([])
  })
})
