import { rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { MeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import {
  changeContexts,
  contextName,
  knownContext,
  knownServersPath,
  loginPath,
  readContexts,
} from '../../connection/contexts-file.ts'
import type { NamedContext } from '../../connection/contexts-file.ts'
import { contextsPath } from '../../program/global-options.ts'
import type { RawOptions } from '../../program/global-options.ts'
import { contextJson, contextLines, contextPage } from './print.ts'
import { localContextOf, programOf } from '../../program/program.ts'

export function addContext(program: Command): void {
  const group = program
    .command('context')
    .summary('Name clusters, and choose the one that commands talk to.')
    .description(
      'A context is a name for a cluster: its servers and the folder of your certificate. Each has its own login. The first of ' +
        'these names the cluster of a command: --context; --server or --data; MERIDIAN_CONTEXT; MERIDIAN_DATA; the current ' +
        'context. Contexts are kept in ~/.config/meridian/contexts.json (MERIDIAN_CONTEXTS), which holds no secrets.',
    )
  withExamples(group, 'meridian context use prod', 'meridian status --context staging')
  for (const add of [addAdd, addUse, addUnset, addList, addShow, addRemove]) add(group)
}

function addAdd(group: Command): void {
  const command = group
    .command('add')
    .summary('Add a context.')
    .description(
      'Keeps --server, --tls and --nats under a name, or --data for a local cluster. Name a server of each region, so that ' +
        'commands work when one is lost. A context also remembers the servers that it has seen in the map. ' +
        'It does not connect, and does not make the context the current one.',
    )
    .argument('<name>', 'name of the context', contextName)
    .action(async (name: string, _: unknown, self: Command) => {
      const added = contextFrom(name, programOf(self).opts())
      const changed = await changeContexts(pathOf(self), ({ contexts }) => {
        const present = contexts.find((each) => each.name === name)
        if (present === undefined) return { contexts: [...contexts, added] }
        if (JSON.stringify(contextJson(present)) === JSON.stringify(contextJson(added))) return {}
        throw new MeridianError(
          'INVALID_ARGUMENT',
          `the context ${name} exists with other settings; first run: meridian context remove ${name}`,
        )
      })
      told(
        self,
        name,
        changed,
        `added ${name}; to use it: meridian context use ${name}`,
        `${name} exists with these settings`,
      )
    })
  withExamples(
    command,
    'meridian context add prod --server us1:7100 --server eu1:7100 --tls ~/prod',
    'meridian context add local --data .meridian/world',
  )
}

function contextFrom(name: string, { server = [], nats = [], tls, data, region }: RawOptions): NamedContext {
  const refuse = (text: string): never => {
    throw new MeridianError('INVALID_ARGUMENT', text)
  }
  if (data === '') refuse('--data is empty: name the folder of a cluster')
  if (server.length > 0 === (data !== undefined)) refuse('name the cluster with either --server or --data')
  if (region !== undefined)
    refuse('a context keeps no --region, because commands such as status would then show only that region')
  if (nats.map((url) => new URL(url)).some(({ username, password }) => username + password !== ''))
    refuse('a context keeps no secrets: leave the user, password or token out of --nats')
  const absolute = (path: string | undefined): string | null => (path === undefined ? null : resolve(path))
  return { name, servers: server, nats, tls: absolute(tls), data: absolute(data) }
}

function addUse(group: Command): void {
  const command = group
    .command('use')
    .description('Make a context the current one.')
    .argument('<name>', 'name of the context', contextName)
    .action(async (name: string, _: unknown, self: Command) => {
      const changed = await changeContexts(pathOf(self), (before) => ({ current: knownContext(before, name).name }))
      told(self, name, changed, `the current context is ${name}`, `the current context is ${name}`)
      const { env } = programOf(self)
      const stronger = env['MERIDIAN_CONTEXT'] ? 'MERIDIAN_CONTEXT' : 'MERIDIAN_DATA'
      if (programOf(self).globalOptions().context !== name && env[stronger] !== undefined)
        localContextOf(self).terminal.note(`warning: ${stronger} is set, and commands follow it instead`)
    })
  withExamples(command, 'meridian context use prod')
}

function addUnset(group: Command): void {
  const command = group
    .command('unset')
    .summary('Have no current context.')
    .description('Leaves no context as the current one. Commands then talk to the local cluster of "meridian up".')
    .action(async (_: unknown, self: Command) => {
      const changed = await changeContexts(pathOf(self), () => ({ current: null }))
      told(self, null, changed, 'no context is current', 'no context is current')
    })
  withExamples(command, 'meridian context unset')
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .description('List the contexts; * marks the current one.')
    .action((_: unknown, self: Command) => {
      const { terminal } = localContextOf(self)
      const file = pathOf(self)
      const all = readContexts(file)
      terminal.show(
        () => ({ file, current: all.current, contexts: all.contexts.map(contextJson) }),
        () => contextLines(all, terminal.layout),
      )
    })
  withExamples(command, 'meridian context list')
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .description('Show a context.')
    .argument('[name]', 'default: the one that a command would use here', contextName)
    .action((given: string | undefined, _: unknown, self: Command) => {
      const { context, refusal } = programOf(self).globalOptions()
      const name = given ?? context
      if (name === undefined)
        throw refusal ?? new MeridianError('INVALID_ARGUMENT', 'no context is in use here; see: meridian context list')
      const found = knownContext(readContexts(pathOf(self)), name)
      localContextOf(self).terminal.show(
        () => ({ context: contextJson(found) }),
        () => contextPage(found),
      )
    })
  withExamples(command, 'meridian context show', 'meridian context show prod')
}

function addRemove(group: Command): void {
  const command = group
    .command('remove')
    .summary('Remove a context and its login.')
    .description('Removes a context and its login. The cluster and your certificate stay as they are.')
    .argument('<name>', 'name of the context', contextName)
    .action(async (name: string, _: unknown, self: Command) => {
      const path = pathOf(self)
      // First, so that a later context of this name never finds them.
      for (const pathOfOwn of [loginPath, knownServersPath]) await rm(pathOfOwn(path, name), { force: true })
      const changed = await changeContexts(path, ({ current, contexts }) => ({
        current: current === name ? null : current,
        contexts: contexts.filter((each) => each.name !== name),
      }))
      told(self, name, changed, `removed ${name}`, `there is no context ${name}`)
    })
  withExamples(command, 'meridian context remove staging')
}

const pathOf = (self: Command): string => contextsPath(programOf(self).env)

function told(self: Command, name: string | null, changed: boolean, done: string, already: string): void {
  localContextOf(self).terminal.show(
    () => ({ name, already: !changed }),
    () => [changed ? done : `nothing to do: ${already}`],
  )
}
