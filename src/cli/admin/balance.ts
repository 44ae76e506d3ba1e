/** `balance`: shows disk utilization and the planned moves, and turns the balancer on or off. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { BalanceStatus } from '../../sdk/api/maintenance-types.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, table } from '../format.ts'

function percent(part: number): string {
  return `${(100 * part).toFixed(1)} %`
}

function showBalance(
  { tolerance, share, moving, movedBytes, leftBytes, disks }: BalanceStatus,
  planned?: number,
): string {
  const total = disks.reduce((sum, disk) => sum + disk.toMoveBytes, 0)
  const rows = disks.map(({ disk, node, capacityBytes, usedBytes, toMoveBytes }) => [
    node,
    String(disk),
    capacityBytes === 0 ? '-' : percent(usedBytes / capacityBytes),
    toMoveBytes === 0 ? '-' : showBytes(toMoveBytes),
  ])
  const off = `off: "holdfast balance on${planned === undefined ? '' : ` --tolerance ${planned}`}" starts the moves listed below`
  const on = `on: disks may be ${tolerance} % above the cluster's utilization`
  const work = `${plural(moving, 'chunk')} moving, ${showBytes(leftBytes)} left, ${showBytes(movedBytes)} moved`
  return [
    `balance ${tolerance === null ? off : `${on}; ${work}`}`,
    `${percent(share)} of the total capacity is used; ${total === 0 ? 'nothing to move' : `${showBytes(total)} to move`}`,
    '',
    table(['NODE', 'DISK', 'IN USE', 'TO MOVE'], rows, ['DISK']),
  ].join('\n')
}

function parseTolerance(text: string): number {
  const match = /^(\d{1,2})\s*%?$/.exec(text)
  if (match !== null) return Number(match[1])
  throw new StoreError('USAGE', `--tolerance ${quote(text)} is not a percentage: write 1 to 50`)
}

export function addBalanceCommands(program: Command, surroundings: Surroundings): void {
  const balance = program.command('balance').description('move chunks from fuller disks to emptier ones')
  withCommon(balance.command('plan'))
    .alias('status')
    .description('show disk utilization, planned moves and moves in progress')
    .option('--tolerance <percent>', 'plan with this tolerance (default: the configured one, else 5)')
    .action((flags: CommonOptions & { tolerance?: string }) =>
      runWithStore(surroundings, flags, async (run) => {
        const tolerance = flags.tolerance === undefined ? undefined : parseTolerance(flags.tolerance)
        const status = await run.store.admin.balance.status({ ...run.limits, tolerance })
        run.result(status, showBalance(status, tolerance))
      }),
    )
  withCommon(balance.command('on'))
    .description('turn the balancer on: keep every disk close to the utilization of the cluster')
    .option('--tolerance <percent>', 'how far a disk may exceed the utilization of the cluster', '5')
    .addHelpText('after', examples('holdfast balance plan', 'holdfast balance on --tolerance 10'))
    .action((flags: CommonOptions & { tolerance: string }) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.balance.set(parseTolerance(flags.tolerance), run.limits)
        run.result(status, showBalance(status))
      }),
    )
  withCommon(balance.command('off'))
    .description('turn the balancer off and roll back unfinished moves')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.balance.set(null, run.limits)
        run.result(status, showBalance(status))
      }),
    )
}
