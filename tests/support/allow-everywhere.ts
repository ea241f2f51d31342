/** Does what an operator does before `tenant restrict`: allows each table and index that `residency allow` names. */
export async function allowEverywhere(command, keyspace = 'shop') {
  const { exposures = [] } = JSON.parse(await command(`residency allow ${keyspace} --json`, [0, 6]))
  const names = exposures.filter(({ allowedWallMs }) => allowedWallMs === null).map(({ name }) => name)
  if (names.length > 0) await command(`residency allow ${keyspace} ${names.join(' ')}`)
}

/** For the tests whose subject is what follows a restriction. `command` gives the text of the output. */
export const allowingFirst =
  (command) =>
  async (line, ...rest) => {
    const [, keyspace] = /^(?:tenant restrict|residency set) (\w+)\/(?!.*--lift)/.exec(line) ?? []
    if (keyspace !== undefined) await allowEverywhere(command, keyspace)
    return command(line, ...rest)
  }
