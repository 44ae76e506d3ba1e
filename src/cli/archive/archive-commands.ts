/** `archive`: keeps points of the whole cluster in another S3 store or in a directory. */

import type { Command } from 'commander'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import { addGetCommand } from './get-command.ts'
import { withStoreFlags } from './store-flags.ts'

type Actions = typeof import('./actions.ts')

function withSettings(command: Command): Command {
  return withStoreFlags(
    command
      .option('--every <time>', 'time between points (default: auto, which is 1h unless the metadata is large)')
      .option('--keep <rules>', 'which points stay (default: 2d,daily:30d)')
      .option(
        '--lock <time>',
        'no key can delete a point for this long; needs object lock at the store (default: none)',
      )
      .option('--away <time>', 'a directory may be unmounted until its newest point is this old (default: none)')
      .option('--rate <size>', 'most bytes to send each second (default: none)')
      .option(
        '--rehearsal-traffic <size>',
        'most data that rehearsals download in 30 days, or unlimited (default: 64GiB; a directory is read whole)',
      )
      .option(
        '--exclude <bucket,...>',
        'all buckets to leave out; "" for none',
        (more: string, before?: string) => `${before ?? ''},${more}`,
      ),
  )
}

export function addArchiveCommands(program: Command, surroundings: Surroundings): void {
  const group = program
    .command('archive')
    .description('keep points of the whole cluster in another S3 store or a directory')
  const declare = (name: string, description: string): Command =>
    withCommon(group.command(name)).description(description).option('--name <name>', 'which archive (default: main)')
  const command = (name: keyof Actions, description: string): Command =>
    declare(name, description).action(async (flags: CommonOptions) => {
      const action: (run: Run, flags: never) => Promise<void> = (await import('./actions.ts'))[name]
      await runWithStore(surroundings, flags, (run) => action(run, flags as never))
    })
  withSettings(
    command('add', 'test a store, and start to write points to it').requiredOption(
      '--to <url/bucket|dir>',
      'the store, as https://HOST:PORT/BUCKET[/PREFIX] or an absolute path',
    ),
  )
    .option('--shared-filesystem', "allow a directory on the root filesystem, or on one with the cluster's data")
    .addHelpText(
      'after',
      examples(
        'holdfast archive add --to https://s3.example/vault --lock 30d',
        'holdfast archive add --to /mnt/nas/holdfast',
        'holdfast archive add --name usb1 --to /mnt/usb --away 14d',
      ),
    )
  withSettings(command('set', 'change the given settings, and keep the others')).option(
    '--new-key',
    "replace the store's key with that of the environment",
  )
  command('run', 'make a point now').option('--wait', 'return when it is stored; exit with 1 if it is partial')
  command('status', 'show the newest point, the last proven restore and any failure')
  withStoreFlags(
    declare('ls', 'list the points')
      .option('--from <url/bucket|dir>', 'read the store itself, without a cluster')
      .option('--master-key-file <file>', 'the exported master key, for --from'),
  ).action(async (flags: CommonOptions) => (await import('./list.ts')).listPoints(surroundings, flags))
  addGetCommand(group, surroundings)
  command('rehearse', 'try a restore now, from the store alone').option('--wait', 'return with its result')
  withStoreFlags(
    command('attach', "add another cluster's archive read-only").requiredOption(
      '--from <url/bucket|dir>',
      'the store, as https://HOST:PORT/BUCKET[/PREFIX] or an absolute path',
    ),
  ).addHelpText('after', examples('holdfast archive attach --name old --from https://s3.example/vault'))
  command('prune', 'remove expired points and unused files now')
    .option('--unfinished', 'also give up the point in progress, and free what it has sent')
    .option('--wait', 'return when it has ended')
  command('pause', 'stop points, pruning, rehearsals and refills')
  command('resume', 'continue after a pause')
  command('rm', 'remove the archive from the cluster; its files stay in the store')
}
