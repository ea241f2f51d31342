// Parses the file names in a migration folder for `meridian schema apply`, which accepts the conventions of several tools.
// For example, `V1.2__add_note.sql` is a Flyway up migration with the label (version) `1.2` and the description "add note".

/** The migration tool whose conventions a folder follows. Files of dbmate differ from plain files only in their content. */
export type Form = 'plain' | 'flyway' | 'golang-migrate' | 'dbmate' | 'prisma'

/** The meaning of a file name: an up or down migration, an error that stops the plan, or a warning that the file is skipped. */
export type NamedFile =
  | {
      readonly kind: 'up' | 'down'
      readonly form: Form
      readonly label: string
      readonly description: string
    }
  | { readonly kind: 'refused' | 'warning'; readonly code: string; readonly message: string }

const FLYWAY = /^([VUB])(\d+(?:[._]\d+)*)(?:__(.*))?\.sql$/is
const GOLANG_MIGRATE = /^(\d+)(?:_(.*))?\.(up|down)\.sql$/is
const PLAIN = /^(\d+(?:[._-]\d+)*)(?:[._ -]+(.*))?\.sql$/is
const LIKE_A_VERSION = /^[VU]?_?\d/i
const PROGRAM = /\.(java|kt|class|go|py|rb|[cm]?[jt]s|sh|ps1|psql|pgsql|ddl)$/i
const DOWN_FILE = /[._-](down|undo|rollback|revert)\.sql$/i

/** Whether the name of a plain file suggests a down migration, as `1_users_rollback.sql` does. */
export const soundsLikeDownFile = (path: string): boolean => DOWN_FILE.test(path)

const words = (text = ''): string => text.replaceAll('_', ' ').trim()

/**
 * Classifies a file by its name. Returns undefined for a file that is no migration and needs no warning.
 *
 * @param path relative to the migration folder, with `/` as the separator
 */
export function readName(path: string): NamedFile | undefined {
  const parts = path.split('/')
  const name = parts.at(-1) ?? ''
  const [folder = ''] = parts
  if (parts.length === 2 && (name === 'migration.sql' || name === 'down.sql')) {
    const description = words(folder.replace(/^\d+_?/, ''))
    return { kind: name === 'down.sql' ? 'down' : 'up', form: 'prisma', label: folder, description }
  }
  if (/\.sql\.conf$/i.test(name)) return undefined
  if (!/\.sql$/i.test(name)) {
    if (!LIKE_A_VERSION.test(name)) return undefined
    return PROGRAM.test(name)
      ? { kind: 'refused', code: 'not-sql', message: 'Only .sql files can be migrations. Write it as one.' }
      : skipped('stray-file', 'its name does not end with .sql.')
  }
  // Flyway's names are tried first, because only they are valid in subfolders.
  const [, prefix, version = '', title] = FLYWAY.exec(name) ?? []
  if (prefix === 'B') return skipped('flyway-baseline', 'a B file is for empty databases. Use `schema baseline`.')
  if (prefix === 'V' || prefix === 'U') {
    const label = version.replaceAll('_', '.')
    return { kind: prefix === 'V' ? 'up' : 'down', form: 'flyway', label, description: words(title) }
  }
  if (name.startsWith('R__'))
    return skipped('repeatable', 'a repeatable migration has no version. Copy each change of it into a V file.')
  if (/^(before|after)[A-Z]/.test(name)) return skipped('callback', 'callbacks are not supported.')
  if (!LIKE_A_VERSION.test(name)) return skipped('stray-file', 'its name has no version.')
  if (parts.length > 1 && /^\d/.test(name)) return skipped('stray-file', 'it is in a subfolder.')
  const paired = GOLANG_MIGRATE.exec(name)
  if (paired !== null) {
    const kind = paired[3]?.toLowerCase() === 'up' ? 'up' : 'down'
    return { kind, form: 'golang-migrate', label: paired[1] ?? '', description: words(paired[2]) }
  }
  const plain = PLAIN.exec(name)
  if (plain !== null)
    return { kind: 'up', form: 'plain', label: (plain[1] ?? '').replaceAll(/[_-]/g, '.'), description: words(plain[2]) }
  const message =
    'The version cannot be read from this name. Use 1_name.sql, 1_name.up.sql, or V1__name.sql with a capital V and two underscores.'
  return { kind: 'refused', code: 'file-name', message }
}

const skipped = (code: string, why: string): NamedFile => ({
  kind: 'warning',
  code,
  message: `The file is not run: ${why}`,
})
