import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { expect, it } from 'vitest'

const ROOT = new URL('../..', import.meta.url).pathname

/** Files that a clone has, or will have after the next commit. A link to an ignored file works on one machine only. */
const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
  cwd: ROOT,
  encoding: 'utf8',
})
  .split('\n')
  .filter((file) => file !== '' && existsSync(join(ROOT, file)))

const pages = files.filter((file) => file.endsWith('.md'))

/** Text without code, because code contains no links, and a shell comment in it is no heading. */
const proseOf = (page: string): string =>
  readFileSync(join(ROOT, page), 'utf8')
    .replaceAll(/^ *```[^]*?^ *```/gm, '')
    .replaceAll(/`[^`\n]*`/g, '')

/**
 * Anchors as GitHub makes them from headings: lower case, hyphens for spaces, no other signs. A second heading with the
 * same name gets `-1`.
 */
function anchorsOf(page: string): Set<string> {
  const text = readFileSync(join(ROOT, page), 'utf8').replaceAll(/^ *```[^]*?^ *```/gm, '')
  const anchors = new Set<string>()
  for (const [, heading = ''] of text.matchAll(/^#+ +(.+)$/gm)) {
    const name = heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-')
    let anchor = name
    for (let count = 1; anchors.has(anchor); count += 1) anchor = `${name}-${count}`
    anchors.add(anchor)
  }
  return anchors
}

function leadsSomewhere(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#')
  const target = path === '' ? page : normalize(join(dirname(page), decodeURI(path))).replace(/\/$/, '')
  if (!files.some((file) => file === target || file.startsWith(`${target}/`))) return false
  return anchor === undefined || anchorsOf(target).has(anchor)
}

it('every link in a page leads to an existing file and heading', () => {
  const links = pages.flatMap((page) =>
    [...proseOf(page).matchAll(/\]\(([^()\s]+)\)|^\[[^\]]+\]: (\S+)$|(?:src|href)="([^"]+)"/gm)]
      .map(([, inline, reference, html]) => inline ?? reference ?? html ?? '')
      .filter((link) => !/^(?:https?|mailto):/.test(link))
      .map((link) => ({ page, link })),
  )
  expect(links.length).toBeGreaterThan(40)
  const broken = links.filter(({ page, link }) => !leadsSomewhere(page, link))
  expect(broken.map(({ page, link }) => `${page}: ${link}`)).toEqual([])
})

it.each([
  ['docs', /^docs\/(?!internals\/)/],
  ['docs/internals', /^docs\/internals\//],
])('the index of %s lists every page', (folder, ownPages) => {
  const links = proseOf(`${folder}/README.md`).match(/(?<=\]\()[^()#]+/g) ?? []
  const listed = new Set(['README.md', ...links].map((link) => join(folder, link)))
  const own = pages.filter((page) => ownPages.test(page))
  expect(own.length).toBeGreaterThan(20)
  expect(own.filter((page) => !listed.has(page))).toEqual([])
})

it('every path in CONTRIBUTING.md exists', () => {
  const text = readFileSync(join(ROOT, 'CONTRIBUTING.md'), 'utf8')
  const paths = [...text.matchAll(/`((?:packages|chaos|docs|proto|tools)\/[^`*]+)`/g)].map(([, path = '']) => path)
  expect(paths.length).toBeGreaterThan(25)
  expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
})

it('every source file and every folder of the repository that the manual names exists', () => {
  // A page may leave out the beginning of a path, and the folder `src`.
  const known = files.flatMap((file) => [`/${file}`, `/${file.replace('/src/', '/')}`])
  const path = /(?<=`)(?:\w[\w./-]*\.(?:tsx?|proto|pml)|(?:packages|tests|tools|chaos|bench|proto)\/[\w./-]*)(?=`)/g
  const named = pages
    .filter((page) => page.startsWith('docs/'))
    .flatMap((page) => (readFileSync(join(ROOT, page), 'utf8').match(path) ?? []).map((name) => ({ page, name })))
  expect(named.length).toBeGreaterThan(150)
  const exists = (name: string): boolean =>
    existsSync(join(ROOT, name)) || known.some((file) => file.endsWith(`/${name}`))
  expect(named.filter(({ name }) => !exists(name)).map(({ page, name }) => `${page}: ${name}`)).toEqual([])
})
