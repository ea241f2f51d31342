import type { Command } from 'commander'
import { readFileUpTo } from '@meridian/loop'
import { EXIT_CODES, WebhookServiceDefinition } from '@meridian/protocol'
import type { Webhook } from '@meridian/protocol'
import { formatMs, MeridianError, messageOf, typedText } from '@meridian/topology'
import { sinceMs } from '../audit/logs.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { typesText, webhookJson, webhookLines } from './print.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { readValue } from '../../input/stdin-value.ts'
import { addTypes, TYPE_HELP } from './events.ts'
import { callOptions } from '../../change/range-results.ts'

const SECRET_FILE = [
  '--secret-file <path>',
  'use the secret in this file, or on stdin for "-"; default: a new one',
] as const
const REPEATED_ID = "the id of the webhook's last change does not repeat that change"
const SECRET_FILE_BYTES_MAX = 4096
const OVERLAP_MS_MAX = 7 * 86_400_000
/** The server waits 15 s for a receiver. */
const TEST_TIMEOUT_MS_MIN = 20_000

interface ChangeOptions extends MutationOptions {
  readonly secretFile?: string
  readonly dryRun?: boolean
}

interface SetOptions extends ChangeOptions {
  readonly type?: readonly string[]
  readonly allowHttp?: boolean
  readonly skipPending?: boolean
}

const service = (context: CommandContext, { client }: Connection) =>
  client.calls.of(WebhookServiceDefinition, callOptions(context))

export function addWebhooks(program: Command): void {
  const group = program
    .command('webhooks')
    .summary('Send events to a pager or another program.')
    .description('Manages the addresses to which the cluster posts its events: signed, in order, and at least once.')
  withExamples(group, 'meridian webhooks set pager https://pager.example.com/meridian', 'meridian webhooks list')
  for (const add of [addList, addSet, addTest, addRotate, addRemove]) add(group)
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('List the webhooks and the state of their deliveries.')
    .description('Lists the webhooks with their pending events, and says why deliveries fail. It shows no secret.')
    .action(async (_: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { webhooks } = await persistently(context, () => service(context, connection).listWebhooks({}))
      context.terminal.show(
        () => ({ webhooks: webhooks.map(webhookJson) }),
        () => webhookLines(webhooks, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian webhooks list --json')
}

function addSet(group: Command): void {
  const command = group
    .command('set')
    .summary('Create a webhook, or change its address and types.')
    .description(
      'Creates a webhook, which gets the events from now on, and prints its secret once. For a webhook that exists, it ' +
        'replaces the address and the types, keeps the secret, and tries the pending events again at once.',
    )
    .argument('<name>', 'name of the webhook')
    .argument('<url>', 'address of the receiver')
    .option('--type <type>', `${TYPE_HELP}; default: all`, addTypes)
    .option(...SECRET_FILE)
    .option('--allow-http', 'accept an address without TLS on another machine')
    .option('--skip-pending', 'give up the events that are not delivered yet')
    .option('--dry-run', 'only check the request')
    .addOption(operationOption(REPEATED_ID))
    .action(async (name: string, url: string, options: SetOptions, self: Command) => {
      const context = contextOf(self)
      const { type = [], allowHttp = false, skipPending = false } = options
      const { webhook, created, secret } = await change(context, options, (connection, common) =>
        service(context, connection).setWebhook({ name, url, types: [...type], allowHttp, skipPending, ...common }),
      )
      const verb = `${options.dryRun === true ? 'would be ' : ''}${created ? 'created' : 'changed'}`
      const line = `webhook ${name} ${verb}: ${webhook?.url}, types: ${webhook && typesText(webhook)}`
      showChange(context, options, { webhook, secret }, line, { created })
    })
  withExamples(
    command,
    'meridian webhooks set pager https://example.com/hook --type "region.*"',
    'meridian webhooks set dns https://example.com/dns --secret-file dns.secret',
  )
}

function addRotate(group: Command): void {
  const command = group
    .command('rotate')
    .summary('Give a webhook a new secret.')
    .description(
      'Gives a webhook a new secret, and prints it once. For a while, requests are signed with the old secret too, so the ' +
        'receiver can change at any moment of that time.',
    )
    .argument('<name>', 'name of the webhook')
    .option(...SECRET_FILE)
    .option('--overlap <duration>', 'how long the old secret also signs: 0 to 7d (default: 24h)', parseOverlap)
    .option('--dry-run', 'only check the request')
    .addOption(operationOption(REPEATED_ID))
    .action(async (name: string, options: ChangeOptions & { readonly overlap?: number }, self: Command) => {
      const context = contextOf(self)
      const changed = await change(context, options, (connection, common) =>
        service(context, connection).rotateWebhookSecret({ name, overlapMs: options.overlap, ...common }),
      )
      const until = changed.webhook && webhookJson(changed.webhook).oldSecretUntil
      const old = until
        ? `the one that it replaces also signs until ${until}, and no older one does`
        : 'the old one signs no more'
      showChange(
        context,
        options,
        changed,
        `webhook ${name} ${options.dryRun === true ? 'would get' : 'has'} a new secret; ${old}`,
      )
    })
  withExamples(command, 'meridian webhooks rotate pager', 'meridian webhooks rotate pager --overlap 0')
}

function addTest(group: Command): void {
  const command = group
    .command('test')
    .summary('Send a test event to a webhook.')
    .description(
      'Lets one server post a signed event of the type webhook.test, and shows the answer. Any region may deliver, so ' +
        'repeat it with each --region. Exits with 6 if the receiver does not accept it.',
    )
    .argument('<name>', 'name of the webhook')
    .action(async (name: string, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const call = { signal: context.signal, timeoutMs: Math.max(context.options.timeoutMs, TEST_TIMEOUT_MS_MIN) }
      const tested = await connection.client.calls.of(WebhookServiceDefinition, call).testWebhook({ name })
      const { delivered, status, error, tookMs, server } = tested
      const outcome = delivered ? `delivered: the receiver answered ${status}` : `not delivered: ${error}`
      context.terminal.show(
        () => ({ name, delivered, status, error: delivered ? null : error, tookMs, server }),
        () => [printable(`${outcome} (from ${server}, after ${formatMs(tookMs)})`)],
      )
      if (!delivered) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian webhooks test pager --region eu-west')
}

function addRemove(group: Command): void {
  const command = group
    .command('remove')
    .summary('Remove a webhook.')
    .description('Removes a webhook and its secret. Its pending events are not delivered.')
    .argument('<name>', 'name of the webhook')
    .option('--dry-run', 'only show whether it would be removed')
    .action(async (name: string, { dryRun = false }: ChangeOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { removed } = await service(context, connection).removeWebhook({ name, validateOnly: dryRun })
      context.terminal.show(
        () => ({ name, removed, dryRun }),
        () => [
          removed
            ? `webhook ${name} ${dryRun ? 'would be ' : ''}removed`
            : `nothing to do: there is no webhook ${name}`,
        ],
      )
      if (dryRun) context.terminal.note(DRY_RUN_NOTE)
    })
  withExamples(command, 'meridian webhooks remove pager')
}

function parseOverlap(text: string): number {
  const ms = /^0[smhd]?$/.test(text) ? 0 : sinceMs(text)
  if (ms > OVERLAP_MS_MAX) throw new MeridianError('INVALID_ARGUMENT', '--overlap is longer than 7 days')
  return ms
}

async function change<T>(
  context: CommandContext,
  options: ChangeOptions,
  send: (connection: Connection, common: { secret: string; operation: string; validateOnly: boolean }) => Promise<T>,
): Promise<T> {
  const secret = options.secretFile === undefined ? '' : await readSecret(context, options.secretFile)
  await using connection = await connect(context, { need: 'nothing' })
  const ask = (operation: string): Promise<T> =>
    persistently(context, () => send(connection, { secret, operation, validateOnly: options.dryRun === true }))
  return options.dryRun === true ? await ask('') : (await mutate(context, options, ask)).result
}

/** No option takes the secret itself: other users of the machine can see a command line. */
async function readSecret({ stdin, signal }: CommandContext, path: string): Promise<string> {
  const bytes = await (path === '-' ? readValue(stdin, signal) : readFileUpTo(path, SECRET_FILE_BYTES_MAX)).catch(
    (error: unknown) => {
      signal.throwIfAborted()
      throw new MeridianError('INVALID_ARGUMENT', `cannot read the secret from ${path}: ${messageOf(error)}`)
    },
  )
  const secret = typedText(Buffer.from(bytes), path === '-' ? 'stdin' : path).trim()
  if (secret === '') throw new MeridianError('INVALID_ARGUMENT', `${path === '-' ? 'stdin' : path} holds no secret`)
  return secret
}

function showChange(
  { terminal }: CommandContext,
  { dryRun = false }: ChangeOptions,
  { webhook, secret }: { readonly webhook: Webhook | undefined; readonly secret: string },
  line: string,
  more: object = {},
): void {
  terminal.show(
    () => ({ webhook: webhook && webhookJson(webhook), ...more, secret: secret === '' ? null : secret, dryRun }),
    () => [printable(line), ...(secret === '' ? [] : [`secret: ${secret}`])],
  )
  if (secret !== '') terminal.note('give the secret to the receiver now: it cannot be read later')
  if (dryRun) terminal.note(DRY_RUN_NOTE)
}
