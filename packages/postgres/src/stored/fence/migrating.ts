/** A transaction of the migration login sets this to `on`. It runs in every database, so the fence lets it write any row. */
export const MIGRATING = 'meridian.migrating'

export const IS_MIGRATING = `current_setting('${MIGRATING}', true) = 'on'`
