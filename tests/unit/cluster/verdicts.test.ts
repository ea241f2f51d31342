import { readFileSync } from 'node:fs'
import type { Program } from '@meridian/cli'
import { expect, test } from 'vitest'
import { COMMANDS, UNASKED_COMMANDS } from '../../support/verdicts/commands.ts'
import type { Question, Unasked } from '../../support/verdicts/question.ts'
import { ROUTES, UNASKED_ROUTES } from '../../support/verdicts/routes.ts'
import { SCREENS, UNASKED_SCREENS } from '../../support/verdicts/screens.ts'
import { meridianProgram } from '../../../packages/server/src/program.ts'

// postgres/verdicts.test.ts asks the questions of support/verdicts/. This test finds what has no entry there.

interface Offered {
  readonly name: string
  /** Matches the questions about it. */
  readonly pattern: RegExp
  readonly hasDryRun: boolean
}

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const namesIn = (list: string): string[] => list.split(/,\s+/).filter((name) => name !== '')

function commandsOf(parent: Program, prefix = ''): Offered[] {
  return parent.commands.flatMap((command) => {
    const name = prefix + command.name()
    const isGroup = command.commands.length > 0
    const pattern = new RegExp(isGroup ? `^${name}( -|$)` : `^${name}( |$)`)
    const hasDryRun = command.options.some(({ long }) => long === '--dry-run')
    const own = isGroup && command.options.length === 0 ? [] : [{ name, pattern, hasDryRun }]
    return [...own, ...commandsOf(command, `${name} `)]
  })
}

function routes(): Offered[] {
  const { paths } = JSON.parse(read('proto/openapi.json')) as {
    paths: Record<string, Record<string, { operationId: string }>>
  }
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, described]) => ({
      name: described.operationId,
      pattern: new RegExp(`^${method.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, '[^/:? ]+')}([? ]|$)`),
      hasDryRun: /validateOnly"/i.test(JSON.stringify(described)),
    })),
  )
}

/** Node cannot load JSX. */
const screens = (): Offered[] =>
  [...read('packages/console/src/shell/screens.tsx').matchAll(/path: '(.*?)'/g)].map(([, path]) => ({
    name: `/${path}`,
    pattern: new RegExp(`^/${path}(/|$)`),
    hasDryRun: false,
  }))

test.each<[string, readonly Offered[], readonly Question[], Unasked]>([
  ['command', commandsOf(meridianProgram()), COMMANDS, UNASKED_COMMANDS],
  ['route', routes(), ROUTES, UNASKED_ROUTES],
  ['screen', screens(), SCREENS, UNASKED_SCREENS],
])(
  'each %s is asked under faults, or has a reason why not',
  (_, offered, questions, { acts, records, elsewhere, twins = '' }) => {
    const unasked = offered.filter(({ pattern }) => !questions.some(([line]) => pattern.test(line)))
    expect(unasked.map(({ name }) => name).toSorted()).toEqual(
      [acts, records, elsewhere, twins].flatMap(namesIn).toSorted(),
    )
    expect(unasked.filter(({ name, hasDryRun }) => hasDryRun && namesIn(acts).includes(name))).toEqual([])
  },
)
