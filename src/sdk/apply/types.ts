/** The public types of `store.apply` (docs/operating/apply.md). */

import type { CallLimits } from '../api/call-limits.ts'

export type { ApplyFile } from '../../model/apply/file.ts'

export interface ApplyOptions extends CallLimits {
  /** Makes every check, and changes nothing. */
  readonly dryRun?: boolean | undefined
  /** Allows a shorter period of undo to give up kept versions. */
  readonly confirm?: boolean | undefined
  /** Accepts an IP address that seems to be in use. */
  readonly force?: boolean | undefined
  /**
   * For a file that several machines apply at their start. Skips it if the cluster has had it before, unless the caller
   * goes back to it from a newer one. `digest` names the file in 32 hex digits, and `previous` the caller's last one.
   * With `onlyAdds`, a file that would change or remove something is skipped permanently, with a warning.
   * Needs `holdfast:ManageAccess`.
   */
  readonly once?:
    | { readonly digest: string; readonly previous?: string | undefined; readonly onlyAdds?: boolean }
    | undefined
}

export interface AppliedChange {
  readonly action: 'create' | 'update' | 'remove'
  readonly kind:
    | 'cluster'
    | 'bucket'
    | 'policy'
    | 'group'
    | 'user'
    | 'key'
    | 'role'
    | 'alert'
    | 'address'
    | 'defaults'
    | 'archive'
    | 'volume'
  /** Empty for the cluster, the address and the defaults. */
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
  /** Set if `once` skipped the file. */
  readonly skipped?: true
}
