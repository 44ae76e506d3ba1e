/** The records and commands of usage and request limits. They exist from cluster version 4 (docs/formats/meta-state.md). */

import { utf8 } from '../../../base/bytes.ts'
import { struct, text, uint } from '../../../base/schema.ts'

/** Without the last argument, a key is the prefix of all keys of its kind. */
export const usageKeys = {
  limit: (user?: number): Uint8Array => utf8(`7l${user ?? ''}`),
}

export const limitRecord = struct({ user: text, requestsPerSecond: uint })

export const usageCommands = {
  /** 0 removes the limit. */
  setRequestLimit: { tag: 470, body: struct({ nowMs: uint, user: text, requestsPerSecond: uint }) },
}
