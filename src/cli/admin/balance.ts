/**
 * `balance`: how full disks are beside each other, what would move, and the switch for it.
 */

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
  const off = `off: "holdfast balance on${planned === undefined ? '' : ` --tolerance ${planned}`}" moves what is listed`
  const on = `on: disks may be ${tolerance} % fuller than all together`
  const work = `${plural(moving, 'chunk')} on the move, ${showBytes(leftBytes)} left, ${showBytes(movedBytes)} moved`
  return [
    `balance ${tolerance === null ? off : `${on}; ${work}`}`,
    `${percent(share)} of all disks is in use; ${total === 0 ? 'nothing is to move' : `${showBytes(total)} to move`}`,
    '',
    table(['NODE', 'DISK', 'IN USE', 'TO MOVE'], rows, ['DISK']),
  ].join('\n')
}

function parseTolerance(text: string): number {
  const match = /^(\d{1,2})\s*%?$/.exec(text)
  if (match !== null) return Number(match[1])
  throw new StoreError('USAGE', `--tolerance ${quote(text)} is not a percentage: write 1 to 50`)
}

/** Adds `balance`. */
export function addBalanceCommands(program: Command, surroundings: Surroundings): void {
  const balance = program.command('balance').description('move chunks from fuller disks to emptier ones')
  withCommon(balance.command('plan'))
    .alias('status')
    .description('how full the disks are beside each other, what would move, and what moves now')
    .option('--tolerance <percent>', 'what would move by this one (default: the one that is set, else 5)')
    .action((flags: CommonOptions & { tolerance?: string }) =>
      runWithStore(surroundings, flags, async (run) => {
        const tolerance = flags.tolerance === undefined ? undefined : parseTolerance(flags.tolerance)
        const status = await run.store.admin.balance.status({ ...run.limits, tolerance })
        run.result(status, showBalance(status, tolerance))
      }),
    )
  withCommon(balance.command('on'))
    .description('move chunks until no disk is much fuller than all together, now and later on')
    .option('--tolerance <percent>', 'what counts as much', '5')
    .addHelpText('after', examples('holdfast balance plan', 'holdfast balance on --tolerance 10'))
    .action((flags: CommonOptions & { tolerance: string }) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.balance.set(parseTolerance(flags.tolerance), run.limits)
        run.result(status, showBalance(status))
      }),
    )
  withCommon(balance.command('off'))
    .description('move nothing more; what is half-way is taken back')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.balance.set(null, run.limits)
        run.result(status, showBalance(status))
      }),
    )
}
