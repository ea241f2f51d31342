/**
 * SQL for a digest that changes when a row is inserted, updated or deleted. It also changes with the order of the rows.
 *
 * @param froms tables, each with an optional WHERE clause
 */
export const versionsOf = (...froms: readonly string[]): string =>
  `hash_array_extended(array(${froms.map((from) => `select xmin from ${from}`).join('\n          union all ')}), 0)`
