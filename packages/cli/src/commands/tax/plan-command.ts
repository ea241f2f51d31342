import { join } from 'node:path'
import { firstOf, MeridianError } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { REGIONS } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'

interface PlanOptions {
  readonly voters?: string
  readonly best?: number
  readonly among?: string
  readonly matrix?: string
  readonly oneWay?: boolean
  readonly clients?: string
  readonly objective: 'mean' | 'worst'
  readonly html?: string
}

const VOTERS_DEFAULT = 3
/** Most regions that a remark names. */
const NAMES_TOLD = 8

/** Adds `plan` below `meridian tax`, which the client commands have added. */
export function addTaxPlanCommand(program: Command): void {
  const tax = program.commands.find((command) => command.name() === 'tax')
  if (tax === undefined) throw new Error('assertion: there is no command tax to add plan to')
  tax
    .command('plan')
    .summary('Plan where voters and leader should be; needs no running cluster.')
    .description(
      'Shows the best regions for the voters and the leader of the global tier, given your clients. Shows the least time ' +
        'of a commit, a comparison with the best and the worst choice, and what remains when a region fails. The input is ' +
        'the round trips of the AWS regions in regions/wan/aws.yaml, or a table of your own.',
    )
    .option(
      '--matrix <file>',
      "round trips: CSV, a spreadsheet's export, Markdown, JSON, YAML or the output of ping; - is stdin",
    )
    .option('--one-way', 'the times in --matrix are one-way delays; they are doubled')
    .option('--clients <region=weight,...>', "regions that commit, with weights; default: the voters' regions, or all")
    .option('--best <n>', `find the best regions for this many voters (default ${VOTERS_DEFAULT})`, wholeNumber)
    .option('--among <region,...>', 'regions where voters may be')
    .option('--voters <region,...>', 'compare voters in these regions with the best choice')
    .addOption(
      new Option('--objective <kind>', 'minimize the mean over the clients, or the time of the farthest one')
        .choices(['mean', 'worst'])
        .default('mean'),
    )
    .option('--html <file>', 'also write a page with a map')
    .addHelpText(
      'after',
      '\nYou can use any name that the table has for a region: us-east-1, "East US", virginia.' +
        '\n\nExamples:\n  meridian tax plan --matrix rtts.csv --clients us-east-1=3,eu-west-1' +
        '\n  meridian tax plan --voters us-east,eu-west,us-west --html plan.html',
    )
    .action(async (options: PlanOptions, command: Command) => {
      if (options.voters !== undefined && options.best !== undefined)
        throw new MeridianError('INVALID_ARGUMENT', 'use either --voters or --best, not both')
      const { terminal, interrupts } = contextOf(command)
      // Signals end the process at once. There is nothing to clean up, and no handler could run while a large table is
      // compared.
      interrupts.release()
      const { planOf } = await import('./plan.ts')
      const { planJson, planLines } = await import('./plan-lines.ts')
      const { best = VOTERS_DEFAULT, matrix = join(REGIONS, 'wan/aws.yaml'), html, ...asked } = options
      const answer = await planOf({ ...asked, size: best, matrix: matrix === '-' ? '/dev/stdin' : matrix })
      const { table, left } = answer
      if (options.matrix !== undefined) terminal.note(`${table.file}: ${table.summary}`)
      if (left.length > 0) {
        const names = table.regions.filter(({ id }) => left.includes(id)).map(({ name }) => name)
        terminal.note(`left out because round trips are missing: ${firstOf(names, NAMES_TOLD)}`)
      }
      terminal.show(
        () => planJson(answer),
        () => planLines(answer, terminal.layout),
      )
      if (html !== undefined) {
        const { planPage } = await import('./plan-page.ts')
        const { replaceFile } = await import('@meridian/deploy')
        await replaceFile(html, planPage(answer))
        terminal.note(`page written: ${html}`)
      }
    })
}

function wholeNumber(text: string): number {
  if (/^[1-9][0-9]?$/.test(text)) return Number(text)
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(text)} is not a number of voters: write one from 1 to 99, such as 3`,
  )
}
