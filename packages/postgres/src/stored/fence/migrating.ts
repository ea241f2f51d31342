// SQL fragments that exempt migrations from the fence, the triggers that refuse writes to tenants owned by another region.
// The migration login is the endpoint through which a migration tool runs each transaction in the databases of all regions.

/** A transaction of the migration login sets this to `on`. It runs in every database, so the fence lets it write any row. */
export const MIGRATING = 'meridian.migrating'

export const IS_MIGRATING = `current_setting('${MIGRATING}', true) = 'on'`

/**
 * While a migration has this set to `rows` or `tenants`, the triggers of the fence fire for each row, and note it in
 * `meridian.written`. They are on every table already, so that takes no lock, and costs other writers nothing.
 */
export const NOTING = 'meridian.noting'

export const IS_NOTING = `(${IS_MIGRATING} and current_setting('${NOTING}', true) <> '') is true`

/** PL/pgSQL for a row trigger of the fence: in a migration, it records the row and returns without further checks. */
export const NOTE_ROW = `if ${IS_MIGRATING} then
    perform meridian.note_row(tg_relid, old.ctid, new.ctid, case tg_op when 'INSERT' then new else old end);
    return null;
  end if;`
