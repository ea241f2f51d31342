import { findPostgres, tablesFile } from '@meridian/postgres'
import type { WorldPostgres } from '../world/database-plan.ts'

/** The data of `meridian up --postgres`: 100 tenants with 10 accounts each. @throws MeridianError TOOL_MISSING */
export function sampleShop(): WorldPostgres {
  return {
    programs: findPostgres()[0],
    keyType: 'bigint',
    settings: {
      // After a takeover, one database may serve all sessions of a drill with every kind of write.
      max_connections: '200',
      // The first copy of each table takes seconds over the WAN, however small it is.
      max_sync_workers_per_subscription: '8',
    },
    tables: tablesFile.parse({
      keyspace: 'shop',
      column: 'tenant_id',
      tables: ['accounts', 'payments', { name: 'meridian_drill', column: 'tenant' }],
    }),
    async create(db, position) {
      await db.query(`
        create table accounts (
          tenant_id bigint not null,
          id integer not null,
          balance bigint not null default 0,
          primary key (tenant_id, id)
        );
        create table payments (
          tenant_id bigint not null,
          id bigint generated always as identity (start ${position + 1} increment 16),
          account integer not null,
          amount bigint not null,
          paid_at timestamptz not null default now(),
          primary key (tenant_id, id),
          foreign key (tenant_id, account) references accounts
        );
        -- For the workload postgres of drills.
        create table meridian_drill (tenant bigint, run text, name text, amount bigint, primary key (tenant, run, name))`)
      if (position > 0) return
      await db.query(
        'insert into accounts select tenant, id, 1000 from generate_series(1, 100) tenant, generate_series(1, 10) id',
      )
    },
  }
}
