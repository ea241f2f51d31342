/** An expression for how often the workers of a subscription have failed. PostgreSQL 19 has other names for these columns. */
export const errorCountSql = (subscription: string): string => `(select sum(value::bigint)
  from pg_stat_get_subscription_stats(${subscription}) stats, jsonb_each_text(to_jsonb(stats)) where key like '%error_count')`
