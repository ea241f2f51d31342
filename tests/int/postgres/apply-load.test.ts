import { expect, it } from 'vitest'
import { startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

it('warns of an apply worker that is busy, until it has time again', async () => {
  await using regions = await startPostgresRegions({ servers, adopt: 'us' })
  const { us, eu } = regions
  await eu.sql(`create table slow as select true;
    create function dawdle() returns trigger language plpgsql as 'begin perform pg_sleep(0.2) from public.slow; return new; end';
    create trigger dawdle before update on accounts for each row execute function dawdle();
    alter table accounts enable replica trigger dawdle; grant select on slow to public`)
  const notes = (): string => eu.agent.status().notes.join()
  {
    await using bank = await startBank(regions, [1])
    await regions.open()
    await bank.wrote(us)
    await regions.noted(eu, /the apply worker for \S+ is busy \d+ % of the time/)
  }
  await eu.sql('delete from slow')
  await regions.until('the warning ends', () => !notes().includes('apply worker'))
  expect([...(eu.agent.status().applyBusy?.values() ?? [])]).toEqual([expect.any(Number)])
})
