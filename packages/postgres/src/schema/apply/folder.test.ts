import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { readFolder } from './folder.ts'
import { pendingIn } from './pending.ts'

// Tests how `schema apply` reads a migration folder, and compares it with the files that were already applied.

const root = mkdtempSync(join(tmpdir(), 'meridian-folders-'))
afterAll(() => rmSync(root, { recursive: true }))

type Files = Record<string, string | Buffer> | string[]

function read(files: Files) {
  const folder = mkdtempSync(join(root, 'f'))
  const named = Array.isArray(files) ? files.map((name) => [name, `-- ${name}`] as const) : Object.entries(files)
  for (const [name, content] of named) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), content)
  }
  return readFolder(folder)
}
const said = ({ problems }: Pick<ReturnType<typeof read>, 'problems'>) =>
  problems.map(({ severity, code, file, line }) => `${severity} ${code} ${file}${line === null ? '' : `:${line}`}`)

it.each<[string, Files, string[]]>([
  ['plain', ['10_c.sql', '009-b.sql', '8.SQL', 'README.md', '.hidden.sql'], ['8', '009', '10']],
  ['plain', ['2024-02-01_b.sql', '2024-01-15_2fa.sql'], ['2024.01.15', '2024.02.01']],
  ['flyway', ['V1.10__c.sql', 'old/V1_9__b.sql', 'V1.sql', 'U1.10__c.sql'], ['1', '1.9', '1.10 and down']],
  [
    'golang-migrate',
    ['18446744073709551615_b.up.sql', '18446744073709551614_a.up.sql', '18446744073709551614_a.down.sql'],
    ['18446744073709551614 and down', '18446744073709551615'],
  ],
  ['dbmate', { '1_add_can_undo.sql': '-- migrate:up\n-- migrate:down\n' }, ['1 and down']],
  ['dbmate', { '20240101000000_a.sql': '-- migrate:up\n-- migrate:down\n' }, ['20240101000000 and down']],
  [
    'prisma',
    ['2024_b/migration.sql', '2024_b/down.sql', '2024_a/migration.sql', '0_init/migration.sql', 'migration_lock.toml'],
    ['0_init', '2024_a', '2024_b and down'],
  ],
])('orders a folder of the form %s', (form, files, labels) => {
  const folder = read(files)
  expect([folder.form, said(folder)]).toEqual([form, []])
  expect(folder.migrations.map(({ label, down }) => (down ? `${label} and down` : label))).toEqual(labels)
})

it.each<[Files, string]>([
  [['V1__a.sql', 'V1.0__b.sql'], 'refused duplicate V1__a.sql'],
  [['01_a.sql', '1_b.sql'], 'refused duplicate 1_b.sql'],
  [['1_a.sql', '2_b.sql', 'V3__c.sql'], 'refused mixed-forms V3__c.sql'],
  [['V1_a.sql'], 'refused file-name V1_a.sql'],
  [['v1__a.sql'], 'refused file-name v1__a.sql'],
  [['1_a.sql', '2_a_rollback.sql'], 'refused file-name 2_a_rollback.sql'],
  [['V1__a.java'], 'refused not-sql V1__a.java'],
  [['1_a.down.sql'], 'refused no-up-file 1_a.down.sql'],
  [['1_a/migration.sql', '2_b/notes.txt'], 'refused no-up-file 2_b'],
  [
    { '1_a/migration.sql': '', 'migration_lock.toml': '#\nprovider = "mysql"' },
    'refused provider migration_lock.toml:2',
  ],
  [{ '1_a.sql': '-- migrate:up', '2_b.sql': '-- b\ndrop table b' }, 'refused dbmate 2_b.sql:2'],
  [{ 'V1__a.sql': '', 'V1__a.sql.conf': '# x\nshouldExecute=false' }, 'refused flyway-conf V1__a.sql.conf:2'],
  [{ '1_a.sql': Buffer.from('--\n-- caf\xe9', 'latin1') }, 'refused encoding 1_a.sql:2'],
  [{ '1_a.sql': Buffer.from('drop', 'utf16le') }, 'refused encoding 1_a.sql:1'],
  [{ 'V1__a.sql': '', 'V1__a.sql.conf': 'encoding=klingon' }, 'refused encoding V1__a.sql'],
  [['1_a.sql', '2_b.sql', '4_d.sql'], 'warning gap 4_d.sql'],
  [['R__views.sql'], 'warning repeatable R__views.sql'],
  [['afterMigrate.sql'], 'warning callback afterMigrate.sql'],
  [['B5__all.sql'], 'warning flyway-baseline B5__all.sql'],
  [['schema.sql'], 'warning stray-file schema.sql'],
  [['1_a.sql.txt'], 'warning stray-file 1_a.sql.txt'],
])('says of %j: %s', (files, problem) => expect(said(read(files))).toEqual([problem]))

it('keeps the lines of both sections of dbmate', () => {
  const [migration] = read({ '1_a.sql': '-- migrate:up transaction:false\r\na;\r\n--migrate:down\r\nb;' }).migrations
  expect(migration?.up.text).toBe('-- migrate:up transaction:false\na;\n\n')
  expect(migration?.down?.text).toBe('\n\n--migrate:down\nb;')
})

it('follows the settings of a Flyway script', () => {
  const conf = 'encoding=ISO-8859-1\r\nplaceholderReplacement = false\r\nexecuteInTransaction=false'
  const [migration] = read({ 'V1__a.sql': Buffer.from('-- caf\xe9', 'latin1'), 'V1__a.sql.conf': conf }).migrations
  expect(migration?.up).toMatchObject({ text: '-- café', hasPlaceholders: false })
})

describe('against the history', () => {
  const text = `-- café\nselect 'a\nb';\n`
  const applied = read({ '1_a.sql': '', '2_b.sql': '', '3_c.sql': text }).migrations
  const check = (files: Files) => pendingIn(read(files), applied)

  it.each([
    ['CRLF', text.replaceAll('\n', '\r\n')],
    ['CR', text.replaceAll('\n', '\r')],
    ['a byte order mark', `\uFEFF${text}`],
    ['UTF-16', Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['no last line end', text.trimEnd()],
  ])('%s is no change, and old files may go', (_, content) => {
    const { pending, problems } = check({ '003_renamed.sql': content, '4_d.sql': '' })
    expect([pending.map(({ label }) => label), problems]).toEqual([['4'], []])
  })

  it.each<[Files, string]>([
    [{ '3_c.sql': `${text}-- more` }, 'refused changed 3_c.sql'],
    [{ '4_d.sql': '' }, 'refused missing 3_c.sql'],
    [{ '1_a.sql': '', '3_c.sql': text }, 'refused missing 2_b.sql'],
    [{ '2.5_late.sql': '', '3_c.sql': text }, 'refused out-of-order 2.5_late.sql'],
  ])('refuses %j', (files, problem) => expect(said(check(files))).toEqual([problem]))
})
