/** The records and commands of alert targets and mutes. They exist from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, bytes, hex, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'

export const alertKeys = {
  table: (): Uint8Array => utf8('1l'),
  secret: (name: string): Uint8Array => utf8(`1s${name}`),
}

/** A target is suspended unless `incarnation` is the cluster's. */
const target = struct({ name: text, id: hex(12), kind: text, destination: text, isTested: bool, incarnation: uint })
export type TargetRecord = TypeOf<typeof target>

/** The targets are sorted by name. */
export const alertTableRecord = struct({
  targets: list(target),
  mutes: list(struct({ code: text, fromMs: uint, untilMs: uint })),
})
export type AlertTable = TypeOf<typeof alertTableRecord>

/** The JSON of a target's settings, encrypted under the master key. */
export const alertSecretRecord = struct({ sealed: bytes, masterKeyCheck: text })

export const alertCommands = {
  putAlertTarget: { tag: 520, body: struct({ nowMs: uint, target, secret: alertSecretRecord, replace: bool }) },
  removeAlertTarget: { tag: 521, body: struct({ nowMs: uint, name: text }) },
  /** A duration of 0 ends the mute. */
  muteAlert: { tag: 522, body: struct({ nowMs: uint, code: text, fromMs: uint, forMs: uint }) },
  resumeAlerts: { tag: 523, body: struct({ nowMs: uint, incarnation: uint }) },
}
