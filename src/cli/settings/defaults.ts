/** `defaults`: shows and sets the replicas of new data and the ownership control of new buckets. */

import { type Command, Option } from 'commander'
import { type ReplicaMode, replicaModes } from '../../model/disks/replica-limit.ts'
import { StoreError } from '../../model/errors.ts'
import { type ObjectOwnership, objectOwnerships } from '../../model/objects/bucket-config.ts'
import type { ClusterDefaults } from '../../sdk/defaults/types.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'

interface SetFlags extends CommonOptions {
  readonly replicas?: ReplicaMode
  readonly objectOwnership?: ObjectOwnership | 'none'
  readonly lowerReplicas?: boolean
}

function showDefaults({ replicas, currentReplicas, objectOwnership }: ClusterDefaults): string {
  return `replicas          ${replicas}, now ${currentReplicas}\nobject ownership  ${objectOwnership ?? 'none'}`
}

export function addDefaultsCommands(program: Command, surroundings: Surroundings): void {
  const defaults = program.command('defaults').description('show and set the defaults for new data and new buckets')
  withCommon(defaults.command('show', { isDefault: true }))
    .description('show the replicas of new data and the ownership control of new buckets')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.admin.defaults.get(run.limits)
        run.result(found, showDefaults(found))
      }),
    )
  withCommon(defaults.command('set'))
    .description('change the defaults; existing buckets stay as they are')
    .addOption(
      new Option('--replicas <mode>', 'grow: one for each disk, up to three; fixed: three').choices(replicaModes),
    )
    .addOption(
      new Option('--object-ownership <control>', 'the ownership control of new buckets').choices([
        ...objectOwnerships,
        'none',
      ]),
    )
    .option('--lower-replicas', 'after disks were removed: give new data only as many replicas as disks are left')
    .addHelpText('after', examples('holdfast defaults set --replicas grow --object-ownership BucketOwnerEnforced'))
    .action((flags: SetFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        const { replicas, objectOwnership, lowerReplicas } = flags
        if ((replicas ?? objectOwnership ?? lowerReplicas) === undefined) {
          throw new StoreError('USAGE', 'nothing to set: give --replicas, --object-ownership or --lower-replicas')
        }
        const change = { replicas, objectOwnership: objectOwnership === 'none' ? null : objectOwnership, lowerReplicas }
        const found = await run.store.admin.defaults.set(change, run.limits)
        run.result(found, showDefaults(found))
      }),
    )
}
