// What a checkout offers to programs, one name per line: exports, commands, flags and error codes.
import { globSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import type { Program } from '../../packages/cli/src/index.ts'
import type { ERROR_TABLE } from '../../packages/protocol/src/index.ts'

/** These entry points serve the tests of this repository, and load only inside vitest. */
const FOR_TESTS = /^@meridian\/testkit|\/(testing|conformance)$/

/** Whether a release promises this name if it is new. Of all packages, applications can install only the client. */
export const isPromised = (name: string): boolean => !/^export (?!@meridian\/client[ /])/.test(name)

export async function namesOf(home: string): Promise<string[]> {
  const { checkoutProgram } = (await import(join(home, 'tools/checkout/program.ts'))) as {
    checkoutProgram: () => Program
  }
  const protocol = (await import(join(home, 'packages/protocol/src/index.ts'))) as { ERROR_TABLE: typeof ERROR_TABLE }
  return [
    ...(await exportsOf(home)),
    ...commandsOf(checkoutProgram(), 'meridian'),
    ...Object.entries(protocol.ERROR_TABLE).map(([code, { grpc, exit }]) => `error ${code} grpc=${grpc} exit=${exit}`),
  ]
}

async function exportsOf(home: string): Promise<string[]> {
  const lines: string[] = []
  for (const manifest of globSync(['packages/*/package.json', '{chaos,bench}/package.json'], { cwd: home })) {
    const { name, exports = {} } = JSON.parse(readFileSync(join(home, manifest), 'utf8')) as {
      readonly name: string
      readonly exports?: Readonly<Record<string, string>>
    }
    for (const [path, source] of Object.entries(exports)) {
      const entry = name + path.slice(1)
      // Files that other packages of the workspace import by their path are no interface.
      if (FOR_TESTS.test(entry) || path.includes('*')) continue
      const file = join(home, dirname(manifest), source)
      const values = Object.entries((await import(file)) as object).flatMap(([key, value]) => membersOf(key, value))
      const internal = internalsOf(file)
      const offered = [...values, ...typesOf(file)].filter((each) => !internal.includes(each.replace(/[#.].*/, '')))
      lines.push(...offered.map((each) => `export ${entry} ${each}`))
    }
  }
  return lines
}

/** The name, and for a class its methods and accessors. */
function membersOf(name: string, value: unknown): string[] {
  if (typeof value !== 'function') return [name]
  const members: string[] = []
  // Those of a base class too, unless it is one of the platform.
  for (
    let of = value;
    typeof of === 'function' && of.prototype && !(of.name in globalThis);
    of = Object.getPrototypeOf(of)
  ) {
    members.push(...Object.getOwnPropertyNames(of.prototype).filter((key) => key !== 'constructor'))
  }
  const statics = Object.getOwnPropertyNames(value).filter((key) => !['length', 'name', 'prototype'].includes(key))
  return [name, ...members.map((key) => `${name}#${key}`), ...statics.map((key) => `${name}.${key}`)]
}

const matchesIn = (file: string, pattern: RegExp): string[] =>
  [...readFileSync(file, 'utf8').matchAll(pattern)].map(([, part = '']) => part)
const namesIn = (list: string): string[] => list.match(/\w+(?=\s*(,|$))/g) ?? []
const includedBy = (file: string): string[] =>
  matchesIn(file, /^export \* from '([^']*)'/gm).map((other) => createRequire(file).resolve(other))

const internalsOf = (file: string): string[] => [
  ...matchesIn(file, /@internal \*\/\nexport (?:type )?\{([^}]*)\}/g).flatMap(namesIn),
  ...matchesIn(file, /@internal \*\/\nexport (?:async )?\w+ (\w+)/g),
  ...includedBy(file).flatMap(internalsOf),
]

/** Types do not exist at run time, so they are read from the source. */
function typesOf(file: string): string[] {
  return [
    ...matchesIn(file, /^export (?:type|interface) (\w+)/gm),
    ...matchesIn(file, /^export type \{([^}]*)\}/gm).flatMap(namesIn),
    ...includedBy(file).flatMap(typesOf),
  ]
}

function commandsOf(command: Program['commands'][number], path: string): string[] {
  const flags = command.options.flatMap(({ long, short }) => [long, short].filter((flag) => flag !== undefined))
  return [
    `command ${path}`,
    ...command.registeredArguments.map((_, at) => `command ${path} ARGUMENT-${at + 1}`),
    ...flags.map((flag) => `command ${path} ${flag}`),
    ...command.commands.flatMap((each) =>
      [each.name(), ...each.aliases()].flatMap((name) => commandsOf(each, `${path} ${name}`)),
    ),
  ]
}
