import type { Env } from '../obtain.ts'
import type { Browser } from './browser.ts'

/** What one user of an unmodified application does, and what the application needs in order to run. */
export interface Tour {
  readonly name: string
  readonly version: string
  /** The table of its tenants, as `inspect --tenant` takes it. */
  readonly tenant: string
  /** The path of its tables file. For the run without a directory, its directory tables become tenant tables. */
  readonly tables: string
  /** Gets the application from a package registry into the cache. @returns the variables of all its programs */
  obtain(): Promise<Env>
  /** Configures one instance, and may write files into its folder. @returns further variables of its programs */
  configure(place: Place): Env | Promise<Env>
  /** Creates the tables in an empty database. The cache keeps a dump of the result for each version. */
  migrate(site: Site): Promise<unknown>
  /** The command line of the web server. It must send no statements while it has no request: jobs are steps. */
  serve(place: Place): readonly string[]
  /** A path that answers with a status below 500 once the web server is ready. */
  readonly readyPath: string
  /** Creates one tenant with its user and some content, on plain PostgreSQL. @returns the value of its tenant column */
  seed(visit: Visit): Promise<string>
  readonly steps: readonly Step[]
  /** Matches the log line with which the application hides an error of the database from its user. The step then fails. */
  readonly hiddenError?: RegExp
  /** The steps that may fail with the whole tables file, as `america: log in`. All others must work. */
  readonly failing: Readonly<Partial<Record<Situation, readonly string[]>>>
}

/** Each situation adds to the one before. */
export const SITUATIONS = ['moved', 'restricted', 'both restricted', 'cut off'] as const
export type Situation = (typeof SITUATIONS)[number]

export const TENANTS = ['america', 'europe'] as const
export type Tenant = (typeof TENANTS)[number]

/** Names some steps of one tenant, for `Tour.failing`. */
export const stepsOf = (tenant: Tenant, names: readonly string[]): string[] => names.map((name) => `${tenant}: ${name}`)

/** Where one instance of the application runs. */
export interface Place {
  /** Of its database or proxy, with the password. */
  readonly url: URL
  /** Of its web server, on 127.0.0.1. */
  readonly port: number
  /** The working directory of its programs. The instances of the regions share it, as they would share their uploads. */
  readonly folder: string
}

export interface Site extends Place {
  /** Runs a program of the application, such as a job, and fails unless it exits with 0. @returns its standard output */
  run(...command: readonly string[]): Promise<string>
}

/** One round of the steps, by the user of one tenant, at the instance in that tenant's region. */
export interface Visit {
  readonly site: Site
  readonly tenant: Tenant
  /** Lowercase letters and digits that differ for each tenant and round. Use it in the names of new things. */
  readonly tag: string
  /** A word for the tenant's content, and not for its users. After a restriction, the other regions are searched for it. */
  readonly secret: string
  /** It keeps its cookies from the seed and from earlier rounds. */
  readonly browser: Browser
  /** Keeps a value, such as an id, for the later steps of this round. What the seed notes is kept for all rounds. */
  note(name: string, value: string): void
  /** Fails if the step that notes the value has failed. */
  noted(name: string): string
}

export interface Step {
  readonly name: string
  /** Whether the user only reads. The crossings of these steps are counted. */
  readonly isPage?: boolean
  /** Whether it commits its write before the read that can fail. Plain PostgreSQL then gets the write too. */
  readonly commitsFirst?: boolean
  /**
   * Throws if the step does not work. Otherwise the step is repeated on plain PostgreSQL, which must give an equal answer.
   *
   * @returns what the user has seen, without generated ids and times
   */
  play(visit: Visit): Promise<unknown>
}
