import { quoteText } from '../db/quoting.ts'

/**
 * A DO block that polls an SQL condition inside PostgreSQL, which saves a round trip for each poll. It ends when the condition is
 * true, or after `ms`. A timeout raises no error, so a caller that needs to know must test the condition again.
 *
 * `meridian.now_ms()` is the server's clock, which advances inside a transaction too.
 *
 * @param first PL/pgSQL statements that run before the wait
 */
export const waitSql = (condition: string, ms: number, first = ''): string =>
  `do ${quoteText(`
declare
  end_ms bigint := meridian.now_ms() + ${Math.ceil(ms)};
begin
  ${first}
  while (${condition}) is not true and meridian.now_ms() < end_ms loop perform pg_sleep(0.003); end loop;
end`)}`
