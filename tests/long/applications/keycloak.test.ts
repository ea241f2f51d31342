import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { it } from 'vitest'
import { cached } from '../../support/applications/obtain.ts'
import { Browser, found } from '../../support/applications/tours/browser.ts'
import { playInRegions, playOnPlainPostgres, TOUR_MS_MAX } from '../../support/applications/tours/play.ts'
import { stepsOf } from '../../support/applications/tours/tour.ts'
import type { Step, Tour, Visit } from '../../support/applications/tours/tour.ts'

// Keycloak manages users and logins, with Hibernate. Each realm is a tenant.

const VERSION = '26.4.7'
const PASSWORD = 'a-password-of-tests'
/** Tokens name their issuer, so all instances need one address. Nothing connects to it. */
const ADDRESS = 'http://localhost'
const DAY_SECONDS = 86_400
/** `kc.sh` starts the same class, but would leave it running if the test is killed. */
const KEYCLOAK = ['java', 'io.quarkus.bootstrap.runner.QuarkusEntryPoint']

const execute = promisify(execFile)

type Row = Readonly<Record<string, unknown>> & { readonly id: string }
type Tokens = Readonly<Record<'access_token' | 'refresh_token', string>>

const protocol = (realm: string): string => `/realms/${realm}/protocol/openid-connect`
const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` })

async function grant({ site }: Visit, realm: string, fields: Record<string, string>): Promise<Tokens> {
  return JSON.parse((await new Browser(site.port).post(`${protocol(realm)}/token`, fields)).text) as Tokens
}

async function tokenOf(visit: Visit, realm: string, username: string): Promise<string> {
  const fields = { grant_type: 'password', client_id: 'admin-cli', username, password: PASSWORD }
  return (await grant(visit, realm, fields)).access_token
}

/** Calls the API that the administration console uses, as the tenant's own administrator. */
const api = <T = Row[]>(visit: Visit, method: string, path: string, body?: unknown): Promise<T> =>
  visit.browser.json<T>(method, `/admin/realms/${visit.tenant}${path}`, body, bearer(visit.noted('token')))

/** The same, as the administrator of all realms. */
const operate = async <T>(visit: Visit, method: string, path: string, body?: unknown): Promise<T> =>
  visit.browser.json<T>(method, `/admin/realms${path}`, body, bearer(await tokenOf(visit, 'master', 'admin')))

const listed = async (visit: Visit, path: string, field: string): Promise<string[]> =>
  (await api(visit, 'GET', path)).map((row) => String(row[field])).toSorted()

const page = (name: string, path: (visit: Visit) => string, field: string): Step => ({
  name,
  isPage: true,
  play: (visit) => listed(visit, path(visit), field),
})

/** Creates an object, and notes its id under the name of its collection. @returns the names in that collection */
async function create(
  visit: Visit,
  collection: string,
  field: string,
  body: Record<string, unknown>,
): Promise<string[]> {
  await api(visit, 'POST', `/${collection}`, body)
  const created = (await api(visit, 'GET', `/${collection}`)).find((row) => row[field] === body[field])
  if (created !== undefined) visit.note(collection, created.id)
  return listed(visit, `/${collection}`, field)
}

async function remove(visit: Visit, collection: string, field: string): Promise<string[]> {
  await api(visit, 'DELETE', `/${collection}/${visit.noted(collection)}`)
  return listed(visit, `/${collection}`, field)
}

const userOf = (username: string, lastName: string): Record<string, unknown> => ({
  username,
  firstName: username,
  lastName,
  email: `${username}@example.com`,
  enabled: true,
  credentials: [{ type: 'password', value: PASSWORD }],
})

/** Where a login leads. Keycloak itself answers there. */
const returnAddress = (realm: string): string => `${ADDRESS}/realms/${realm}`

function loginPath(realm: string): string {
  const query = { client_id: 'shop', response_type: 'code', scope: 'openid', redirect_uri: returnAddress(realm) }
  return `${protocol(realm)}/auth?${new URLSearchParams(query).toString()}`
}

const steps: readonly Step[] = [
  {
    // Otherwise the later situations would be answered from memory.
    name: 'clear the caches',
    async play(visit) {
      for (const cache of ['user', 'realm']) await api(visit, 'POST', `/clear-${cache}-cache`)
    },
  },
  {
    name: 'login form',
    isPage: true,
    play: async ({ site, tenant }) =>
      found(/<title>(.*?)<\/title>/s, (await new Browser(site.port).get(loginPath(tenant))).text),
  },
  {
    name: 'log in',
    async play(visit) {
      const { site, tenant } = visit
      const { path } = await new Browser(site.port).submit(loginPath(tenant), {
        username: 'customer',
        password: PASSWORD,
      })
      const code = found(/[?&]code=([^&]+)/, path)
      const fields = { grant_type: 'authorization_code', client_id: 'shop', redirect_uri: returnAddress(tenant), code }
      const tokens = await grant(visit, tenant, fields)
      visit.note('refresh token', tokens.refresh_token)
      const headers = bearer(tokens.access_token)
      return (await visit.browser.json<Row>('GET', `${protocol(tenant)}/userinfo`, undefined, headers))['name']
    },
  },
  {
    name: 'refresh a token',
    async play(visit) {
      const fields = { grant_type: 'refresh_token', client_id: 'shop', refresh_token: visit.noted('refresh token') }
      return Object.keys(await grant(visit, visit.tenant, fields))
    },
  },
  page('sessions', (visit) => `/users/${visit.noted('customer')}/sessions`, 'username'),
  {
    name: 'log out',
    async play(visit) {
      const fields = { client_id: 'shop', refresh_token: visit.noted('refresh token') }
      await visit.browser.post(`${protocol(visit.tenant)}/logout`, fields)
      return listed(visit, `/users/${visit.noted('customer')}/sessions`, 'username')
    },
  },
  { name: 'create a user', play: (visit) => create(visit, 'users', 'username', userOf(visit.tag, visit.secret)) },
  {
    name: 'reset a password',
    async play(visit) {
      const path = `/users/${visit.noted('users')}`
      await api(visit, 'PUT', `${path}/reset-password`, { type: 'password', value: `new ${PASSWORD}`, temporary: true })
      return (await api<Row>(visit, 'GET', path))['requiredActions']
    },
  },
  {
    name: 'create and grant a role',
    async play(visit) {
      await create(visit, 'roles', 'name', { name: visit.tag, description: visit.secret })
      const path = `/users/${visit.noted('customer')}/role-mappings/realm`
      await api(visit, 'POST', path, [{ id: visit.noted('roles'), name: visit.tag }])
      return listed(visit, path, 'name')
    },
  },
  {
    name: 'create a group with a member',
    async play(visit) {
      await create(visit, 'groups', 'name', { name: visit.tag, attributes: { motto: [visit.secret] } })
      await api(visit, 'PUT', `/users/${visit.noted('customer')}/groups/${visit.noted('groups')}`)
      return listed(visit, `/groups/${visit.noted('groups')}/members`, 'username')
    },
  },
  {
    name: 'create a client',
    play(visit) {
      const config = { 'claim.name': 'motto', 'claim.value': visit.secret }
      const mapper = {
        name: 'motto',
        protocol: 'openid-connect',
        protocolMapper: 'oidc-hardcoded-claim-mapper',
        config,
      }
      const client = { clientId: visit.tag, description: visit.secret, protocolMappers: [mapper] }
      return create(visit, 'clients', 'clientId', client)
    },
  },
  page('users', () => '/users', 'username'),
  page('search', () => '/users?search=cust', 'lastName'),
  page('roles of a user', (visit) => `/users/${visit.noted('customer')}/role-mappings/realm/composite`, 'name'),
  page('groups', () => '/groups', 'name'),
  page('clients', () => '/clients', 'clientId'),
  page('client scopes', () => '/client-scopes', 'name'),
  page('login events', () => '/events?type=LOGIN', 'clientId'),
  {
    name: 'change the settings',
    async play(visit) {
      await api(visit, 'PUT', '', { displayName: `Shop ${visit.tag}` })
      return (await api<Row>(visit, 'GET', ''))['displayName']
    },
  },
  {
    name: 'job: export the realm',
    async play(visit) {
      const path = '/partial-export?exportClients=true&exportGroupsAndRoles=true'
      const { clients, groups } = await api<Record<'clients' | 'groups', Row[]>>(visit, 'POST', path)
      return [...clients.map((client) => client['clientId']), ...groups.map((group) => group['name'])]
        .map(String)
        .toSorted()
    },
  },
  { name: 'delete a user', play: (visit) => remove(visit, 'users', 'username') },
  { name: 'delete a group', play: (visit) => remove(visit, 'groups', 'name') },
  { name: 'delete a client', play: (visit) => remove(visit, 'clients', 'clientId') },
  {
    name: 'create a tenant',
    async play(visit) {
      const realm = `new${visit.tag}`
      // By default, Keycloak would spend seconds on two RSA keys.
      const components = { 'org.keycloak.keys.KeyProvider': [{ name: 'hmac', providerId: 'hmac-generated' }] }
      await operate(visit, 'POST', '', { realm, enabled: true, components })
      visit.note('realm', realm)
      return (await operate<Row>(visit, 'GET', `/${realm}`))['realm']
    },
  },
  {
    name: 'delete a tenant',
    async play(visit) {
      await operate(visit, 'DELETE', `/${visit.noted('realm')}`)
      return found(
        /answered 404/,
        JSON.stringify(await visit.browser.get(`/realms/${visit.noted('realm')}`).catch(String)),
      )
    },
  },
]

const keycloak: Tour = {
  name: 'keycloak',
  version: VERSION,
  tenant: 'realm',
  tables: join(import.meta.dirname, 'keycloak.yaml'),
  async obtain() {
    const home = await cached(`keycloak-${VERSION}`, async (cwd) => {
      const artifact = `-Dartifact=org.keycloak:keycloak-quarkus-dist:${VERSION}:tar.gz`
      const archive = `keycloak-quarkus-dist-${VERSION}.tar.gz`
      await execute('mvn', ['--batch-mode', '--quiet', 'dependency:copy', artifact, `-DoutputDirectory=${cwd}`], {
        cwd,
      })
      await execute('tar', ['--extract', '--strip-components=1', '--file', archive], { cwd })
      await rm(join(cwd, archive))
      await execute(join(cwd, 'bin/kc.sh'), ['build', '--db=postgres'])
    })
    return {
      CLASSPATH: join(home, 'lib/quarkus-run.jar'),
      JDK_JAVA_OPTIONS: [
        `-Dkc.home.dir="${home}"`,
        '-Djava.util.concurrent.ForkJoinPool.common.threadFactory=io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory',
        // A tour is too short for the optimizing compiler to pay off.
        '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx1g',
      ].join(' '),
    }
  },
  configure: ({ url, port }) => ({
    KC_DB_URL: `jdbc:postgresql://${url.host}${url.pathname}`,
    KC_DB_USERNAME: url.username,
    KC_DB_PASSWORD: url.password,
    KC_HOSTNAME: ADDRESS,
    KC_HTTP_ENABLED: 'true',
    KC_HTTP_HOST: '127.0.0.1',
    KC_HTTP_PORT: String(port),
    // The instances need not invalidate each other's caches, because each tenant uses only one of them.
    KC_CACHE: 'local',
    // Hashing would take most of the tour's time.
    KC_SPI_PASSWORD_HASHING__ARGON2__ITERATIONS: '1',
    KC_SPI_PASSWORD_HASHING__ARGON2__MEMORY: '64',
    ADMIN_PASSWORD: PASSWORD,
  }),
  migrate: (site) =>
    site.run(
      ...KEYCLOAK,
      'bootstrap-admin',
      'user',
      '--optimized',
      '--username=admin',
      '--password:env=ADMIN_PASSWORD',
    ),
  serve: () => [...KEYCLOAK, 'start', '--optimized', `--spi-scheduled-interval=${DAY_SECONDS}`],
  readyPath: '/realms/master',
  async seed(visit) {
    const { tenant: realm, secret } = visit
    await operate(visit, 'POST', '', {
      realm,
      enabled: true,
      eventsEnabled: true,
      adminEventsEnabled: true,
      accessTokenLifespan: DAY_SECONDS,
      ssoSessionIdleTimeout: DAY_SECONDS,
      ssoSessionMaxLifespan: DAY_SECONDS,
      clients: [{ clientId: 'shop', publicClient: true, redirectUris: [returnAddress(realm)] }],
      users: [
        { ...userOf('manager', secret), clientRoles: { 'realm-management': ['realm-admin'] } },
        userOf('customer', secret),
      ],
    })
    visit.note('token', await tokenOf(visit, realm, 'manager'))
    const [customer] = await api(visit, 'GET', '/users?username=customer')
    visit.note('customer', customer?.id ?? '')
    return (await api<Row>(visit, 'GET', '')).id
  },
  steps,
  // Keycloak answers a failed search for users with an empty list.
  hiddenError: /User storage provider \S+ failed during/,
  failing: {
    // A logout locks a session and its row of `offline_client_session`, which has no foreign key, and so is global.
    // Deleting a realm sends hundreds of statements that name no tenant. Each asks the other owners, and together they
    // outlast the request's time limit.
    moved: stepsOf('europe', ['log out', 'delete a tenant']),
    restricted: stepsOf('europe', ['log out', 'delete a tenant']),
    'both restricted': stepsOf('europe', ['log out', 'delete a tenant']),
    'cut off': stepsOf('america', [
      'job: export the realm',
      'delete a user',
      'delete a group',
      'delete a client',
      'create a tenant',
      'delete a tenant',
    ]),
  },
}

it('Keycloak works on plain PostgreSQL', () => playOnPlainPostgres(keycloak), TOUR_MS_MAX)
it('Keycloak works with its directory', () => playInRegions(keycloak, { directory: true }), TOUR_MS_MAX)
it('Keycloak is exact without a directory', () => playInRegions(keycloak, { directory: false }), TOUR_MS_MAX)
