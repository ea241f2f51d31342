import { readFileSync } from 'node:fs'
import { ALL_CHECKERS } from '@meridian/history/checkers'
import { describe, expect, it } from 'vitest'
import { MUTANTS, mutantNamed } from './registry.ts'
import { ROWS } from './rows.ts'

const ROOT = new URL('../../../../', import.meta.url)

describe('each mistake in the list of mutants', () => {
  it.each(ROWS)('is made by a mutant or a test: $mistake', ({ mutants, elsewhere = [] }) => {
    for (const name of mutants) expect(mutantNamed(name).name).toBe(name)
    for (const { file, name } of elsewhere) expect(readFileSync(new URL(file, ROOT), 'utf8')).toContain(name)
    expect(mutants.length + elsewhere.length).toBeGreaterThan(0)
  })

  it('names only checkers that exist', () => {
    const checkers = ALL_CHECKERS.map(({ name }) => name)
    for (const { killedBy } of MUTANTS) expect(checkers).toEqual(expect.arrayContaining([...killedBy]))
  })

  it('has a unique name', () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length)
  })
})
