import type { Command } from 'commander'
import type { CallOptions, Control, Expected } from '@meridian/client'
import { formatKey, keyspaceName, MeridianError, parseKey, rangeContains } from '@meridian/topology'
import type { Generation, Key, KeyspaceName } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { expectedStarts } from './expected-starts.ts'
import { meantKeys } from '../../input/integer-keys.ts'
import { boundsOf, hexOption, textOption } from './key-bounds.ts'
import type { BoundOptions } from './key-bounds.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { expectOption, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { contextOf } from '../../program/program.ts'
import { changeRanges } from '../../change/range-results.ts'
import type { Wish } from '../../change/range-results.ts'

interface ChangeOptions extends MutationOptions {
  readonly expectGeneration?: Generation
}

/** Both commands also take KEYSPACE and KEY as separate words. Their help shows only the first argument. */
const withOneArgumentShown = (command: Command, usage: string): Command =>
  command
    .usage(`[options] ${usage}`)
    .configureHelp({ visibleArguments: (self) => self.registeredArguments.slice(0, 1) })

export function addRangeSplit(group: Command): void {
  const command = withOneArgumentShown(group.command('split'), '<keyspace/key...>')
    .summary('Split ranges at keys.')
    .description('Splits a range at each key. An active range splits only at a bound between two of its shards.')
    .argument('<keyspace/key>', 'where a new range starts; with --hex or --text, the keyspace alone')
    .argument('[more...]')
    .addOption(hexOption())
    .addOption(textOption())
    .addOption(operationOption())
    .addOption(expectOption('the range that is split'))
    .action(async (first: string, more: readonly string[], options: ChangeOptions & BoundOptions, self: Command) => {
      const { keyspace, keys } = splitPoints(first, more)
      const at = [
        ...(await meantKeys(contextOf(self), keyspace, keys)),
        ...(options.hex ?? []),
        ...(options.text ?? []),
      ]
      if (at.length === 0)
        throw new MeridianError('INVALID_ARGUMENT', 'name a key to split at, for example: range split cities/FR')
      const wish: Wish = {
        keyspace,
        refusal: 'RANGE_EMPTY',
        metBy: (ranges) => {
          const wanted = new Set(at)
          const found = ranges.filter(({ start }) => wanted.has(start))
          return found.length === wanted.size ? found : undefined
        },
        text: 'a range starts at each key already',
      }
      await changeRanges(self, options, wish, async (control, operation, call) => {
        const expected = await expectedBefore(control, keyspace, at, options, call)
        return control.split(operation, keyspace, at, expected, call)
      })
    })
  withExamples(command, 'meridian range split cities/FR cities/GB', 'meridian range split sessions --hex 55,aa')
}

function splitPoints(first: string, more: readonly string[]): { keyspace: KeyspaceName; keys: readonly Key[] } {
  if (!first.includes('/')) return { keyspace: keyspaceName(first), keys: boundsOf(more) }
  const { keyspace } = parseKeyPath(first)
  const keys = [first, ...more].map((text) => {
    if (text.startsWith(`${keyspace}/`)) return parseKeyPath(text).key
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(text)} is not a key of ${keyspace}: write each key as ${keyspace}/KEY`,
    )
  })
  return { keyspace, keys }
}

export function addRangeMerge(group: Command): void {
  const command = withOneArgumentShown(group.command('merge'), '<keyspace/key>')
    .description('Merge the two ranges that meet at a key.')
    .argument('<keyspace/key>', 'the bound to remove: first key of the right range')
    .argument('[key]')
    .addOption(operationOption())
    .addOption(expectOption('the range below the key'))
    .action(async (first: string, second: string | undefined, options: ChangeOptions, self: Command) => {
      const { keyspace, key: typed }: KeyPath =
        second === undefined ? parseKeyPath(first) : { keyspace: keyspaceName(first), key: parseKey(second) }
      const [key = typed] = await meantKeys(contextOf(self), keyspace, [typed])
      const wish: Wish = {
        keyspace,
        refusal: 'RANGE_UNKNOWN',
        metBy: (ranges) => {
          const holder = ranges.find((range) => rangeContains(range, key))
          return holder === undefined || holder.start === key ? undefined : [holder]
        },
        text: `no range starts at ${formatKey(key)}`,
      }
      return changeRanges(self, options, wish, async (control, operation, call) => {
        const expected = await expectedBefore(control, keyspace, [key], options, call)
        return control.merge(operation, keyspace, key, expected, call)
      })
    })
  withExamples(command, 'meridian range merge cities/GB')
}

async function expectedBefore(
  control: Control,
  keyspace: KeyspaceName,
  at: readonly Key[],
  options: ChangeOptions,
  call: CallOptions,
): Promise<Expected[]> {
  const { expectGeneration: generation } = options
  if (generation === undefined) return []
  const { ranges } = await control.list(keyspace, false, call)
  return expectedStarts(ranges, at).map((start) => ({ start, generation }))
}
