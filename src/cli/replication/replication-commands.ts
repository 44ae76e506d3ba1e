/** `replication`: copies a bucket to a second cluster, and fails over to it. */

import { type Command, Option } from 'commander'
import { addressingStyles } from '../../model/replication/s3-address.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import * as actions from './actions.ts'

export function addReplicationCommands(program: Command, surroundings: Surroundings): void {
  const group = program.command('replication').description('copy a bucket to a second cluster or an S3 store')
  const command = <Bucket, Flags>(
    usage: string,
    action: (run: Run, bucket: Bucket, flags: Flags) => Promise<void>,
  ): Command =>
    withCommon(group.command(usage)).action((bucket: Bucket, flags: Flags & CommonOptions) =>
      runWithStore(surroundings, flags, (run) => action(run, bucket, flags)),
    )
  command('add <bucket>', actions.add)
    .description('copy a bucket and all its later changes to another cluster or an S3 store')
    .requiredOption(
      '--to <remote/bucket>',
      'the destination, as PROFILE/BUCKET, HOST:PORT/BUCKET or https://HOST/BUCKET[/PREFIX]',
    )
    .option('--prefix <prefix>', 'copy only the keys with this prefix')
    .option('--two-way', 'keep both buckets writable and copy in both directions; needs versioning')
    .option('--deletes', 'copy deletes (default for a cluster, but not for an S3 store)')
    .option('--no-deletes', 'do not copy deletes')
    .option('--rate <size>', 'most bytes a second on the wire in each direction, for example 20MiB')
    .option('--replace', 'give the existing rule this address, CA, key and rate')
    .option('--remote-ca <file>', "CA of the destination (default: the profile's, or for S3 the system's)")
    .option(
      '--remote-access-key <id>',
      "key of the remote cluster, whose secret is read from stdin (default: the profile's)",
    )
    .option('--aws-profile <name>', 'S3: AWS profile with the key (default: AWS_ACCESS_KEY_ID, then AWS_PROFILE)')
    .addOption(
      new Option('--addressing <style>', 'S3: the bucket goes into the path or the host name').choices(
        addressingStyles,
      ),
    )
    .option('--allow-existing', 'S3: accept a destination that is not empty')
    .option('--allow-unencrypted', 'S3: copy encrypted objects even if the store cannot encrypt them')
    .option('--no-tags', 'S3: do not copy tags')
    .addHelpText(
      'after',
      examples(
        'holdfast replication add photos --to backup/photos',
        'holdfast replication add photos --to https://s3.example.com/photos-copy --aws-profile offsite',
        'holdfast replication add docs --to 10.1.0.1:7400/docs --two-way',
      ),
    )
  withCommon(group.command('ls'))
    .description('list the rules and their lag')
    .action((flags: CommonOptions) => runWithStore(surroundings, flags, actions.list))
  command('status [bucket]', actions.status).description("show a rule's state, its lag and the changes that are parked")
  command('pause <bucket>', actions.pause).description('stop copying until the rule is resumed')
  command('resume <bucket>', actions.resume)
    .description('continue a paused rule')
    .option('--force', 'also continue a rule that is held, for example after a restore of its source')
  command('verify <bucket>', actions.verify)
    .description('compare both buckets by checksum, and try a restore from an S3 store; exit with 1 if they differ')
    .option('--deep', 'read all bytes of a copy in an S3 store, instead of a sample')
    .option('--repair', "first copy what is missing or different, replacing the destination's version")
    .option('--delete', 'with --repair, also remove what only the destination has')
  command('conflicts <bucket>', actions.conflicts)
    .description('list the versions that lost a conflict, and the writes that a forced failover stranded')
    .option('--clear', 'empty the list afterwards; the versions stay')
  command('failover <bucket>', actions.failover)
    .description('make the copy writable and reverse the rule, without losing a write')
    .option('--force', "at the copy's site: promote it now, without the lost source")
    .addHelpText(
      'after',
      examples('holdfast replication failover photos', 'holdfast replication failover photos --force --profile backup'),
    )
  command('rm <bucket>', actions.remove)
    .description('remove a rule, and make both buckets ordinary ones; their objects stay')
    .option('--force', 'remove it even if the remote cluster is unreachable')
}
