// SQL fragments about foreign keys, for the functions that write and read tombstones. A tombstone holds the key of a
// deleted row as JSON, so that other regions can run the ON DELETE actions for their own rows.

/**
 * A subquery that generates the expression for a key column's value in a tombstone. Equal keys have equal JSON, and
 * `jsonb_to_record` reads it back. So a type with a JSON form of its own, such as `hstore` or `geometry`, goes as text.
 * A domain has the output function of its base type.
 *
 * @param type SQL for the oid of the column's type
 * @param column SQL for the text by which the statement names the value
 */
export const keyJsonSql = (type: string, column: string): string => `(
  select format(case
    when y.typoutput::text ~ '(^|[.])citextout$' then 'lower(%s::text collate "default")'
    when exists (select from pg_cast join pg_type source on source.oid = castsource
                 where casttarget = 'json'::regtype and source.typoutput = y.typoutput and source.typtype = 'b' and source.oid > 16383)
      then 'case when num_nulls(%1$s) = 0 then concat(%1$s) end'
    else '%s' end, ${column})
  from pg_type y where y.oid = ${type})`

/** SQL for whether the foreign key with this alias has a `PERIOD`. That is its last column. */
export const hasPeriodSql = (key: string): string =>
  `exists (select from pg_index where indexrelid = ${key}.conindid and indisexclusion)`

/** SQL for whether the foreign key with this alias acts. One that is `NOT ENFORCED` has no triggers. */
export const isEnforcedSql = (key: string): string => `exists (select from pg_trigger where tgconstraint = ${key}.oid)`
