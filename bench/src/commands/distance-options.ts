import type { Command } from 'commander'

/** Those that `distances` reads. */
export function addDistanceOptions(command: Command): Command {
  return command
    .option('--topology <name>', 'matrix of regions/wan and number of regions', 'aws-3')
    .option('--matrix <file>', 'use your own round trips: CSV, Markdown, JSON, YAML or the output of ping')
    .option('--one-way', 'the times in --matrix are one-way delays; they are doubled')
    .option('--regions <region,...>', 'use only these regions of --matrix')
}
