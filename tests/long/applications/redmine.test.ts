import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { it } from 'vitest'
import { fromDebian, rubyEnvOf } from '../../support/applications/obtain.ts'
import { Browser, found, textOf } from '../../support/applications/tours/browser.ts'
import { playInRegions, playOnPlainPostgres, TOUR_MS_MAX } from '../../support/applications/tours/play.ts'
import { stepsOf } from '../../support/applications/tours/tour.ts'
import type { Step, Tour, Visit } from '../../support/applications/tours/tour.ts'

// Redmine tracks issues, with Rails. Each project is a tenant.

const VERSION = '5.0.4'
const PASSWORD = 'a-password-of-tests'
/** The ids of Redmine's default data. */
const [MANAGER, DEVELOPER, DEVELOPMENT, CLOSED] = [3, 4, 9, 5]

/** Redmine declares no foreign keys. `inspect` proposes these, so that their tables can be child tables. */
const FOREIGN_KEYS = [
  ['changes', 'changeset_id', 'changesets'],
  ['changeset_parents', 'changeset_id', 'changesets'],
  ['changesets', 'repository_id', 'repositories'],
  ['changesets_issues', 'issue_id', 'issues'],
  ['issue_relations', 'issue_from_id', 'issues'],
  ['member_roles', 'member_id', 'members'],
  ['messages', 'board_id', 'boards'],
  ['queries_roles', 'query_id', 'queries'],
  ['wiki_content_versions', 'page_id', 'wiki_pages'],
  ['wiki_contents', 'page_id', 'wiki_pages'],
  ['wiki_pages', 'wiki_id', 'wikis'],
  ['wiki_redirects', 'wiki_id', 'wikis'],
] as const
/** The advice on statements that cross the WAN adds these, as deferred keys. They hold while no subtask is in another project. */
const ADVISED_KEYS = [
  ['issues', 'parent_id', 'issues'],
  ['issues', 'root_id', 'issues'],
  ['time_entries', 'issue_id', 'issues'],
] as const

const addKeySql = ([table, column, parent]: readonly string[]): string =>
  `alter table ${table} add foreign key (${column}) references ${parent}`

/** What Debian's installation script would write. Mails are built inside the request, so an idle server sends no statements. */
const CONFIGURATION = {
  'Gemfile.local': 'gem "pg"\ngem "puma"',
  'config/additional_environment.rb': 'config.active_job.queue_adapter = :inline',
  'instances/default/config/database.yml': 'production: { adapter: postgresql }',
}
/** These are links into `/etc` and `/var`. */
const SYSTEM_LINKS = new Set(['Gemfile.lock', 'database.yml', 'instances'])

const unpacked = (): Promise<string> => fromDebian('redmine', 'redmine-pgsql', 'puma')

interface Row {
  readonly id: number
}

const as = (login: string): Record<string, string> => ({ authorization: `Basic ${btoa(`${login}:${PASSWORD}`)}` })

/** Calls the REST API as the tenant's manager, or as another user. */
const api = <T>(visit: Visit, method: string, path: string, body?: unknown, login: string = visit.tenant): Promise<T> =>
  new Browser(visit.site.port).json<T>(method, path.replace(/\?|$/, '.json$&'), body, as(login))

/** The main part of a page, without its numbers, because most of them are ids and times. */
function contentOf({ text }: { text: string }): string {
  found(/href="\/logout"/, text)
  // The notice of a step stays in the session if that step's page has failed, so the next page would show it.
  const content = found(/<div id="content">(.*)<div id="footer">/s, text).replace(
    /<div class="flash notice".*?<\/div>/s,
    '',
  )
  return textOf(content.replaceAll(/<a title="[\d/]+ [\d:]+ [AP]M".*?<\/a>/g, ''))
    .replaceAll(/(?<![\w.])\d+(?![\w.])/g, 'N')
    .replaceAll(/N:N [AP]M/g, '')
}

const project = ({ tenant }: Visit): string => `/projects/${tenant}`

const page = (name: string, path: (visit: Visit) => string): Step => ({
  name,
  isPage: true,
  play: async (visit) => contentOf(await visit.browser.get(path(visit))),
})

async function logIn(browser: Browser, username: string): Promise<string> {
  return found(/^\/my\/page/, (await browser.submit('/login', { username, password: PASSWORD })).path)
}

async function createUser(visit: Visit, login: string): Promise<number> {
  const user = { login, password: PASSWORD, firstname: login, lastname: 'Doe', mail: `${login}@example.com` }
  return (await api<{ user: Row }>(visit, 'POST', '/users', { user }, 'admin')).user.id
}

async function createIssue(visit: Visit, subject: string, more: object = {}): Promise<string> {
  const issue = { subject: `${visit.secret} ${subject}`, assigned_to_id: visit.noted('manager'), ...more }
  return String((await api<{ issue: Row }>(visit, 'POST', `${project(visit)}/issues`, { issue })).issue.id)
}

async function issues(visit: Visit): Promise<string[]> {
  const listed = await api<{ issues: { subject: string; status: { name: string }; parent?: Row }[] }>(
    visit,
    'GET',
    `${project(visit)}/issues?status_id=*`,
  )
  return listed.issues.map(({ subject, status, parent }) => `${subject}, ${status.name}, ${parent !== undefined}`)
}

async function addMember(visit: Visit, user: number, role: number, login?: string): Promise<string> {
  const body = { membership: { user_id: user, role_ids: [role] } }
  const { membership } = await api<{ membership: Row }>(visit, 'POST', `${project(visit)}/memberships`, body, login)
  return String(membership.id)
}

async function members(visit: Visit): Promise<string[]> {
  type Named = { name: string }
  const path = `${project(visit)}/memberships`
  const { memberships } = await api<{ memberships: { user: Named; roles: Named[] }[] }>(visit, 'GET', path)
  return memberships.map(({ user, roles }) => [user, ...roles].map(({ name }) => name).join(', ')).toSorted()
}

const editWiki = (visit: Visit): Promise<unknown> =>
  api(visit, 'PUT', `${project(visit)}/wiki/Wiki`, { wiki_page: { text: `${visit.secret} ${visit.tag}` } })

const steps: readonly Step[] = [
  {
    name: 'log in and out',
    async play({ site, tenant }) {
      const browser = new Browser(site.port)
      await logIn(browser, tenant)
      await browser.submit('/logout')
      return found(/^\/login/, (await browser.get('/my/page')).path)
    },
  },
  page('my page', () => '/my/page'),
  page('overview', project),
  {
    name: 'create a version',
    commitsFirst: true,
    async play(visit) {
      const version = { name: `${visit.tag} release` }
      await api(visit, 'POST', `${project(visit)}/versions`, { version })
      const { versions } = await api<{ versions: { name: string }[] }>(visit, 'GET', `${project(visit)}/versions`)
      return versions.map(({ name }) => name).toSorted()
    },
  },
  {
    name: 'create an issue',
    commitsFirst: true,
    async play(visit) {
      const created = await visit.browser.submit(`${project(visit)}/issues/new`, {
        'issue[subject]': `${visit.secret} ${visit.tag}`,
      })
      visit.note('issue', found(/^\/issues\/(\d+)/, created.path))
      return contentOf(created)
    },
  },
  {
    name: 'create a subtask',
    async play(visit) {
      await createIssue(visit, `part of ${visit.tag}`, { parent_issue_id: visit.noted('issue') })
      return issues(visit)
    },
  },
  {
    name: 'comment on an issue',
    async play(visit) {
      const path = `/issues/${visit.noted('first issue')}`
      // Comments leave the region, because their table has a polymorphic parent. The residency report must name it.
      await api(visit, 'PUT', path, { issue: { notes: `${visit.secret} ${visit.tag}` } })
      const { issue } = await api<{ issue: { journals: { notes: string }[] } }>(
        visit,
        'GET',
        `${path}?include=journals`,
      )
      return issue.journals.map(({ notes }) => notes).toSorted()
    },
  },
  {
    name: 'close an issue',
    async play(visit) {
      const id = await createIssue(visit, `done in ${visit.tag}`)
      await api(visit, 'PUT', `/issues/${id}`, { issue: { status_id: CLOSED } })
      return issues(visit)
    },
  },
  {
    name: 'log time',
    async play(visit) {
      const entry = {
        issue_id: visit.noted('first issue'),
        hours: 1.5,
        activity_id: DEVELOPMENT,
        comments: visit.secret,
      }
      return (await api<{ time_entry: { hours: number } }>(visit, 'POST', '/time_entries', { time_entry: entry }))
        .time_entry.hours
    },
  },
  page('issues', (visit) => `${project(visit)}/issues`),
  page('an issue', (visit) => `/issues/${visit.noted('first issue')}`),
  page('roadmap', (visit) => `${project(visit)}/roadmap`),
  page('spent time', (visit) => `${project(visit)}/time_entries`),
  { name: 'edit the wiki', play: editWiki },
  page('wiki', (visit) => `${project(visit)}/wiki`),
  page('activity', (visit) => `${project(visit)}/activity`),
  page('search', (visit) => `${project(visit)}/search?q=first&issues=1&wiki_pages=1`),
  {
    name: 'add a member',
    async play(visit) {
      visit.note('membership', await addMember(visit, await createUser(visit, visit.tag), DEVELOPER))
      return members(visit)
    },
  },
  {
    name: 'settings',
    isPage: true,
    // The page lists the saved queries without ORDER BY, and a copy may store them in another order.
    play: async (visit) =>
      contentOf(await visit.browser.get(`${project(visit)}/settings`))
        .split(' ')
        .toSorted(),
  },
  {
    name: 'remove a member',
    async play(visit) {
      await api(visit, 'DELETE', `/memberships/${visit.noted('membership')}`)
      return members(visit)
    },
  },
  {
    name: 'delete an issue',
    async play(visit) {
      await api(visit, 'DELETE', `/issues/${visit.noted('issue')}`)
      return issues(visit)
    },
  },
  {
    name: 'job: fetch the commits of all projects',
    play: async ({ browser }) => (await browser.get(`/sys/fetch_changesets?key=${PASSWORD}`)).text,
  },
  {
    name: 'create a tenant',
    async play(visit) {
      const body = { project: { name: `new${visit.tag}`, identifier: `new${visit.tag}`, is_public: false } }
      const created = await api<{ project: Row & { name: string } }>(visit, 'POST', '/projects', body, 'admin')
      visit.note('project', String(created.project.id))
      return created.project.name
    },
  },
  {
    name: 'delete a tenant',
    async play(visit) {
      await api(visit, 'DELETE', `/projects/${visit.noted('project')}`, undefined, 'admin')
      const again = await api(visit, 'GET', `/projects/${visit.noted('project')}`, undefined, 'admin').catch(String)
      return found(/answered 404/, JSON.stringify(again))
    },
  },
]

/** By folder. Two instances share one, and start at the same time. */
const copies = new Map<string, Promise<void>>()

async function copyTo(folder: string): Promise<void> {
  const filter = (path: string): boolean => !SYSTEM_LINKS.has(basename(path))
  await cp(join(await unpacked(), 'usr/share/redmine'), folder, { recursive: true, filter })
  await mkdir(join(folder, 'instances/default/config'), { recursive: true })
  for (const [name, text] of Object.entries(CONFIGURATION)) await writeFile(join(folder, name), text)
}

const redmine: Tour = {
  name: 'redmine',
  version: VERSION,
  tenant: 'projects',
  tables: join(import.meta.dirname, 'redmine.yaml'),
  async obtain() {
    const root = await unpacked()
    const source = await readFile(join(root, 'usr/share/redmine/lib/redmine/version.rb'), 'utf8')
    const version = source.match(/(?<=(MAJOR|MINOR|TINY) += )\d+/g)?.join('.')
    if (version !== VERSION) throw new Error(`This Debian has Redmine ${version}. Use Debian 12, which has ${VERSION}.`)
    return rubyEnvOf(root)
  },
  async configure({ url, folder }) {
    if (!copies.has(folder)) copies.set(folder, copyTo(folder))
    await copies.get(folder)
    return {
      DATABASE_URL: url.href,
      RAILS_ENV: 'production',
      RAILS_LOG_TO_STDOUT: '1',
      SECRET_KEY_BASE: PASSWORD,
      REDMINE_LANG: 'en',
      LANG: 'C.UTF-8',
    }
  },
  async migrate(site) {
    await site.run('ruby', 'bin/rails', 'db:migrate')
    const keys = [...FOREIGN_KEYS.map(addKeySql), ...ADVISED_KEYS.map((key) => `${addKeySql(key)} initially deferred`)]
    const lines = [
      `Redmine::DefaultData::Loader.load('en')`,
      `Setting.rest_api_enabled = Setting.sys_api_enabled = '1'`,
      `Setting.sys_api_key = '${PASSWORD}'`,
      `User.find_by_login('admin').update!(password: '${PASSWORD}', must_change_passwd: false)`,
      ...keys.map((sql) => `User.connection.execute('${sql}')`),
    ]
    await site.run('ruby', 'bin/rails', 'runner', lines.join('\n'))
  },
  serve: ({ port }) => ['ruby', '-S', 'puma', '--bind', `tcp://127.0.0.1:${port}`, '--threads', '1:1'],
  readyPath: '/login',
  async seed(visit) {
    const { tenant } = visit
    const body = { project: { name: tenant, identifier: tenant, is_public: false } }
    const { id } = (await api<{ project: Row }>(visit, 'POST', '/projects', body, 'admin')).project
    const manager = await createUser(visit, tenant)
    visit.note('manager', String(manager))
    await addMember(visit, manager, MANAGER, 'admin')
    visit.note('first issue', await createIssue(visit, 'first'))
    await editWiki(visit)
    await logIn(visit.browser, tenant)
    return String(id)
  },
  steps,
  // Most of these search the time entries or saved queries of all projects, or need the issue of an earlier step.
  failing: {
    'cut off': stepsOf('america', [
      'create a version',
      'create an issue',
      'create a subtask',
      'log time',
      'issues',
      'an issue',
      'spent time',
      'delete an issue',
      'job: fetch the commits of all projects',
      'delete a tenant',
    ]),
  },
}

it('Redmine works on plain PostgreSQL', () => playOnPlainPostgres(redmine), TOUR_MS_MAX)
it('Redmine works with its directory', () => playInRegions(redmine, { directory: true }), TOUR_MS_MAX)
it('Redmine is exact without a directory', () => playInRegions(redmine, { directory: false }), TOUR_MS_MAX)
