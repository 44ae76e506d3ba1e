/**
 * The admission check that every command passes before it is proposed (docs/RULES.md). It rejects:
 * - commands and keys above the cluster version (rule 15);
 * - commands that grow the metadata while its disk is almost full (rule 17);
 * - everything after `meta recover` until the recovery is applied, because lost members may already have allocated the
 *   next ids (rules 1 and 2).
 */

import { type Command, type Operation, versionOf } from '../../core/meta/schema/commands.ts'
import { StoreError } from '../../model/errors.ts'
import { checkStrictKey, volumesBucket } from '../../model/names.ts'
import {
  type Digests,
  extendedChecksumsVersion,
  isExtendedAlgorithm,
  s3Version,
} from '../../model/objects/attributes.ts'
import { serviceAccountsVersion } from '../../model/access/identity.ts'
import { lockGrantVersion } from '../../model/access/rules.ts'
import { directoryVersion } from '../../model/archive/place.ts'
import { archiveVersion, isArchiveKind, migrationVersion } from '../../model/replication/jobs.ts'
import { formatOf, minioWebhooksVersion } from '../../model/replication/webhooks.ts'

export interface ProposalRules {
  /** The active cluster version. Undefined before the cluster is bootstrapped. */
  readonly version: number | undefined
  readonly lowSpace: boolean
  /** The client declares the command a part of a write that frees space. */
  readonly freesSpace?: boolean
  /** The cluster incarnation recorded in the state machine. 1 before bootstrap. */
  readonly told: number
  /** This node's cluster incarnation. */
  readonly own: number
}

/** Throws INCOMPATIBLE_VERSION, INVALID_ARGUMENT, NO_SPACE or UNAVAILABLE (the recovery is not applied yet), all definite. */
export function checkProposal(command: Command, rules: ProposalRules): void {
  if (rules.own > rules.told && command.kind !== 'recovered') {
    throw new StoreError('UNAVAILABLE', 'the metadata was recovered and is not available yet: try again in a moment', {
      outcome: 'definite',
    })
  }
  requireVersion(versionOf(command.kind, rules.told > 1), rules.version)
  if ('of' in command && command.of === 'migration') requireVersion(migrationVersion, rules.version)
  if ('of' in command && isArchiveKind(command.of)) requireVersion(archiveVersion, rules.version)
  if ('of' in command && command.of === 'archive-test') requireVersion(directoryVersion, rules.version)
  if (usesMinioWebhooks(command)) requireVersion(minioWebhooksVersion, rules.version)
  if (grantsLock(command)) requireVersion(lockGrantVersion, rules.version)
  if ('change' in command && command.change === 'disable-alone') requireVersion(serviceAccountsVersion, rules.version)
  if (command.kind === 'commit' && (rules.version ?? s3Version) < s3Version) {
    for (const { key } of command.operations) checkStrictKey(key)
  }
  if (rules.lowSpace && grows(command, rules.freesSpace === true)) {
    throw new StoreError(
      'NO_SPACE',
      'the metadata disk is almost full: remove objects, or free up space on the meta nodes',
      { outcome: 'definite' },
    )
  }
}

/** Throws INCOMPATIBLE_VERSION if the active cluster version is known and below `needed`. */
export function requireVersion(needed: number, version: number | undefined): void {
  if (version === undefined || needed <= version) return
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `the cluster runs version ${version}, this needs ${needed}: upgrade all nodes, then run "holdfast upgrade"`,
    { outcome: 'definite' },
  )
}

/**
 * Drops a checksum that a member of an older release could not decode. The write is not refused, because the store
 * verifies data by its own block checksums, and replication to an older site must go on.
 */
export function withStorableChecksum<T extends Digests>(digests: T, version = 0): T {
  if (version >= extendedChecksumsVersion || !isExtendedAlgorithm(digests.checksum?.algorithm ?? '')) return digests
  return { ...digests, checksum: undefined }
}

function usesMinioWebhooks(command: Command): boolean {
  if (command.kind === 'createJob') return command.of === 'webhook' && formatOf(command.spec) === 'minio'
  if (command.kind !== 'changeJob') return false
  return command.target !== undefined || (command.of === 'webhook' && command.spec.map(formatOf).includes('minio'))
}

function grantsLock(command: Command): boolean {
  if (command.kind === 'setGrant') return command.level.includes('lock')
  const isOfGroup = command.kind === 'createGroup' || command.kind === 'changeGroup'
  return isOfGroup && command.grants.some(({ level }) => level.includes('lock'))
}

function grows(command: Command, freesSpace: boolean): boolean {
  switch (command.kind) {
    case 'grantLease':
    case 'grantOwnedLease':
      return !freesSpace
    case 'createBucket':
    case 'createOwnedBucket':
    case 'createUpload':
    case 'createJob':
    case 'stagePage':
    case 'commitChunks':
      return true
    case 'commit':
    case 'commitObjects':
      return command.operations.some((operation) => addsRecords(operation, freesSpace))
    default:
      return false
  }
}

/** A volume rewrites its own record to be attached or deleted, and writes objects to trim and merge. */
function addsRecords(operation: Operation, freesSpace: boolean): boolean {
  if (operation.kind === 'delete') return false
  if (operation.bucket !== volumesBucket) return true
  if (freesSpace) return false
  if (operation.kind === 'copy') return operation.fromBucket !== volumesBucket || operation.fromKey !== operation.key
  return operation.size > 0 || operation.condition.ifMatch === ''
}
