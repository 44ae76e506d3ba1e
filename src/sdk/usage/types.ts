/** The public types of usage and request limits (docs/operating/usage.md). */

import type { CallLimits } from '../api/call-limits.ts'

export interface RequestLimit {
  readonly user: string
  /** At each gateway, over all keys of the user. */
  readonly requestsPerSecond: number
}

export interface UsageCalls {
  /** Limits a user to 1 to 1,000,000 requests a second at each gateway. Null removes the limit. Needs cluster version 4. */
  setLimit(user: string, requestsPerSecond: number | null, options?: CallLimits): Promise<void>
  /** The users that have a limit, sorted by name. */
  limits(options?: CallLimits): Promise<RequestLimit[]>
}
