import { EMPTY_KEY } from '../keys/key.ts'
import type { Key, KeyRange } from '../keys/key.ts'
import { homeTenant, spanOfTenant } from '../keys/tenant-key.ts'
import type { KeyType } from '../keys/tenant-key.ts'

// Global rows are kept under the key of the lowest possible tenant. In a range of their own, they can fail over without the
// tenants of their region, which would lose writes.

/** The end of the range that has the global rows, and no other tenant's key. */
export const homeRangeEnd = (type: KeyType): Key => spanOfTenant(type, homeTenant(type)).end

const ENDS = new Set((['bigint', 'uuid', 'text'] as const).map(homeRangeEnd))

/** Whether the range has the bounds of the global rows, for some type of tenant. */
export const isHomeOnly = ({ start, end }: KeyRange): boolean => start === EMPTY_KEY && ENDS.has(end)
