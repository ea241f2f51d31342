import { spanOfTenant } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { homeTenant, tenantsIn } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { copiedTables } from '../db/tables-file.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import type { Installation } from './installation.ts'

// Regions own tenants by ranges of keys. Global rows belong to no tenant, and are treated as rows of the lowest possible
// tenant, the home tenant. So whoever owns or replicates the range with that tenant also has the global tables.

/** The keys of the global rows, and of no tenant but the lowest. */
export const homeKeys = (type: KeyType): KeyRange => spanOfTenant(type, homeTenant(type))

/** Whether the range includes the home tenant, and so the global rows. */
export const hasHome = (type: KeyType, keys: KeyRange): boolean => tenantsIn(type, keys)?.low === homeTenant(type)

/** The tables that may have rows of these keys. */
export const tablesWith = (installation: Installation, keys: readonly KeyRange[]): readonly ShardedTable[] =>
  keys.some((each) => hasHome(installation.keyType, each)) ? copiedTables(installation) : installation.tables
