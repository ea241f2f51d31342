import { execFile } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { it } from 'vitest'
import { cached } from '../../support/applications/obtain.ts'
import { Browser, found, textOf } from '../../support/applications/tours/browser.ts'
import type { Answer } from '../../support/applications/tours/browser.ts'
import { playInRegions, playOnPlainPostgres, TOUR_MS_MAX } from '../../support/applications/tours/play.ts'
import { stepsOf } from '../../support/applications/tours/tour.ts'
import type { Site, Step, Tour, Visit } from '../../support/applications/tours/tour.ts'

// pretalx organizes conferences, and is written with Django. An organiser is a tenant, and has teams and events.

const VERSION = '2025.2.2'
const PACKAGES = [`pretalx[postgres]==${VERSION}`, 'django==5.2.20', 'gunicorn==23.0.0']
const PASSWORD = 'a-long-password-of-tours-71'
const YEAR = new Date().getFullYear() + 1

/** The tour needs no built assets, mail server or slow hashes, and all instances accept the same sessions. */
const SETTINGS = `from pretalx.settings import *
SECRET_KEY = "a-secret-of-tests"
EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher", *PASSWORD_HASHERS]
VITE_DEV_MODE = True
STORAGES["staticfiles"] = {"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}
`

/** The dry run of a restriction advises these, because pretalx finds its rows without regard to case. */
const INDEXES = `create unique index on event_event (upper(slug));
create unique index on submission_submission (upper(code));
create unique index on event_organiser (upper(slug));
create unique index on event_teaminvite (upper(token))`

const python = (site: Site, code: string): Promise<string> =>
  site.run('python3', '-c', `import django; django.setup()\nfrom pretalx.person.models import User\n${code}`)

/** The names that a page shows. Every name that the tour gives contains that of its tenant. */
const names = ({ text }: Answer): string[] => [...new Set(textOf(text).match(/\w*(america|europe)\w*/g))].toSorted()

/** Fails unless the page reports a success, because pretalx shows some errors with the status 200. */
function confirmed(answer: Answer): string[] {
  const [errors, isConfirmed] = [/alert-danger|is-invalid/.exec(answer.text), answer.text.includes('alert-success')]
  if (errors === null && isConfirmed) return names(answer)
  throw new Error(`${answer.path} reports no success: ${textOf(answer.text.slice(errors?.index)).slice(0, 700)}`)
}

/** The organisers' pages of the tenant's first event. */
const orga = ({ tenant }: Visit, path = ''): string => `/orga/event/${tenant}/${path}`
const proposal = (visit: Visit, path = ''): string => orga(visit, `submissions/${visit.noted('proposal')}/${path}`)

function page(name: string, path: (visit: Visit) => string, reader: 'organiser' | 'public' = 'organiser'): Step {
  return {
    name,
    isPage: true,
    async play(visit) {
      const answer = await (reader === 'public' ? new Browser(visit.site.port) : visit.browser).get(path(visit))
      if (answer.path !== path(visit)) throw new Error(`${path(visit)} leads to ${answer.path}`)
      return names(answer)
    },
  }
}

async function logIn(browser: Browser, user: string): Promise<Answer> {
  const answer = await browser.submit('/orga/login/', { login_email: `${user}@example.org`, login_password: PASSWORD })
  found(/^\/orga\/(?!login)/, answer.path)
  return answer
}

const signUp = (browser: Browser, at: string | Answer, name: string): Promise<Answer> =>
  browser.submit(at, {
    register_name: name,
    register_email: `${name}@example.org`,
    register_password: PASSWORD,
    register_password_repeat: PASSWORD,
  })

async function createEvent(browser: Browser, organiser: string, slug: string): Promise<string[]> {
  let at = await browser.get('/orga/event/new/')
  const id = found(new RegExp(`<option[^>]*value="?(\\d+)[^>]*>\\s*${organiser}\\b`), at.text)
  for (const fields of [
    { 'initial-organiser': id, 'initial-locales': 'en' },
    { 'basics-slug': slug, 'basics-name_0': `event${slug}`, 'basics-email': 'team@example.org' },
    { 'timeline-date_from': `${YEAR}-06-01`, 'timeline-date_to': `${YEAR}-06-02` },
    { 'display-header_pattern': 'plain' },
  ])
    at = await browser.submit(at, fields)
  // The last step offers to copy another event, if there is one.
  if (at.path === '/orga/event/new/') at = await browser.submit(at, { 'copy-copy_from_event': '' })
  return [found(new RegExp(`^/orga/event/${slug}/`), at.path)]
}

const submit: Step = {
  name: 'sign up and submit a proposal',
  async play(visit) {
    const speaker = new Browser(visit.site.port)
    let at = await speaker.submit(`/${visit.tenant}/submit/`, { title: `talk${visit.tag}`, abstract: 'An abstract' })
    at = await signUp(speaker, at, `speaker${visit.tag}`)
    at = await speaker.submit(at, { biography: 'A biography' })
    visit.note('proposal', found(/\/me\/submissions\/([A-Z\d]{6})\//, at.text))
    return names(at)
  },
}

const accept: Step = {
  name: 'accept and confirm a proposal',
  async play(visit) {
    await visit.browser.submit(proposal(visit, 'accept'))
    await visit.browser.submit(proposal(visit, 'confirm'))
    const listed = await visit.browser.get(orga(visit, 'submissions/?state=confirmed'))
    found(new RegExp(`talk${visit.tag}`), listed.text)
    return names(listed)
  },
}

const schedule: Step = {
  name: 'schedule a talk in a new room',
  async play(visit) {
    const room = `${visit.secret}room${visit.tag}`
    confirmed(await visit.browser.submit(orga(visit, 'schedule/rooms/new/'), { name_0: room }))
    const form = await visit.browser.get(orga(visit, `schedule/quick/${visit.noted('proposal')}/`))
    const id = found(new RegExp(`<option[^>]*value="?(\\d+)[^>]*>\\s*${room}`), form.text)
    return confirmed(await visit.browser.submit(form, { room: id, start_time: '10:00' }))
  },
}

const release: Step = {
  name: 'release the schedule',
  async play(visit) {
    const form = await visit.browser.get(orga(visit, 'schedule/release'))
    await visit.browser.submit(form, { version: visit.tag })
    const changes = await visit.browser.get(`/${visit.tenant}/schedule/changelog/`)
    found(new RegExp(`Version ${visit.tag}`), textOf(changes.text))
    return names(changes)
  },
}

const steps: readonly Step[] = [
  {
    name: 'log in and out',
    async play({ site, tenant }) {
      const browser = new Browser(site.port)
      const start = await logIn(browser, tenant)
      await browser.post('/orga/logout/', {
        csrfmiddlewaretoken: found(/csrfmiddlewaretoken[^>]*value="?(\w+)/, start.text),
      })
      return [names(start), found(/^\/orga\/login/, (await browser.get('/orga/event/')).path)]
    },
  },
  page('my events', () => '/orga/event/'),
  page('dashboard of an event', (visit) => orga(visit)),
  page('call for proposals', ({ tenant }) => `/${tenant}/cfp`, 'public'),
  submit,
  page('proposals', (visit) => orga(visit, 'submissions/')),
  page('a proposal', (visit) => orga(visit, `submissions/${visit.noted('first proposal')}/`)),
  {
    name: 'edit a proposal',
    async play(visit) {
      await visit.browser.submit(proposal(visit), { abstract: `${visit.secret}abstract` })
      return found(/\w+abstract\b/, textOf((await visit.browser.get(proposal(visit))).text))
    },
  },
  {
    name: 'comment on a proposal',
    play: async (visit) =>
      confirmed(await visit.browser.submit(proposal(visit, 'comments/'), { text: `${visit.secret}comment` })),
  },
  accept,
  page('outbox', (visit) => orga(visit, 'mails/outbox/')),
  {
    name: 'send the outbox',
    play: async (visit) => confirmed(await visit.browser.submit(orga(visit, 'mails/outbox/send'))),
  },
  schedule,
  release,
  page('public schedule', ({ tenant }) => `/${tenant}/schedule/nojs`, 'public'),
  page('public talk', (visit) => `/${visit.tenant}/talk/${visit.noted('first proposal')}/`, 'public'),
  page('speakers', (visit) => orga(visit, 'speakers/')),
  page('search', () => '/orga/nav/typeahead/?query=talk'),
  page('teams', ({ tenant }) => `/orga/organiser/${tenant}/teams/`),
  {
    name: 'invite a colleague, who signs up',
    async play(visit) {
      const name = `colleague${visit.tag}`
      const team = `/orga/organiser/${visit.tenant}/teams/${visit.noted('team')}/`
      const invited = await visit.browser.submit(team, { 'invite-email': `${name}@example.org`, form: 'invite' })
      const link =
        [...invited.text.matchAll(/\/orga\/invitation\/\w+/g)].at(-1)?.[0] ?? found(/invitation\//, invited.text)
      const welcome = await signUp(new Browser(visit.site.port), link, name)
      found(/part of the team/, welcome.text)
      return names(welcome)
    },
  },
  {
    name: 'job: periodic tasks',
    async play({ site }) {
      // The job logs the errors of its tasks, and exits with 0.
      const log = await site.run('sh', '-c', 'python3 -m pretalx runperiodic 2>&1')
      if (log.includes('Traceback')) throw new Error(log.match(/^(django\.db|psycopg).*/gm)?.join('\n') ?? log)
    },
  },
  { name: 'create an event', play: ({ browser, tenant, tag }) => createEvent(browser, `organiser${tenant}`, tag) },
  {
    name: 'create a tenant',
    async play(visit) {
      const [admin, slug] = [new Browser(visit.site.port), `new${visit.tag}`]
      await logIn(admin, 'admin')
      await admin.submit('/orga/organiser/new', { slug, name_0: slug })
      const event = await createEvent(admin, slug, slug)
      // The oracle skips a failed step, so it lacks an organiser whose event was refused.
      visit.note('organiser', slug)
      return event
    },
  },
  {
    name: 'delete a tenant',
    async play(visit) {
      const [admin, slug] = [new Browser(visit.site.port), visit.noted('organiser')]
      await logIn(admin, 'admin')
      return found(/have been deleted/, (await admin.submit(`/orga/organiser/${slug}/settings/delete/`)).text)
    },
  },
]

/** The job and the administrator's first page list the events of all tenants. */
const OF_ALL_TENANTS = ['job: periodic tasks', 'create a tenant', 'delete a tenant']
/** These check that a new code or name is unused in every region, or need the proposal that the first one submits. */
const NEED_EUROPE = [
  'sign up and submit a proposal',
  'edit a proposal',
  'comment on a proposal',
  'accept and confirm a proposal',
  'schedule a talk in a new room',
  'invite a colleague, who signs up',
  'create an event',
]

const pretalx: Tour = {
  name: 'pretalx',
  version: VERSION,
  tenant: 'event_organiser',
  tables: join(import.meta.dirname, 'pretalx.yaml'),
  async obtain() {
    const folder = await cached(`pretalx-${VERSION}`, (to) =>
      promisify(execFile)('python3', ['-m', 'pip', 'install', `--target=${to}`, ...PACKAGES]),
    )
    return { PYTHONPATH: `${folder}:.`, PYTHONUNBUFFERED: '1' }
  },
  configure({ url, port, folder }) {
    // Another instance may be reading the file.
    const file = join(folder, 'tour_settings.py')
    if (!existsSync(file)) writeFileSync(file, SETTINGS)
    return {
      DJANGO_SETTINGS_MODULE: 'tour_settings',
      PRETALX_DATA_DIR: join(folder, `data-${port}`),
      PRETALX_SITE_URL: `http://127.0.0.1:${port}`,
      PRETALX_DB_TYPE: 'postgresql',
      PRETALX_DB_HOST: url.hostname,
      PRETALX_DB_PORT: url.port,
      PRETALX_DB_USER: url.username,
      PRETALX_DB_PASS: url.password,
      PRETALX_DB_NAME: url.pathname.slice(1),
    }
  },
  async migrate(site) {
    await site.run('python3', '-m', 'pretalx', 'migrate')
    // The update check would call pretalx's makers.
    await python(
      site,
      `from django.db import connection
from pretalx.common.models.settings import GlobalSettings
connection.cursor().execute("""${INDEXES}""")
GlobalSettings().settings.update_check_enabled = False
User.objects.create_user(email="admin@example.org", name="admin", password="${PASSWORD}", is_administrator=True)`,
    )
  },
  serve: ({ port }) => ['python3', '-m', 'gunicorn', '--timeout=0', `--bind=127.0.0.1:${port}`, 'pretalx.wsgi'],
  readyPath: '/orga/login/',
  async seed(visit) {
    const { browser, site, tenant } = visit
    const created = await python(
      site,
      `from pretalx.event.utils import create_organiser_with_team
user = User.objects.create_user(email="${tenant}@example.org", name="owner${tenant}", password="${PASSWORD}")
organiser, team = create_organiser_with_team(name="organiser${tenant}", slug="${tenant}", users=[user])
print("organiser", organiser.pk, "team", team.pk)`,
    )
    visit.note('team', found(/team (\d+)/, created))
    await logIn(browser, tenant)
    await createEvent(browser, `organiser${tenant}`, tenant)
    confirmed(await browser.submit(orga(visit, 'live'), { action: 'activate' }))
    // The rounds must not find this proposal under the name of their own.
    let code = ''
    const first: Visit = { ...visit, note: (_, value) => void (code = value), noted: () => code }
    for (const step of [submit, accept, schedule, release]) await step.play(first)
    visit.note('first proposal', code)
    return found(/organiser (\d+)/, created)
  },
  steps,
  failing: {
    'both restricted': [...stepsOf('america', OF_ALL_TENANTS), ...stepsOf('europe', OF_ALL_TENANTS)],
    'cut off': stepsOf('america', [...OF_ALL_TENANTS, ...NEED_EUROPE]),
  },
}

it('pretalx works on plain PostgreSQL', () => playOnPlainPostgres(pretalx), TOUR_MS_MAX)
it('pretalx works with its directory', () => playInRegions(pretalx, { directory: true }), TOUR_MS_MAX)
it('pretalx is exact without a directory', () => playInRegions(pretalx, { directory: false }), TOUR_MS_MAX)
