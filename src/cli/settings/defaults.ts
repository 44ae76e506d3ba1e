/** `defaults`: shows and sets the replicas of new data, the period of undo and the settings of new buckets. */

import { type Command, Option } from 'commander'
import { type ReplicaMode, replicaModes } from '../../model/disks/replica-limit.ts'
import { formatScheme, parseScheme } from '../../model/erasure/scheme.ts'
import { StoreError } from '../../model/errors.ts'
import { type ObjectOwnership, objectOwnerships } from '../../model/objects/bucket-config.ts'
import { defaultKmsName } from '../../model/objects/kms.ts'
import type { ChangedDefaults, ClusterDefaults } from '../../sdk/defaults/types.ts'
import { type CommonOptions, runWithStore, type Surroundings, warn, withCommon } from '../context.ts'
import { examples, table } from '../format.ts'
import { parsePeriod, setPeriod, shorteningHelp, showLoss } from '../undo/period.ts'
import { showPeriod } from '../undo/text.ts'

interface SetFlags extends CommonOptions {
  readonly replicas?: ReplicaMode
  readonly objectOwnership?: ObjectOwnership | 'none'
  readonly encryption?: 'on' | 'off'
  readonly minioCompatible?: 'on' | 'off'
  readonly virtualHost?: 'on' | 'off'
  readonly erasure?: string
  readonly kmsKey?: string[]
  readonly lowerReplicas?: boolean
  readonly undo?: string
  readonly yes?: boolean
}

function showDefaults(defaults: ClusterDefaults): string {
  const lost = defaults.undeclaredKmsKeys.join(', ')
  return table(
    [],
    [
      ['replicas', `${defaults.replicas}, now ${defaults.currentReplicas}`],
      ['object ownership', defaults.objectOwnership ?? 'none'],
      ['encryption', defaults.encryption ? 'on' : 'off'],
      ['KMS keys', [defaultKmsName, ...defaults.kmsKeys].join(', ')],
      ...(lost === '' ? [] : [['undeclared KMS keys', `${lost}: copies from other stores are stored as SSE-S3`]]),
      ['MinIO compatible', defaults.minioCompatible ? 'on' : 'off'],
      ['virtual host', defaults.virtualHost ? 'on' : 'off'],
      ['erasure coding', defaults.erasure ?? 'off'],
      ['undo', showPeriod(defaults.undoMs)],
    ],
  )
}

export function addDefaultsCommands(program: Command, surroundings: Surroundings): void {
  const defaults = program.command('defaults').description('show and set the defaults for new data and new buckets')
  withCommon(defaults.command('show', { isDefault: true }))
    .description('show the replicas of new data and the settings of new buckets')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.admin.defaults.get(run.limits)
        run.result(found, showDefaults(found))
      }),
    )
  withCommon(defaults.command('set'))
    .description('change the defaults; only --undo also applies to existing buckets')
    .addOption(
      new Option('--replicas <mode>', 'grow: one for each disk, up to three; fixed: three').choices(replicaModes),
    )
    .addOption(
      new Option('--object-ownership <control>', 'the ownership control of new buckets').choices([
        ...objectOwnerships,
        'none',
      ]),
    )
    .addOption(new Option('--encryption <state>', 'new buckets encrypt their objects').choices(['on', 'off']))
    .option('--kms-key <names...>', 'declare names for aws:kms; a name adds no key and no access check')
    .addOption(new Option('--minio-compatible <state>', 'new buckets answer as MinIO does').choices(['on', 'off']))
    .addOption(
      new Option('--virtual-host <state>', 'servers take BUCKET.NAME under their names').choices(['on', 'off']),
    )
    .option('--erasure <scheme>', 'new buckets store stripes, which survive less than replicas: K+M, or off')
    .option('--undo <period>', 'how long buckets without their own period keep deleted data: 1h to 90d, or off')
    .option('--yes', shorteningHelp)
    .option('--lower-replicas', 'after disks were removed: give new data only as many replicas as disks are left')
    .addHelpText(
      'after',
      examples(
        'holdfast defaults set --replicas grow --object-ownership BucketOwnerEnforced',
        'holdfast defaults set --erasure 4+2',
      ),
    )
    .action((flags: SetFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        const { replicas, objectOwnership, lowerReplicas, undo, yes: confirm } = flags
        const change = {
          replicas,
          objectOwnership: objectOwnership === 'none' ? null : objectOwnership,
          encryption: flags.encryption && flags.encryption === 'on',
          minioCompatible: flags.minioCompatible && flags.minioCompatible === 'on',
          virtualHost: flags.virtualHost && flags.virtualHost === 'on',
          erasure: flags.erasure === 'off' ? null : flags.erasure && formatScheme(parseScheme(flags.erasure)),
          kmsKeys: flags.kmsKey,
          lowerReplicas,
        }
        const hasChange = Object.values(change).some((value) => value !== undefined)
        if (!hasChange && undo === undefined)
          throw new StoreError('USAGE', 'nothing to set: "holdfast defaults set --help" lists the options')
        // Undo goes first, so that nothing changes if it needs --yes.
        const loss = undo === undefined ? {} : await setPeriod(run, { periodMs: parsePeriod(undo), confirm })
        const { admin } = run.store
        const found: ChangedDefaults = await (hasChange
          ? admin.defaults.set(change, run.limits)
          : admin.defaults.get(run.limits))
        for (const warning of found.warnings ?? []) warn(surroundings, warning)
        run.result({ ...found, ...loss }, showLoss(loss) + showDefaults(found))
      }),
    )
}
