/** What a loss would stop while the global tier has fewer than three voters; undefined with more, or if they are not known. */
export function fewVotersText(voters: readonly string[] | undefined): string | undefined {
  const [first, second, third] = voters ?? []
  if (first === undefined || third !== undefined) return undefined
  const loss =
    second === undefined
      ? `${first} has the only voter of the global tier. If ${first} is lost`
      : `The global tier has two voters, ${first} and ${second}. If either is lost`
  return `${loss}, no region can take over, and writes may stop in all regions. Three voters survive the loss of one: let regions or a witness join.`
}
