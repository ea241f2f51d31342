/** The keys from `start` up to, but without, `end`. */
export interface KeySpan {
  readonly start: string
  readonly end: string
}

/** Either everything, with the members, users and history of the cluster; or to read all keys and write only these. */
export type UserRights = 'everything' | readonly KeySpan[]

/**
 * The users of a store, by the common names of their certificates. Each call takes several commits. Repeat it after an error.
 * All throw MeridianError: FORBIDDEN unless the caller may do everything, UNAVAILABLE, OUTCOME_UNKNOWN.
 */
export interface StoreUsers extends AsyncDisposable {
  /**
   * Gives these users exactly these rights, and makes the store check rights. Other users keep theirs.
   *
   * @throws MeridianError CONFIG_INVALID if the caller would lock itself out
   */
  enforce(users: ReadonlyMap<string, UserRights>, signal: AbortSignal): Promise<void>
  /** From now on, whoever can connect may do everything. */
  stopEnforcing(signal: AbortSignal): Promise<void>
}
