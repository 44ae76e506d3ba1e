/** The public types of `store.importUsers` (docs/operating/migrate-users.md). */

import type { CallLimits } from '../api/call-limits.ts'

export type { MinioArchive } from '../../model/access/minio-archive.ts'

export interface ImportUsersOptions extends CallLimits {
  /** Reports what would happen, and changes nothing. */
  readonly dryRun?: boolean | undefined
  /** The user who gets the service accounts of MinIO's root user. Without one, they are skipped. */
  readonly owner?: string | undefined
  /** Accepts secrets of 8 characters instead of 16. Such a secret is easier to guess. */
  readonly allowShortSecrets?: boolean | undefined
}

/** One thing in the archive. No field holds a secret. */
export interface ImportedName {
  readonly kind: 'policy' | 'group' | 'user' | 'key'
  /** Its name in MinIO. */
  readonly name: string
  /** `present`: the cluster already has it in this form. `skipped`: it was not imported, and `notes` say why. */
  readonly outcome: 'created' | 'present' | 'skipped'
  /** With `created`: it replaces the form that an import below cluster version 5 stored. */
  readonly updated?: boolean
  /** Its name in the cluster, if its own is taken or not valid. */
  readonly renamedTo?: string
  /** What was dropped or changed. */
  readonly notes: readonly string[]
}

export interface ImportUsersResult {
  readonly dryRun: boolean
  readonly names: readonly ImportedName[]
}
