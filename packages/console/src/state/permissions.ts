/**
 * Whether one of the patterns allows it. This only decides how a button looks: the server checks every call.
 *
 * @param patterns `RESOURCE:ACTION` or `RESOURCE:ACTION@REGION`; resource and action may be `*`
 * @param region the one that the call is about, if a role for one region is enough for it
 */
export function allows(patterns: readonly string[], permission: string, region?: string): boolean {
  const wanted = permission.split(':')
  return patterns.some((pattern) => {
    const [what = '', where = region] = pattern.split('@')
    return where === region && what.split(':').every((part, at) => part === '*' || part === wanted[at])
  })
}
