import { Argument } from 'commander'
import type { Command } from 'commander'
import type { CallsOf } from '@meridian/client'
import { AccessServiceDefinition, fromStoredSubject } from '@meridian/protocol'
import type { GrantRolesResponse } from '@meridian/protocol'
import { MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { defaultNameClaim, nameClaimWarning } from './login-claims.ts'
import { accessLines, confinedLine, identityLines, OPEN, proposalLines } from './print.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const WHO = 'client:NAME, user:NAME or group:NAME'

export function addAccess(program: Command): void {
  const group = program
    .command('access')
    .summary('Show and change who may do what.')
    .description(
      'Shows and changes who may do what. A client certificate, a person or a group of the issuer gets roles, and a role has ' +
        'permissions. Nothing else is allowed.',
    )
  withExamples(group, 'meridian access show', 'meridian access grant client:alice security-officer')
  addShow(group)
  addGrant(group)
  addRevoke(group)
  addRole(group)
  addIssuer(group)
  addApprove(group)
  addSecondPerson(group)
  addConfine(group)
}

export function addWhoami(program: Command): void {
  const command = program
    .command('whoami')
    .summary('Show who you are to the servers, and what you may do.')
    .description('Shows by which names the servers know you, your roles, and what you may do.')
    .action((_: unknown, self: Command) =>
      calling(self, async (server, { terminal }) => {
        const identity = await server.getIdentity({})
        terminal.show(
          () => identity,
          () => identityLines(identity),
        )
      }),
    )
  withExamples(command, 'meridian whoami')
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Show the roles and who has them.')
    .description('Shows who has which role, and what each role may do.')
    .action((_: unknown, self: Command) =>
      calling(self, async (server, { terminal }) => {
        const stored = await server.getAccess({})
        const grants = stored.grants.map((grant) => ({ ...grant, subject: fromStoredSubject(grant.subject) }))
        const access = { ...stored, grants }
        terminal.show(
          () => access,
          () => accessLines(access, terminal.layout),
        )
        if (access.isOpen) terminal.note(OPEN)
        const warning = access.issuer && nameClaimWarning(access.issuer)
        if (warning !== undefined) terminal.note(warning)
      }),
    )
  withExamples(command, 'meridian access show', 'meridian access show --json')
}

function addGrant(group: Command): void {
  const command = group
    .command('grant')
    .summary('Grant roles to somebody.')
    .description(
      'Grants roles to a client certificate, to a person of the issuer or to a group. In a new cluster, client:admin may do ' +
        'everything, until a client certificate is security-officer. Then it has only the roles that it was given. ROLE@REGION is a ' +
        'role for one region.',
    )
    .argument('<who>', WHO)
    .argument('<role...>', 'see: meridian access show')
    .action((subject: string, roles: string[], _: unknown, self: Command) =>
      calling(self, async (server, context) => told(context, await server.grantRoles({ subject, roles }))),
    )
  withExamples(
    command,
    'meridian access grant client:alice security-officer',
    'meridian access grant group:sre region-operator viewer',
    'meridian access grant client:bob region-operator@us-east',
  )
}

function addRevoke(group: Command): void {
  const command = group
    .command('revoke')
    .summary('Take roles from somebody.')
    .description('Takes roles from somebody. One client certificate always remains that can grant roles.')
    .argument('<who>', WHO)
    .argument('[role...]', 'default: all')
    .action((subject: string, roles: string[], _: unknown, self: Command) =>
      calling(self, async (server, context) => told(context, await server.revokeRoles({ subject, roles }))),
    )
  withExamples(command, 'meridian access revoke user:bob@example.com', 'meridian access revoke client:ci viewer')
}

function addRole(group: Command): void {
  const command = group
    .command('role')
    .summary('Create, change or delete a role.')
    .description(
      'Creates a role, or gives it other permissions. A permission is RESOURCE:ACTION, and each of them may be *. Built-in ' +
        'roles cannot be changed.',
    )
    .argument('<name>', 'the role')
    .argument('[permission...]', 'all that the role may do')
    .option('--delete', 'delete the role')
    .action((name: string, permissions: string[], options: { delete?: boolean }, self: Command) => {
      if ((permissions.length === 0) !== (options.delete ?? false)) {
        throw new MeridianError('INVALID_ARGUMENT', 'pass either permissions or --delete')
      }
      return calling(self, async (server, { terminal }) => {
        await server.setRole({ name, permissions })
        terminal.show(
          () => ({ role: name, permissions }),
          () => [permissions.length === 0 ? `${name} is deleted` : `${name}: ${permissions.join(' ')}`],
        )
      })
    })
  withExamples(command, 'meridian access role mover map:read range:transfer', 'meridian access role mover --delete')
}

function addApprove(group: Command): void {
  const command = group
    .command('approve')
    .summary('Approve what needs two persons.')
    .description(
      'Approves an operation that another person asked for. You need the permission for it too. Without an id, shows what ' +
        'waits for approval. On a terminal, it shows the operation and asks first. An approval counts once.',
    )
    .argument('[id]', 'as the other command printed it')
    .option('--yes', 'do not ask')
    .action((id: string | undefined, { yes = false }: { yes?: boolean }, self: Command) =>
      calling(self, async (server, context) => {
        const { terminal, stdin } = context
        if (id !== undefined && stdin.isTTY === true && terminal.interactive) {
          const asked = (await server.getIdentity({})).proposals.find((each) => each.id === id)
          if (asked === undefined)
            throw new MeridianError('OPERATION_UNKNOWN', `nothing waits for approval as ${printable(id)}`)
          await confirm(context, yes, printable(`${asked.by} wants to ${asked.what}.`), 'approve')
        }
        const { approved } = id === undefined ? {} : await server.approveOperation({ id })
        const proposals = approved === undefined ? (await server.getIdentity({})).proposals : [approved]
        terminal.show(
          () => ({ proposals }),
          () => proposalLines(proposals, terminal.layout),
        )
      }),
    )
  withExamples(command, 'meridian access approve', 'meridian access approve 3f9a01bc')
}

function addSecondPerson(group: Command): void {
  const command = group
    .command('second-person')
    .summary('Say whether two persons are needed.')
    .description(
      'Says whether two persons are needed to fail over or remove a region, to remove an etcd member and to restore a ' +
        'backup. They are, unless you change it.',
    )
    .addArgument(new Argument('<needed>', 'whether a second person is needed').choices(['on', 'off']))
    .action((needed: string, _: unknown, self: Command) =>
      calling(self, async (server, { terminal }) => {
        await server.setSecondPerson({ needed: needed === 'on' })
        terminal.show(
          () => ({ secondPerson: needed === 'on' }),
          () => [needed === 'on' ? 'these operations need two persons' : 'one person is enough'],
        )
      }),
    )
  withExamples(command, 'meridian access second-person off')
}

function addConfine(group: Command): void {
  const command = group
    .command('confine')
    .summary('Let a region write only its records.')
    .description(
      'Lets the servers of a region write only its own records and ranges in the global tier, so that a stolen certificate of ' +
        'one cannot change those of other regions, or the roles. They then do no takeovers and transfers, and refuse commands ' +
        'that change the whole cluster. Leave at least two regions that are not confined.',
    )
    .argument('<region>', 'the region', regionId)
    .option('--lift', 'let them write everything again')
    .action(async (region: RegionId, { lift = false }: { lift?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions', awayFrom: region })
      const server = connection.client.calls.of(AccessServiceDefinition, callOptions(context))
      const { confined } = await server.confineRegion({ region, lift })
      context.terminal.show(
        () => ({ confined }),
        () => [confinedLine(confined)],
      )
      const free = [...connection.client.router.map.global.regions.keys()].filter((each) => !confined.includes(each))
      if (free.length === 1)
        context.terminal.note(`warning: if ${free.join()} is lost, no region can take over its ranges`)
    })
  withExamples(command, 'meridian access confine ap-southeast', 'meridian access confine ap-southeast --lift')
}

interface IssuerOptions {
  readonly clientId: string
  readonly nameClaim?: string
  readonly groupsClaim?: string
  readonly trustAddresses?: boolean
  readonly delete?: boolean
}

function addIssuer(group: Command): void {
  const command = group
    .command('issuer')
    .summary('Say where people log in.')
    .description(
      'Names an issuer of OpenID Connect, such as Keycloak, Okta or Dex. People who log in there have the roles of ' +
        'user:NAME and of group:NAME for each of their groups. Servers check tokens with the keys of the issuer, which they ' +
        'store: nobody is locked out while the issuer does not answer.',
    )
    .argument('[url]', 'the URL of the issuer, exactly as in its tokens')
    .option('--client-id <id>', 'the id that Meridian has there', 'meridian')
    .option('--name-claim <claim>', 'the claim with the name of a person (default: email; oid for Microsoft Entra)')
    .option(
      '--groups-claim <claim>',
      'the claim with the groups, or a path such as realm_access.roles (default: groups)',
    )
    .option('--trust-addresses', 'accept an email without email_verified; only if nobody can choose their own there')
    .option('--delete', 'from now on only certificates count')
    .action((url: string | undefined, options: IssuerOptions, self: Command) => {
      if ((url === undefined) !== (options.delete ?? false)) {
        throw new MeridianError('INVALID_ARGUMENT', 'pass either the address of an issuer or --delete')
      }
      const { clientId, groupsClaim = '', trustAddresses: trustsAddresses = false } = options
      return calling(self, async (server, { terminal }) => {
        const present = async () => (await server.getIdentity({})).issuer
        const nameClaim = options.nameClaim ?? defaultNameClaim(url ?? '', await present())
        await server.setIssuer({ url: url ?? '', clientId, nameClaim, groupsClaim, trustsAddresses })
        if (url !== undefined && trustsAddresses && (await present())?.trustsAddresses !== true) {
          throw new MeridianError(
            'VERSION_MISMATCH',
            'the issuer is set, but this server does not know --trust-addresses: finish the upgrade, and run the command again',
          )
        }
        terminal.show(
          () => ({ issuer: url ?? null }),
          () => [url === undefined ? 'nobody can log in now' : `people log in at ${url}: meridian login`],
        )
        const warning = nameClaimWarning({ url: url ?? '', nameClaim })
        if (warning !== undefined) terminal.note(warning)
      })
    })
  withExamples(command, 'meridian access issuer https://id.example.com', 'meridian access issuer --delete')
}

type AccessServer = CallsOf<typeof AccessServiceDefinition>

async function calling(
  self: Command,
  action: (server: AccessServer, context: CommandContext) => Promise<void>,
): Promise<void> {
  const context = contextOf(self)
  await using connection = await connect(context, { need: 'nothing' })
  await action(connection.client.calls.of(AccessServiceDefinition, callOptions(context)), context)
}

function told({ terminal }: CommandContext, { grant, isOpen }: GrantRolesResponse): void {
  const { subject = '', roles = [] } = grant ?? {}
  terminal.show(
    () => ({ who: subject, roles, isOpen }),
    () => [printable(`${subject}: ${roles.join(' ') || 'no role'}`)],
  )
  if (isOpen) terminal.note(OPEN)
}
