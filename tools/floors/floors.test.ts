import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'

const ROOT = new URL('../..', import.meta.url).pathname
const SCOPE = '@meridian/'
/** Packages for tests. Every package may have them as development dependencies, none as dependencies. */
const TEST_ONLY = new Set(['testkit'])

interface Floor {
  readonly floor: number
  readonly name: string
  readonly may: ReadonlySet<string> | 'all'
  readonly alone: readonly string[]
}

function table(): Floor[] {
  const rows = readFileSync(join(ROOT, 'docs/internals/packages.md'), 'utf8').matchAll(
    /^\| *(\d) *\| *([a-z-]+) *\|[^|]*\|([^|]*)\|([^|]*)\|$/gm,
  )
  return [...rows].map(([, floor = '', name = '', may = '', alone = '']) => ({
    floor: Number(floor),
    name,
    may:
      may.trim() === '*'
        ? 'all'
        : new Set(
            may
              .trim()
              .split(/\s+/)
              .filter((word) => word !== '-'),
          ),
    alone: alone.trim() === '' ? [] : alone.trim().split(/\s+/),
  }))
}

const folder = (name: string) => join(ROOT, name === 'chaos' || name === 'bench' ? name : `packages/${name}`)

function manifest(name: string): { dependencies: Record<string, string>; devDependencies: Record<string, string> } {
  const parsed: unknown = JSON.parse(readFileSync(join(folder(name), 'package.json'), 'utf8'))
  const part = (field: string): Record<string, string> =>
    typeof parsed === 'object' && parsed !== null && field in parsed
      ? ((parsed as Record<string, Record<string, string>>)[field] ?? {})
      : {}
  return { dependencies: part('dependencies'), devDependencies: part('devDependencies') }
}

const ours = (dependencies: Record<string, string>) =>
  Object.keys(dependencies).flatMap((name) => (name.startsWith(SCOPE) ? [name.slice(SCOPE.length)] : []))

/** What the sources of a package import. */
function imports(name: string): { readonly file: string; readonly from: string }[] {
  return readdirSync(join(folder(name), 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) =>
      [...readFileSync(join(folder(name), 'src', file), 'utf8').matchAll(/(?:from|import\() ?'([^'.][^']*)'/g)].map(
        ([, from = '']) => ({ file, from }),
      ),
    )
}

const isForTests = (file: string): boolean => /\.test\.ts$|\/(testing|conformance|fixtures)\//.test(`/${file}`)

const floors = table()
const byName = new Map(floors.map((floor) => [floor.name, floor]))

describe('the layers of docs/internals/packages.md', () => {
  it('list every package of the workspace once', () => {
    const present = [...readdirSync(join(ROOT, 'packages')), 'chaos', 'bench'].toSorted()
    expect(floors.map((floor) => floor.name).toSorted()).toEqual(present)
  })

  it.each(floors)('allow the imports of $name', ({ name, may, floor }) => {
    const { dependencies, devDependencies } = manifest(name)
    for (const other of ours(dependencies)) {
      expect(may === 'all' || may.has(other), `${name} declares ${other}`).toBe(true)
      const below = byName.get(other)?.floor ?? Infinity
      expect(below, `${name} is on floor ${floor}, ${other} on ${below}`).toBeLessThanOrEqual(floor)
      expect(TEST_ONLY.has(other), `${name} needs ${other} outside tests`).toBe(false)
    }
    for (const { file, from } of imports(name)) {
      if (!from.startsWith(SCOPE)) continue
      const other = from.slice(SCOPE.length).split('/')[0] ?? ''
      const test = isForTests(file)
      const declared =
        `${SCOPE}${other}` in dependencies || (`${SCOPE}${other}` in devDependencies && (test || TEST_ONLY.has(other)))
      expect(declared || other === name, `${name}/src/${file} imports ${from}`).toBe(true)
    }
  })

  it('keep the lab, the benchmarks and the drills out of the installed program', () => {
    const installed = new Set(['server'])
    for (const name of installed) for (const other of ours(manifest(name).dependencies)) installed.add(other)
    expect(installed).toContain('cli')
    expect(['lab', 'bench', 'chaos', 'testkit'].filter((name) => installed.has(name))).toEqual([])
  })

  it('have no import upwards and no cycle', () => {
    const seen = new Set<string>()
    const visit = (name: string, path: readonly string[]): void => {
      expect(path, `a circle: ${[...path, name].join(' -> ')}`).not.toContain(name)
      if (seen.has(name)) return
      seen.add(name)
      for (const other of ours(manifest(name).dependencies)) visit(other, [...path, name])
    }
    for (const { name } of floors) visit(name, [])
  })

  it.each(floors.filter((floor) => floor.alone.length > 0))('let only $name import $alone', ({ name, alone }) => {
    for (const other of floors) {
      if (other.name === name || TEST_ONLY.has(other.name)) continue
      for (const library of alone) {
        // Tests may use it as an outside client, if their package declares it for them.
        const isTestClient = library in manifest(other.name).devDependencies
        const found = imports(other.name)
          .filter(({ from }) => from === library || from.startsWith(`${library}/`))
          .filter(({ file }) => !(isTestClient && isForTests(file)))
        expect(found, `${other.name} imports ${library}`).toEqual([])
      }
    }
  })
})

describe('the floors of packages/postgres/README.md', () => {
  const src = join(folder('postgres'), 'src')
  const rows = readFileSync(join(src, '../README.md'), 'utf8').matchAll(/^\| (\d) +\| `([a-z-]+)`/gm)
  const floorOf = new Map([...rows].map(([, floor, name = '']) => [name, Number(floor)]))
  const topOf = (file: string): string => file.split('/')[0] ?? ''

  it('list every folder, and leave no file loose', () => {
    expect([...floorOf.keys(), 'index.ts'].toSorted()).toEqual(readdirSync(src).toSorted())
  })

  it('have no import upwards, and none between two folders of one floor', () => {
    const sources = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter(
      (file) => file.endsWith('.ts') && file !== 'index.ts' && !isForTests(file),
    )
    const crossing = sources.flatMap((file) =>
      [...readFileSync(join(src, file), 'utf8').matchAll(/(?:from|import\() ?'(\.[^']*)'/g)]
        .map(([, path = '']) => ({ file, from: join(file, '..', path) }))
        .filter(({ from }) => topOf(from) !== topOf(file)),
    )
    const isDownwards = ({ file, from }) => (floorOf.get(topOf(from)) ?? Infinity) < (floorOf.get(topOf(file)) ?? 0)
    expect(crossing.length).toBeGreaterThan(100)
    expect(crossing.filter((each) => !isDownwards(each))).toEqual([])
  })

  it('keep schema/apply a leaf of schema', () => {
    const importers = readdirSync(join(src, 'schema'), { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts') && topOf(file) !== 'apply' && !isForTests(file))
      .filter((file) => /from '[./]+apply\//.test(readFileSync(join(src, 'schema', file), 'utf8')))
    expect(importers).toEqual(['index.ts'])
  })
})

describe('the folders of packages/postgres-proxy', () => {
  it.each(['routing', 'routing/facts', 'sql', 'oids', 'scan', 'wire'])('%s/ imports nothing from session/', (name) => {
    const path = join(folder('postgres-proxy'), 'src', name)
    const sources = readdirSync(path).filter((file) => file.endsWith('.ts') && !isForTests(file))
    expect(sources.filter((file) => readFileSync(join(path, file), 'utf8').includes('../session/'))).toEqual([])
  })
})
