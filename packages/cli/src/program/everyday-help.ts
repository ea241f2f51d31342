import type { Command } from 'commander'

/** What somebody with PostgreSQL needs on most days. */
const GROUPS = {
  'Try it on one machine:': ['demo', 'up', 'lab'],
  'Deploy it:': ['init', 'join', 'token'],
  'Adopt and change databases:': ['postgres', 'keyspace', 'schema'],
  'Place tenants:': ['tenant', 'tax', 'home', 'replication', 'residency'],
  'Watch the cluster:': ['status', 'console', 'range', 'ops'],
  'Survive the loss of a region:': ['region', 'outage', 'quarantine', 'drill'],
}
const NAME_WIDTH = 12

/** The help of the program with only these commands, as far as it has them. */
export function everydayHelp(program: Command): string {
  const help = Object.assign(program.createHelp(), { visibleCommands: () => [] })
  const groups = Object.entries(GROUPS).flatMap(([heading, names]) => {
    const commands = names.flatMap((name) => program.commands.filter((each) => each.name() === name))
    const items = commands.map((each) =>
      help.formatItem(each.name(), NAME_WIDTH, help.subcommandDescription(each), help),
    )
    return help.formatItemList(heading, items, help)
  })
  const commands = [...groups, 'All commands: meridian help --all', ''].join('\n')
  return help.formatHelp(program, help).replace(/^Options:/m, (options) => `${commands}\n${options}`)
}
