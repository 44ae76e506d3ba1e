/** What an import of users knows of the cluster, and what it will send and report. */

import type { holdfast } from '../../wire/messages.ts'
import type { GroupEntry } from '../access/identity-types.ts'
import type { UserEntry } from '../api/access-types.ts'
import type { ImportedName } from './types.ts'

export interface Existing {
  /** The document of each policy. That of a built-in one is empty. */
  readonly policies: ReadonlyMap<string, string>
  readonly groups: ReadonlyMap<string, GroupEntry>
  readonly users: ReadonlyMap<string, UserEntry>
  /** The ids of the archive's keys that exist with the archive's secret. */
  readonly sameSecrets: ReadonlySet<string>
}

export type Call = holdfast.v1.MetaRequest.$Properties

export interface Step extends ImportedName {
  /** They must be in one batch, so that nothing is enabled for a moment that should be disabled. */
  readonly calls: readonly Call[]
}

export function skipped(kind: Step['kind'], name: string, ...notes: string[]): Step {
  return { kind, name, outcome: 'skipped', notes, calls: [] }
}

export function hasSameNames(one: readonly string[], other: readonly string[] = []): boolean {
  return one.length === other.length && one.every((name) => other.includes(name))
}
