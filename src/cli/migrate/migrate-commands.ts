/** `migrate`: moves buckets in from MinIO or another S3 store. */

import type { Command } from 'commander'
import { migrationLimits } from '../../model/replication/migration.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import { addMigrateUsersCommand } from './users-command.ts'

type Actions = typeof import('./actions.ts')
type Action = (run: Run, bucket: string | undefined, flags: never) => Promise<void>

const ignoreCount = ['--ignore-count', 'succeed although the source counts more objects than it lists'] as const

function withSource(command: Command): Command {
  return command
    .option('--aws-profile <name>', "AWS profile with the source's key (default: AWS_ACCESS_KEY_ID, then AWS_PROFILE)")
    .option('--remote-ca <file>', "CA of the source's certificate (default: the system's)")
    .option('--restore', 'the source is an off-site copy: take none of its settings (default: if it holds a copy)')
    .option('--no-restore', 'the source is an ordinary bucket, even if it holds a copy')
    .option('--concurrency <n>', `versions at once (default: ${migrationLimits.concurrencyDefault})`)
}

export function addMigrateCommands(program: Command, surroundings: Surroundings): void {
  const group = program.command('migrate').description('move buckets and users in from MinIO or another S3 store')
  const command = (name: keyof Actions, description: string): Command =>
    withCommon(group.command(`${name} [bucket]`))
      .description(description)
      .action(async (bucket: string | undefined, flags: CommonOptions) => {
        const action: Action = (await import('./actions.ts'))[name]
        await runWithStore(surroundings, flags, (run) => action(run, bucket, flags as never))
      })
  const fromSource = (name: keyof Actions, description: string): Command =>
    withSource(
      command(name, description)
        .requiredOption('--from <url/bucket>', 'the source, as https://HOST:PORT/BUCKET')
        .option('--all', 'every bucket of the source, under its own name'),
    )
  fromSource('plan', 'show the size, whether it fits and what cannot be kept; exit with 1 if it cannot start')
    .option('--quick', 'read only the listing, which shows neither encryption nor metadata')
    .addHelpText('after', examples('holdfast migrate plan --all --from https://minio.example:9000'))
  fromSource(
    'start',
    'copy a bucket with all its versions, and keep catching up; repeat it for a pass now or a new key',
  )
    .option('--wait', 'return after one full pass; exit with 1 if a version is parked or seems hidden')
    .option(...ignoreCount)
    .option('--interval <time>', 'pause between two passes (default: 1m)')
    .addHelpText('after', examples('holdfast migrate start photos --from https://minio.example:9000/photos --wait'))
  command('status', 'show the progress, the time left and the versions that are parked')
  withSource(
    command('verify', 'compare every version with the source; exit with 1 if they differ')
      .option('--all', 'every bucket that has a migration, or with --from every bucket of the source')
      .option('--deep', 'also read and compare the bytes of both sides')
      .option(...ignoreCount)
      .option('--from <url/bucket>', 'the source, for a migration that has ended'),
  )
  command(
    'finish',
    "with the source's writers stopped: prove both sides equal, and make the bucket writable; exit with 1 if anything is left behind",
  )
    .option('--all', 'every bucket that has a migration')
    .option('--skip-parked', 'finish without the versions that are parked, and list them')
    .option(...ignoreCount)
  command('cancel', 'stop a migration and make the bucket writable; what has arrived stays').option(
    '--all',
    'every bucket that has a migration',
  )
  addMigrateUsersCommand(group, surroundings)
}
