import { MeridianError } from '@meridian/topology'

// Filters the table of contents of a pg_dump archive, before `meridian postgres adopt` restores it in a new region. A plain
// restore would carry tenants' data and secrets to a region that may not hold them: for example, column statistics contain
// real values. So each kind of entry has a rule, and an unknown kind stops the copy.

/**
 * Whether a kind of entry belongs in another region.
 *
 * - `copied`: it defines the application, and holds nothing of a tenant
 * - `left`: it stays behind
 * - `attached`: it goes with the object that it describes
 * - `chosen`: only those that the caller names
 * - `unless excepted`: all but those that the caller names
 * - `with all rows`: only in a copy of every row, as for the lab (a trial cluster on one machine)
 */
type CopyRule = 'copied' | 'left' | 'attached' | 'chosen' | 'unless excepted' | 'with all rows'

const each = (rule: CopyRule, kinds: string): [string, CopyRule][] => kinds.split(/,\s+/).map((kind) => [kind, rule])

/** Every kind that pg_dump writes, as of PostgreSQL 18. */
const COPY_RULES = new Map([
  ...each('copied', 'ENCODING, STDSTRINGS, SEARCHPATH, SCHEMA, EXTENSION, TYPE, SHELL TYPE, DOMAIN, COLLATION, CAST'),
  ...each('copied', 'FUNCTION, PROCEDURE, AGGREGATE, PROCEDURAL LANGUAGE, TRANSFORM, CONVERSION, ACCESS METHOD'),
  ...each('copied', 'OPERATOR, OPERATOR CLASS, OPERATOR FAMILY'),
  ...each('copied', 'TEXT SEARCH CONFIGURATION, TEXT SEARCH DICTIONARY, TEXT SEARCH PARSER, TEXT SEARCH TEMPLATE'),
  ...each('copied', 'TABLE, TABLE ATTACH, DEFAULT, CONSTRAINT, CHECK CONSTRAINT, FK CONSTRAINT, INDEX, INDEX ATTACH'),
  ...each('copied', 'VIEW, MATERIALIZED VIEW, RULE, STATISTICS, ROW SECURITY, POLICY, DEFAULT ACL'),
  // A sequence that began again would give ids that are in use.
  ...each('copied', 'SEQUENCE, SEQUENCE OWNED BY, SEQUENCE SET'),
  // Views and functions depend on foreign tables. Without a user mapping, these reach no other server.
  ...each('copied', 'FOREIGN DATA WRAPPER, SERVER, FOREIGN TABLE'),
  ...each('attached', 'ACL, COMMENT, SECURITY LABEL'),
  // The caller excepts Meridian's triggers, which `install` creates.
  ...each('unless excepted', 'TRIGGER, EVENT TRIGGER'),
  // This entry has no rows: the target refreshes the view from its own tables.
  ...each('unless excepted', 'MATERIALIZED VIEW DATA'),
  // This includes the rows of extensions, such as the jobs of pg_cron.
  ...each('chosen', 'TABLE DATA'),
  // Large objects belong to tenants, but would neither move with them nor obey their data residency rules.
  ...each('with all rows', 'BLOB, BLOB METADATA, BLOBS'),
  // Statistics contain the most common values of each column.
  ...each('left', 'STATISTICS DATA, EXTENDED STATISTICS DATA'),
  // A user mapping contains the password of another server in clear text.
  ...each('left', 'USER MAPPING'),
  // A second subscriber would consume the changes of the first one's replication slot.
  ...each('left', 'SUBSCRIPTION, SUBSCRIPTION TABLE, PUBLICATION, PUBLICATION TABLE, PUBLICATION TABLES IN SCHEMA'),
  // `database.ts` makes the database, with those of its settings that belong there.
  ...each('left', 'DATABASE, DATABASE PROPERTIES'),
])
const LONGEST_FIRST = [...COPY_RULES.keys()].toSorted((a, b) => b.length - a.length)
/** These kinds are restored after the rows, because they act on rows or read them. */
const AFTER_ROWS = new Set(['TRIGGER', 'EVENT TRIGGER', 'ROW SECURITY', 'MATERIALIZED VIEW DATA'])

/** What the source's catalog says about single entries. Objects are named by their oids. */
export interface Selection {
  readonly schemas: readonly string[]
  /** The tables whose rows are copied. Undefined: all, and the large objects. */
  readonly chosen: readonly number[] | undefined
  readonly excepted: readonly number[]
  /** Leave out the rights on PostgreSQL's own objects, which only a superuser can give. */
  readonly withoutCatalogRights?: boolean
}

export interface Entry {
  /** The entry's line, as `pg_restore --use-list` takes it. */
  readonly line: string
  readonly phase: 'before rows' | 'rows' | 'after rows'
}

/**
 * The entries that belong in the copy.
 *
 * @param list the output of `pg_restore --list --verbose`
 * @throws MeridianError CONFIG_INVALID for an entry of an unknown kind
 */
export function selectEntries(list: string, selection: Selection): Entry[] {
  const { schemas, chosen, excepted, withoutCatalogRights = false } = selection
  const places = ['-', ...schemas.map((name) => name.replaceAll(/[\r\n]/g, ' '))]
  const entries = new Map<string, Entry | undefined>()
  for (const [, line = '', id = '', oid, text = '', needed = ''] of list.matchAll(
    /^((\d+); \d+ (\d+) ([^\n]*))(?:\n;\tdepends on:([ \d]*))?/gm,
  )) {
    // Matching the schema after the kind distinguishes TABLE from a new kind that begins with that word.
    const kind = LONGEST_FIRST.find(
      (known) => text.startsWith(known) && places.some((place) => text.startsWith(` ${place} `, known.length)),
    )
    const rule = COPY_RULES.get(kind ?? '')
    if (kind === undefined || rule === undefined)
      throw new MeridianError(
        'CONFIG_INVALID',
        `the dump has an entry of an unknown kind, which may not belong in another region: ${text}. ` +
          'Nothing was copied. Copy the schema yourself, and run the command again',
      )
    const describedEntries = rule === 'attached' ? needed.split(' ').filter((other) => entries.has(other)) : []
    const isCopied = {
      copied: true,
      left: false,
      attached:
        describedEntries.every((owner) => entries.get(owner) !== undefined) &&
        !(withoutCatalogRights && text.startsWith('ACL pg_catalog ')),
      chosen: chosen?.includes(Number(oid)) ?? true,
      'unless excepted': !excepted.includes(Number(oid)),
      'with all rows': chosen === undefined,
    }[rule]
    const isLate = AFTER_ROWS.has(kind) || describedEntries.some((owner) => entries.get(owner)?.phase === 'after rows')
    const phase = kind === 'TABLE DATA' ? 'rows' : isLate ? 'after rows' : 'before rows'
    entries.set(id, isCopied ? { line, phase } : undefined)
  }
  return [...entries.values()].filter((entry) => entry !== undefined)
}
