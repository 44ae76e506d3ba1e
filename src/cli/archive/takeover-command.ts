/** `takeover`: a restored cluster replaces the original. */

import type { Command } from 'commander'
import { errorTable, StoreError } from '../../model/errors.ts'
import type { TakeoverStep } from '../../replication/takeover/types.ts'
import {
  type CommonOptions,
  environmentOf,
  ExitWith,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, plural, showName, table } from '../format.ts'

interface TakeoverFlags extends CommonOptions {
  readonly yes?: boolean
  readonly force?: boolean
  readonly newKey?: boolean
  readonly awsProfile?: string
}

function showSteps(steps: readonly TakeoverStep[]): string {
  if (steps.length === 0) return 'nothing is suspended'
  const rows = steps.map(({ state, subject, name, text }) => [
    state,
    showName(`${subject} ${name}`.trim()),
    showName(text),
  ])
  return table([], rows)
}

async function takeOver(run: Run, flags: TakeoverFlags): Promise<void> {
  const { store, surroundings, limits } = run
  const { takeOverWith } = await import('../../replication/takeover/take-over.ts')
  const { readAwsKey } = await import('../../config/credentials/aws-key.ts')
  const { noDrivers } = await import('./client.ts')
  const hasKey = flags.newKey === true || flags.awsProfile !== undefined
  const dryRun = flags.yes !== true
  const { steps } = await takeOverWith(store, await (surroundings.s3Env ?? noDrivers)(), {
    ...limits,
    dryRun,
    force: flags.force,
    credentials: hasKey ? readAwsKey(flags.awsProfile, environmentOf(surroundings)).credentials : undefined,
    onWarning: (message) => warn(surroundings, showName(message)),
  })
  const left = steps.filter(({ state }) => state === 'left').length
  const ending =
    left === 0
      ? 'This cluster now replaces the original.'
      : `${plural(left, 'step')} left. Repeat the command after the advice.`
  run.result({ steps }, dryRun || steps.length === 0 ? showSteps(steps) : `${showSteps(steps)}\n${ending}`)
  if (dryRun && steps.length > 0 && !run.json)
    throw new StoreError(
      'CONDITION_FAILED',
      'not done: if this cluster replaces the original, stop that one and add --yes',
    )
  if (left > 0 || (dryRun && steps.length > 0)) throw new ExitWith(errorTable.CONDITION_FAILED.exit)
}

export function addTakeoverCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('takeover'))
    .description('declare that this restored cluster replaces the original, and resume all that the restore suspended')
    .option('--yes', 'do it; without this, the command only lists the steps')
    .option('--force', 'go on although the archive shows that another cluster still runs')
    .option('--new-key', "use the key of the environment for the archive's store")
    .option('--aws-profile <name>', "use the key of this AWS profile for the archive's store")
    .addHelpText('after', examples('holdfast takeover', 'holdfast takeover --yes'))
    .action((flags: TakeoverFlags) => runWithStore(surroundings, flags, (run) => takeOver(run, flags)))
}
