import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'

// Frameworks and tools that strangers wrote. The first call obtains each, and nothing is installed on the system.

const CACHE = new URL('../../../.cache/applications', import.meta.url).pathname
const PYTHON = [
  'django==5.2.20',
  'psycopg[binary]==3.2.10',
  'psycopg-pool==3.2.6',
  'sqlalchemy==2.1.10',
  'alembic==1.20.1',
]
const run = promisify(execFile)

/** Variables with which a program finds them. */
export type Env = Readonly<Record<string, string>>

/** `python3` with Django, SQLAlchemy, Alembic and psycopg, from PyPI. */
export async function obtainPython(): Promise<Env> {
  const folder = await cached(PYTHON.join('-').replaceAll(/\W+/g, '-'), (to) =>
    run('python3', ['-m', 'pip', 'install', `--target=${to}`, ...PYTHON]),
  )
  return { PYTHONPATH: folder, PYTHONUNBUFFERED: '1' }
}

/** Prisma's native engines come from a server of its own. With this, it uses the WebAssembly that its packages have. */
const PRISMA_CONFIG = `import { PrismaPg } from '@prisma/adapter-pg'
import pg from 'pg'
// The adapter does not know the catalog's type "name", so it is told that this is text.
const { addFields } = pg.Result.prototype
pg.Result.prototype.addFields = function (fields) {
  for (const field of fields) if (field.dataTypeID === 19) field.dataTypeID = 25
  addFields.call(this, fields)
}
const adapter = async () => new PrismaPg({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true })
export default { experimental: { adapter: true }, engine: 'js', schema: 'schema.prisma', adapter }`

/** Gives a project the last `prisma` that can migrate with WebAssembly. */
export async function obtainPrismaMigrate(project: string): Promise<Env> {
  await writeFile(join(project, 'prisma.config.mjs'), PRISMA_CONFIG)
  return linkPrisma(project, '6.19.3')
}

/** Gives a project Prisma's client. `prisma generate` needs no engine, but would download one unless a file is named. */
export const obtainPrisma = async (project: string): Promise<Env> => ({
  ...(await linkPrisma(project, '7.10.1')),
  PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false',
})

async function linkPrisma(project: string, version: string): Promise<Env> {
  const packages = ['prisma', '@prisma/client', '@prisma/adapter-pg'].map((name) => `${name}@${version}`)
  const folder = await cached(`prisma-${version}`, (to) =>
    run('npm', ['install', '--ignore-scripts', '--no-audit', `--prefix=${to}`, ...packages]),
  )
  await symlink(join(folder, 'node_modules'), join(project, 'node_modules'))
  return { PATH: pathWith(join(folder, 'node_modules/.bin'), dirname(process.execPath)), CHECKPOINT_DISABLE: '1' }
}

/** `goose`, the program in that folder. Go downloads goose, and keeps what it has compiled. */
export async function obtainGoose(): Promise<Env> {
  const program = join(CACHE, 'bin/goose')
  await run('go', ['build', '-buildvcs=false', '-o', program], { cwd: join(import.meta.dirname, 'goose') })
  return { PATH: pathWith(dirname(program)) }
}

/** `ruby` with ActiveRecord and pg. */
export const obtainRuby = async (): Promise<Env> => rubyEnvOf(await fromDebian('ruby', 'ruby-activerecord', 'ruby-pg'))

/** For Ruby and its gems, unpacked from Debian's packages into this folder. */
export async function rubyEnvOf(root: string): Promise<Env> {
  const found = await readdir(root, { recursive: true })
  const folders = (pattern: RegExp): string =>
    found.flatMap((path) => (pattern.test(path) ? join(root, path) : [])).join(':')
  return {
    ...(await envOf(root)),
    RUBYLIB: folders(/^usr\/lib\/([^/]+\/)?ruby\/(vendor_ruby(\/[\d.]+)?|[\d.]+)$/),
    GEM_PATH: folders(/^usr\/(lib\/ruby\/gems|(share|lib\/[^/]+)\/rubygems-integration)\/[^/]+$/),
  }
}

/** `pgbouncer` */
export const obtainPgBouncer = async (): Promise<Env> => envOf(await fromDebian('pgbouncer'))

/** `pgbackrest` */
export const obtainPgBackRest = async (): Promise<Env> => envOf(await fromDebian('pgbackrest'))

export const pathWith = (...folders: string[]): string => [...folders, process.env['PATH']].join(':')

async function envOf(root: string): Promise<Env> {
  const libraries = await readdir(join(root, 'usr/lib')).catch(() => [])
  return {
    PATH: pathWith(join(root, 'usr/bin'), join(root, 'usr/sbin')),
    LD_LIBRARY_PATH: libraries.map((each) => join(root, 'usr/lib', each)).join(':'),
  }
}

/** Unpacks these packages, and what they need and this machine lacks. The release of Debian decides their versions. */
export const fromDebian = (...packages: string[]): Promise<string> =>
  cached(`debian-${packages.join('-')}`, async (to) => {
    // Package lists of its own, for a machine that never ran `apt-get update`.
    const apt = join(to, 'apt')
    await mkdir(join(apt, 'lists/partial'), { recursive: true })
    const aptGet = (...args: string[]) =>
      run('apt-get', ['-o', `Dir::State::lists=${apt}/lists`, '-o', `Dir::Cache=${apt}`, ...args], { cwd: apt })
    await aptGet('update')
    const plan = await aptGet('--simulate', '--no-install-recommends', 'install', ...packages)
    await aptGet('download', ...new Set([...packages, ...(plan.stdout.match(/(?<=^Inst )\S+/gm) ?? [])]))
    for (const file of await readdir(apt)) if (file.endsWith('.deb')) await run('dpkg-deb', ['-x', join(apt, file), to])
    await rm(apt, { recursive: true })
  })

/** @returns a folder of the cache. `fill` runs only if the cache lacks it, in a folder that is renamed afterwards */
export async function cached(name: string, fill: (to: string) => Promise<unknown>): Promise<string> {
  const folder = join(CACHE, name)
  if (existsSync(folder)) return folder
  await mkdir(dirname(folder), { recursive: true })
  const draft = await mkdtemp(`${folder}.`)
  try {
    await fill(draft)
    // Another test file may have been faster.
    await rename(draft, folder).catch((error: unknown) => (existsSync(folder) ? undefined : Promise.reject(error)))
  } finally {
    await rm(draft, { recursive: true, force: true })
  }
  return folder
}
