import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { SQLSTATE } from './sql-error.ts'

const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8')

it("the manual's table has every SQLSTATE of the proxy and of Meridian's triggers", () => {
  const [, section = ''] = /^## Errors$(.*?)^## /ms.exec(read('docs/postgres/proxy.md')) ?? []
  const listed = section.match(/^\|[^|]+/gm)?.flatMap((cell) => cell.match(/\b[\dA-Z]{5}\b/g) ?? [])
  const raised = read('packages/postgres/schema.sql')
    .match(/errcode = [^,]+/g)
    ?.flatMap((code) => code.match(/(?<=')[\dA-Z]{5}(?=')/g) ?? [])
  expect(raised).toContain('40001')
  // The agent answers the check of a delete, and the request of a mixed transaction, with codes of its own.
  const answered = ['global/reference-checker', 'mixed/coordinator', 'mixed/home-calls'].flatMap(
    (file) => read(`packages/postgres/src/${file}.ts`).match(/(?<=code: ')[\dA-Z]{5}/g) ?? [],
  )
  // The class MD is for Meridian's own processes, and reaches no client.
  const codes = [...Object.values(SQLSTATE), ...(raised ?? []), ...answered].filter((code) => !code.startsWith('MD'))
  expect(listed?.toSorted()).toEqual([...new Set(codes)].toSorted())
})
