/** The record and the command for a server that writes alone (docs/design/two-machines.md). They exist from cluster version 7. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'

export const aloneKey: Uint8Array = utf8('1w')

/** A time in which one machine took puts that the other does not have. It is kept until repair has copied them. */
const alonePeriod = struct({
  machine: text,
  sinceMs: uint,
  /** False once the other machine takes puts again. */
  isWriting: bool,
  /** The replicas on this machine that a `quorum` put waits for. */
  acks: uint,
})
export type AlonePeriod = TypeOf<typeof alonePeriod>

/** At most one period for each machine, and at most one that is writing. */
export const aloneRecord = list(alonePeriod)

export const aloneCommands = {
  setAlone: {
    tag: 1900,
    body: struct({ nowMs: uint, machine: text, state: oneOf(['writing', 'copying', 'copied'] as const), acks: uint }),
  },
}
