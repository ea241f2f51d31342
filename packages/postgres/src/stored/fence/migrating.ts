/** A transaction of the migration login sets this to `on`. It runs in every database, so the fence lets it write any row. */
export const MIGRATING = 'meridian.migrating'

export const IS_MIGRATING = `current_setting('${MIGRATING}', true) = 'on'`

/**
 * While a migration has this set to `rows` or `tenants`, the triggers of the fence fire for each row, and note it in
 * `meridian.written`. They are on every table already, so that takes no lock, and costs other writers nothing.
 */
export const NOTING = 'meridian.noting'

export const IS_NOTING = `(${IS_MIGRATING} and current_setting('${NOTING}', true) <> '') is true`

/** For the function of a row trigger: all that it does in a migration. */
export const NOTE_ROW = `if ${IS_MIGRATING} then
    perform meridian.note_row(tg_relid, old.ctid, new.ctid, case tg_op when 'INSERT' then new else old end);
    return null;
  end if;`
