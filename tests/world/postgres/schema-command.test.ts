import { appendFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

describe('meridian schema', () => {
  const servers = sharedServers(2)

  it('adopts databases, applies a folder, and tells its versions', async () => {
    await using regions = await startPostgresRegions({ servers })
    await using folder = await tempDir('meridian-migrations-')
    await regions.open()
    await regions.settled()
    const { us, eu } = regions
    const { path } = folder
    const schema = async (line: string, exit = 0) => JSON.parse(await regions.command(`schema ${line} --json`, [exit]))
    await writeFile(join(path, 'V1.9__old.sql'), 'DO $$ applied long ago $$')
    await writeFile(join(path, 'V1.10__note.sql'), '\uFEFFALTER TABLE accounts\r\n  ADD note varchar(${size});\r\n')
    await writeFile(join(path, 'V2__drop.sql'), 'ALTER TABLE accounts DROP note')
    expect(await schema(`plan shop ${path}`, 3)).toMatchObject({ error: { code: 'SCHEMA_UNKNOWN' } })

    const baseline = `baseline shop ${path} --at 1.9 --database ${us.database.url()} --database ${eu.database.url()}`
    await eu.sql('create index by_hand on accounts (balance)')
    const differences = [{ table: 'accounts', added: [expect.stringContaining('by_hand')] }]
    expect(await schema(baseline, 6)).toMatchObject({
      version: null,
      databases: [{ differences: [] }, { differences }],
    })
    await eu.sql('drop index by_hand')
    expect(await schema(baseline)).toMatchObject({ version: { number: 1, label: '1.9' } })

    const problems = [{ code: 'placeholder', file: 'V1.10__note.sql', line: 2 }]
    expect(await schema(`apply shop ${path}`, 6)).toMatchObject({ problems, rollout: null })
    const apply = `apply shop ${path} --placeholder size=9 --soak 0s`
    expect(await schema(`${apply} --dry-run`)).toMatchObject({ versions: [{ label: '1.10' }, { label: '2' }] })
    expect((await schema(apply, 2)).error.message).toContain('--yes')
    expect(await schema('wait shop 1.10 --timeout 100ms', 4)).toMatchObject({ error: { code: 'SCHEMA_BEHIND' } })
    const holder = await eu.database.session()
    await holder.query('begin; lock accounts in access share mode')
    expect((await schema(`${apply} --check`)).unchecked).toContainEqual(expect.stringContaining('eu-pg: not tried'))
    await schema(`${apply} --to 1.10 --no-wait`)
    await regions.until('the status names the wait', async () =>
      /process \d+ holds a lock on accounts/.test(await regions.command('schema status shop')),
    )
    await holder.query('rollback')
    expect(await schema('wait shop 1.10 --timeout 100s')).toMatchObject({ version: { number: 2 } })
    await eu.sql('select note from accounts')

    const added = ['  note character varying(9)']
    expect(await schema('diff shop 1.9 1.10')).toMatchObject({ tables: [{ table: 'accounts', removed: [], added }] })
    expect(await regions.command('schema show shop accounts --at @1')).not.toContain('note')
    expect((await schema('history shop')).versions).toMatchObject([{ baseline: true }, { description: 'note' }])
    await appendFile(join(path, 'V1.10__note.sql'), '-- later')
    expect(await schema(`plan shop ${path}`, 6)).toMatchObject({ problems: [{ code: 'changed' }] })
  })
})
