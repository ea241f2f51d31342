import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const ROOT = new URL('../..', import.meta.url).pathname

/** `package/file.test.ts` in backticks, and the title in italics that may follow it. */
const NAMED = /`([a-z-]+)\/([^`]+\.test\.ts)`(?:: _([^_]+)_)?/g

interface Named {
  readonly name: string
  readonly file: string
  readonly title: string | undefined
}

function testsNamedIn(document: string): Named[] {
  const text = readFileSync(join(ROOT, 'docs', document), 'utf8')
  return [...text.matchAll(NAMED)].map(([, name = '', rest = '', title]) => ({
    name: `${name}/${rest}`,
    file: name === 'tests' ? join(ROOT, name, rest) : join(ROOT, name === 'chaos' ? '' : 'packages', name, 'src', rest),
    title,
  }))
}

it.each([
  ['internals/invariants.md', 41],
  ['reference/ports.md', 4],
])('the tests that docs/%s names exist, with these titles', (document, atLeast) => {
  const named = testsNamedIn(document)
  expect(named.length).toBeGreaterThanOrEqual(atLeast)
  const missing = named.filter(
    ({ file, title }) => !existsSync(file) || (title !== undefined && !readFileSync(file, 'utf8').includes(title)),
  )
  expect(missing.map(({ name, title }) => `${name}: ${title ?? ''}`)).toEqual([])
})

it('every invariant that the code or a document names is defined in docs/internals/invariants.md', () => {
  const defined = new Set(
    readFileSync(join(ROOT, 'docs/internals/invariants.md'), 'utf8').match(/^\| [IJ][0-9]+(?= )/gm),
  )
  expect(defined.size).toBeGreaterThan(40)
  const files = globSync('{packages,chaos,bench,tests}/**/*.{ts,md}', {
    cwd: ROOT,
    exclude: ['**/node_modules', '**/gen'],
  })
  expect(files.length).toBeGreaterThan(500)
  const unknown = files.flatMap((file) => {
    const named = readFileSync(join(ROOT, file), 'utf8').match(/\b[IJ][0-9]{1,2}\b/g) ?? []
    return named.filter((number) => !defined.has(`| ${number}`)).map((number) => `${file}: ${number}`)
  })
  expect(unknown).toEqual([])
})

it('every key that the code stores in etcd is listed in docs/internals/records.md', () => {
  const page = readFileSync(join(ROOT, 'docs/internals/records.md'), 'utf8')
  const files = globSync('packages/{topology,global,region}/src/**/*.ts', { cwd: ROOT, exclude: ['**/*.test.ts'] })
  const keys = files.flatMap((file) => {
    const constants = readFileSync(join(ROOT, file), 'utf8').matchAll(/=>? ['`](\/[a-z][a-z/-]*)(?:'|\$\{)/g)
    return [...constants].map(([, key = '']) => key)
  })
  expect(keys.length).toBeGreaterThan(15)
  expect(keys.filter((key) => !page.includes(`\`${key}`))).toEqual([])
})

it('the commands in docs/internals/attacks.md name tests that exist', () => {
  const files = readFileSync(join(ROOT, 'docs/internals/attacks.md'), 'utf8').match(/(?<=meridian test )\S+\.ts/g) ?? []
  expect(files.length).toBeGreaterThan(20)
  expect(files.filter((file) => !existsSync(join(ROOT, file)))).toEqual([])
})
