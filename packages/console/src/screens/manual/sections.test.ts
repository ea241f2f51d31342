import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { IMPAIRMENTS } from '../../../../region-server/src/region-health/impairments.ts'
import { placeOf, sectionOf } from './sections.ts'

const RUNBOOKS = 'operating/runbooks.md'
const read = (page) => readFileSync(join(import.meta.dirname, '../../../../../docs', page), 'utf8')

it('the console has the section of every problem, and of every link in a runbook', () => {
  const links = [...read(RUNBOOKS).matchAll(/\]\(([^)]+)\)/g)].map(([, link]) => link)
  expect(links.length).toBeGreaterThan(20)
  for (const link of [...Object.values(IMPAIRMENTS).map(([, place]) => `../${place}`), ...links]) {
    const [page, anchor] = placeOf(link, RUNBOOKS)?.split('#') ?? []
    expect(page, link).toBeDefined()
    const { title, pageTitle } = sectionOf(read(page), anchor ?? '')
    expect(title === pageTitle, link).toBe(anchor === undefined)
  }
})

it('a section ends at the next heading of its level', () => {
  const { tokens, ...titles } = sectionOf('# A\n## MeridianNodeDown\nb\n### C\nd\n## E\nf', 'meridiannodedown')
  expect(titles).toEqual({ pageTitle: 'A', title: 'Node down' })
  expect(tokens.map(({ text }) => text)).toEqual(['b', 'C', 'd'])
})

it.each(['https://example.org/docs/a.md', '../internals/jobs.md', '../../README.md', 'javascript:a.md'])(
  '%s is no page of the console',
  (link) => expect(placeOf(link, RUNBOOKS)).toBeUndefined(),
)
