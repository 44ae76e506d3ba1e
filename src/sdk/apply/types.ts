/** The public types of `store.apply` (docs/operating/apply.md). */

import type { CallLimits } from '../api/call-limits.ts'

export type { ApplyFile } from '../../model/apply/file.ts'

export interface ApplyOptions extends CallLimits {
  /** Makes every check, and changes nothing. */
  readonly dryRun?: boolean | undefined
}

export interface AppliedChange {
  readonly action: 'create' | 'update' | 'remove'
  readonly kind: 'cluster' | 'bucket' | 'policy' | 'group' | 'user' | 'key' | 'role'
  /** Empty for the cluster. */
  readonly name: string
  /** The values that change. Null: not set. A secret is never shown. */
  readonly fields: readonly { readonly name: string; readonly before: unknown; readonly after: unknown }[]
}

export interface ApplyResult {
  readonly dryRun: boolean
  /** Empty if the cluster already matches the file. */
  readonly changes: readonly AppliedChange[]
  /** Each starts with a place in the file. */
  readonly warnings: readonly string[]
}
