import type { KeyType } from '@meridian/postgres'
import type { RegionsOptions } from './postgres-regions.ts'

/** Global users, the members of tenants that refer to them, and tags, of which those without a tenant are global. */
export const usersSchema = (keyType: KeyType = 'bigint'): Omit<RegionsOptions, 'servers'> => ({
  keyType,
  tables: ['members', 'tags'],
  global: ['users'],
  schema: `
    create table users (id int primary key, mail text unique);
    create table members (tenant ${keyType}, user_id int references users on delete cascade, primary key (tenant, user_id));
    create table tags (id int primary key, tenant ${keyType}, name text);
    alter table tags replica identity full;`,
})
