import { quoteText, transaction } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'

export interface Size {
  readonly megabytes: number
  readonly tables: number
}

/** Tenants from 1 up to this one have two rows in each table, whatever the size. */
const SMALL_MAX = 9
const LARGE_TENANTS = 1000
/** With its index, a row then takes about 1,000 bytes. */
const BODY = 'x'.repeat(880)

/** @param list such as `1000x30,10000x300`. @throws MeridianError INVALID_ARGUMENT */
export function parseSizes(list: string): Size[] {
  return list.split(',').map((each) => {
    const [, megabytes, tables] = /^([1-9]\d{0,5})x([1-9]\d{0,3})$/.exec(each) ?? []
    if (tables !== undefined) return { megabytes: Number(megabytes), tables: Number(tables) }
    throw new MeridianError('INVALID_ARGUMENT', '--databases takes megabytes and tables, as in 1000x30,10000x300')
  })
}

export const tableNames = ({ tables }: Size): string[] => Array.from({ length: tables }, (_, at) => `t${at + 1}`)

/** The n-th table has an n-th of the rows of the first. It needs a superuser. */
export async function fillDatabase(db: Database, size: Size, signal: AbortSignal): Promise<void> {
  const names = tableNames(size)
  const shares = names.reduce((sum, _, at) => sum + 1 / (at + 1), 0)
  for (const [at, name] of names.entries()) {
    signal.throwIfAborted()
    const rows = Math.round((1000 * size.megabytes) / shares / (at + 1))
    const tenants = `awk 'BEGIN { for (n = 0; n < ${rows}; n++) print ${SMALL_MAX + 1} + n % ${LARGE_TENANTS};
      for (n = 0; n < ${2 * SMALL_MAX}; n++) print 1 + n % ${SMALL_MAX} }'`
    // Frozen rows are as those of a database that has long been in use. Others would all be written a second time.
    const sql = `
      create table ${name} (tenant bigint, id bigserial, amount bigint default 0, kind integer default 1, is_open boolean default true,
        title text default 'title', note text, made_at timestamptz default now(), changed_at timestamptz, body text default '${BODY}');
      copy ${name} (tenant) from program ${quoteText(tenants)} (freeze);
      alter table ${name} add primary key (tenant, id), alter body drop default, owner to app`
    await transaction(db, () => db.query(sql), { search_path: 'public' })
  }
  await db.query('vacuum analyze')
}
