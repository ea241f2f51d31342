import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { it } from 'vitest'
import { cached, pathWith } from '../../support/applications/obtain.ts'
import { Browser, found, textOf } from '../../support/applications/tours/browser.ts'
import { playInRegions, playOnPlainPostgres, TOUR_MS_MAX } from '../../support/applications/tours/play.ts'
import type { Step, Tour, Visit } from '../../support/applications/tours/tour.ts'

// Miniflux is a feed reader in Go, with handwritten SQL. Each user is a tenant.

const VERSION = 'v2.3.5'
const PROGRAM = 'miniflux.app'
const PASSWORD = 'a-password-of-tests'

/** Serves `/NAME/COUNT`, a feed with that many articles. */
const publisher = createServer((request, response) => {
  const [, name, count] = /^\/(\w+)\/(\d+)$/.exec(request.url ?? '') ?? []
  if (name === undefined) return void response.writeHead(404).end()
  const items = Array.from(
    { length: Number(count) },
    (_, at) => `<item><guid>${name}-${at}</guid><title>${name} article ${at}</title><link>${feed(name, 0)}/${at}</link>
      <pubDate>${at + 1} Jan 2026 10:00:00 GMT</pubDate><description>Text ${at} of ${name}</description>
      <enclosure url="${feed(name, 0)}/${at}.mp3" length="1" type="audio/mpeg"/></item>`,
  )
  response.end(
    `<rss version="2.0"><channel><title>${name}</title><link>${feed(name, 0)}/</link>${items.join('')}</channel></rss>`,
  )
})
await once(publisher.listen(0, '127.0.0.1').unref(), 'listening')
const feed = (name: string, count: number): string =>
  `http://127.0.0.1:${(publisher.address() as AddressInfo).port}/${name}/${count}`

interface Row {
  readonly id: number
  readonly title: string
}

const api = <T = Row>(visit: Visit, method: string, path: string, body?: unknown): Promise<T> =>
  visit.browser.json<T>(method, `/v1${path}`, body, { 'x-auth-token': visit.noted('token') })

const as = (user: string): Record<string, string> => ({ authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` })

async function articles(visit: Visit, path: string): Promise<string[]> {
  const { entries } = await api<{ entries: (Row & { status: string; starred: boolean })[] }>(visit, 'GET', path)
  return entries.map(({ title, status, starred }) => `${title}, ${status}, ${starred}`).toSorted()
}

/** The headings of a page. Without a session, Miniflux would show its login form instead. */
async function headings(browser: Browser, path: string): Promise<string[]> {
  const page = await browser.get(path)
  found(/\/logout/, page.text)
  return (page.text.match(/<h[12]\b.*?<\/h[12]>/gs) ?? []).map(textOf).toSorted()
}

const page = (name: string, path: (visit: Visit) => string): Step => ({
  name,
  isPage: true,
  play: (visit) => headings(visit.browser, path(visit)),
})

/** Miniflux's jobs log their errors, and exit with 0. */
async function job({ site }: Visit, flag: string): Promise<void> {
  const log = await site.run('sh', '-c', `${PROGRAM} ${flag} 2>&1`)
  const errors = log.match(/level=(ERROR|WARN).*/g)
  if (errors !== null) throw new Error(errors.join('\n'))
}

async function logIn(browser: Browser, username: string): Promise<string> {
  return found(/^\/unread/, (await browser.submit('/', { username, password: PASSWORD })).path)
}

async function subscribe(visit: Visit, name: string, category?: number): Promise<string> {
  const body = { feed_url: feed(name, 3), category_id: category }
  return String((await api<{ feed_id: number }>(visit, 'POST', '/feeds', body)).feed_id)
}

const steps: readonly Step[] = [
  {
    name: 'log in and out',
    async play({ site, tenant }) {
      const browser = new Browser(site.port)
      await logIn(browser, tenant)
      const csrf = found(/data-csrf-token="([^"]+)"/, (await browser.get('/unread')).text)
      await browser.post('/logout', { csrf })
      return found(/name="username"/, (await browser.get('/unread')).text)
    },
  },
  page('unread articles', () => '/unread'),
  {
    name: 'create a category',
    async play(visit) {
      const { id, title } = await api(visit, 'POST', '/categories', { title: `${visit.secret} ${visit.tag}` })
      visit.note('category', String(id))
      return title
    },
  },
  {
    name: 'subscribe',
    async play(visit) {
      visit.note('feed', await subscribe(visit, visit.secret + visit.tag, Number(visit.noted('category'))))
      return articles(visit, `/feeds/${visit.noted('feed')}/entries`)
    },
  },
  page('feeds', () => '/feeds'),
  page('categories', () => '/categories'),
  page('articles of a feed', (visit) => `/feed/${visit.noted('first feed')}/entries`),
  {
    name: 'read an article',
    async play(visit) {
      const { entries } = await api<{ entries: Row[] }>(visit, 'GET', `/feeds/${visit.noted('feed')}/entries`)
      visit.note('article', String(entries[0]?.id))
      return headings(visit.browser, `/unread/entry/${visit.noted('article')}`)
    },
  },
  {
    name: 'star an article',
    async play(visit) {
      await api(visit, 'PUT', `/entries/${visit.noted('article')}/star`)
      return articles(visit, '/entries?starred=true')
    },
  },
  page('starred articles', () => '/starred'),
  page('history', () => '/history'),
  page('search', () => '/search?q=article'),
  {
    name: 'share an article',
    async play(visit) {
      const csrf = found(/data-csrf-token="([^"]+)"/, (await visit.browser.get('/unread')).text)
      const { path, text } = await visit.browser.post(`/entry/share/${visit.noted('article')}`, { csrf })
      found(/^\/share\//, path)
      return found(/Text \d of \w+/, text)
    },
  },
  {
    name: 'edit and refresh a feed',
    async play(visit) {
      const path = `/feeds/${visit.noted('feed')}`
      await api(visit, 'PUT', path, { feed_url: feed(visit.secret + visit.tag, 5) })
      await api(visit, 'PUT', `${path}/refresh`)
      return articles(visit, `${path}/entries`)
    },
  },
  {
    name: 'mark a category as read',
    async play(visit) {
      await api(visit, 'PUT', `/categories/${visit.noted('category')}/mark-all-as-read`)
      return articles(visit, '/entries')
    },
  },
  page('settings', () => '/settings'),
  { name: 'articles by the API', isPage: true, play: (visit) => articles(visit, '/entries') },
  {
    name: 'import subscriptions',
    async play(visit) {
      const body = `<opml version="2.0"><body><outline text="${visit.secret} ${visit.tag}">
        <outline title="imported" xmlUrl="${feed(`imported${visit.tag}`, 2)}"/></outline></body></opml>`
      await visit.browser.request('/v1/import', {
        method: 'POST',
        body,
        headers: { 'x-auth-token': visit.noted('token') },
      })
      return (await api<Row[]>(visit, 'GET', '/feeds')).map(({ title }) => title).toSorted()
    },
  },
  {
    name: 'job: refresh the due feeds',
    play: (visit) => job(visit, '-refresh-feeds').then(() => articles(visit, '/entries')),
  },
  { name: 'job: clean up', play: (visit) => job(visit, '-run-cleanup-tasks').then(() => articles(visit, '/entries')) },
  {
    name: 'delete a category',
    async play(visit) {
      await api(visit, 'DELETE', `/categories/${visit.noted('category')}`)
      return articles(visit, '/entries')
    },
  },
  {
    name: 'create a tenant',
    async play(visit) {
      const username = `new${visit.tag}`
      visit.note('user', String((await api(visit, 'POST', '/users', { username, password: PASSWORD })).id))
      const browser = new Browser(visit.site.port)
      await logIn(browser, username)
      await browser.submit('/subscribe', { url: feed(username, 2) })
      return headings(browser, '/unread')
    },
  },
  {
    name: 'delete a tenant',
    async play(visit) {
      await api(visit, 'DELETE', `/users/${visit.noted('user')}`)
      const again = await api(visit, 'GET', `/users/${visit.noted('user')}`).catch(String)
      return found(/answered 404/, JSON.stringify(again))
    },
  },
]

const CLEAN_UP = ['america: job: clean up', 'europe: job: clean up']

const miniflux: Tour = {
  name: 'miniflux',
  version: VERSION,
  tenant: 'users',
  tables: join(import.meta.dirname, 'miniflux.yaml'),
  async obtain() {
    const folder = await cached(`miniflux-${VERSION}`, (GOBIN) =>
      promisify(execFile)('go', ['install', `miniflux.app/v2@${VERSION}`], { env: { ...process.env, GOBIN } }),
    )
    return { PATH: pathWith(folder) }
  },
  configure: ({ url, port }) => ({
    DATABASE_URL: `${url.href}?sslmode=disable`,
    LISTEN_ADDR: `127.0.0.1:${port}`,
    BASE_URL: `http://127.0.0.1:${port}`,
    CREATE_ADMIN: '1',
    ADMIN_USERNAME: 'admin',
    ADMIN_PASSWORD: PASSWORD,
    DISABLE_SCHEDULER_SERVICE: '1',
    // The tour's feeds are on 127.0.0.1.
    FETCHER_ALLOW_PRIVATE_NETWORKS: '1',
  }),
  migrate: (site) => site.run(PROGRAM, '-migrate'),
  serve: () => [PROGRAM],
  readyPath: '/healthcheck',
  async seed(visit) {
    const { browser, tenant: username } = visit
    const user = { username, password: PASSWORD, is_admin: true }
    const { id } = await browser.json<Row>('POST', '/v1/users', user, as('admin'))
    const key = await browser.json<{ token: string }>('POST', '/v1/api-keys', { description: 'tour' }, as(username))
    visit.note('token', key.token)
    visit.note('first feed', await subscribe(visit, visit.secret))
    await logIn(browser, username)
    return String(id)
  },
  steps,
  // Both jobs search the rows of all tenants.
  failing: {
    'both restricted': CLEAN_UP,
    'cut off': [...CLEAN_UP, 'america: job: refresh the due feeds'],
  },
}

it('Miniflux works on plain PostgreSQL', () => playOnPlainPostgres(miniflux), TOUR_MS_MAX)
it('Miniflux works with its directory', () => playInRegions(miniflux, { directory: true }), TOUR_MS_MAX)
it('Miniflux is exact without a directory', () => playInRegions(miniflux, { directory: false }), TOUR_MS_MAX)
