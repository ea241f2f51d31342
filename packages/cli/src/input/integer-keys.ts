import type { Command } from 'commander'
import { asIntegerKey, EMPTY_KEY, isMeridianError, isShortNumber } from '@meridian/topology'
import type { Key, KeyspaceName } from '@meridian/topology'
import { connect } from '../connection/connection.ts'
import { persistently } from '../change/following.ts'
import type { KeyPath } from './key-path.ts'
import { contextOf } from '../program/program.ts'
import type { CommandContext } from '../program/program.ts'

/** They read and write values, which only the reference node has. */
const DATA_COMMANDS: ReadonlySet<string> = new Set(['get', 'put', 'delete', 'scan'])

/** The keys that a person means: in a keyspace of integers, `42` is the key with leading zeros. Only such a key costs a call. */
export async function meantKeys(
  context: CommandContext,
  keyspace: KeyspaceName,
  keys: readonly Key[],
): Promise<readonly Key[]> {
  if (!keys.some(isShortNumber) || !(await hasIntegerKeys(context, keyspace))) return keys
  return keys.map(asIntegerKey)
}

async function hasIntegerKeys(context: CommandContext, keyspace: KeyspaceName): Promise<boolean> {
  await using connection = await connect(context, { need: 'nothing' })
  const call = { timeoutMs: context.options.timeoutMs, signal: context.signal }
  // The server's own view answers without the global tier. It may lack a keyspace that is new.
  for (const local of [true, false]) {
    try {
      const range = await persistently(context, () =>
        connection.client.control.lookup(keyspace, EMPTY_KEY, local, call),
      )
      return range.integerKeys === true
    } catch (error) {
      if (isMeridianError(error, 'KEYSPACE_UNKNOWN')) continue
      if (!isMeridianError(error, 'FORBIDDEN')) throw error
      context.terminal.note('the key is taken as text: to tell whether it is an integer needs the permission map:read')
      break
    }
  }
  return false
}

const isKeyPath = (value: unknown): value is KeyPath =>
  typeof value === 'object' && value !== null && 'keyspace' in value && 'key' in value

/** Applies `meantKeys` to every argument and option that `parseKeyPath` has read, before its command runs. */
export function readIntegerKeys(program: Command): void {
  program.hook('preAction', async (_, command) => {
    if (command.parent === program && DATA_COMMANDS.has(command.name())) return
    const given: readonly unknown[] = [...command.processedArgs, ...Object.values(command.opts())]
    for (const path of given.filter(isKeyPath)) {
      const [key] = await meantKeys(contextOf(command), path.keyspace, [path.key])
      if (key !== path.key) Object.assign(path, { key, integerKeys: true })
    }
  })
}
