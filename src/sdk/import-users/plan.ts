/** What an import of users knows of the cluster, and what it will send and report. */

import type { Json } from '../../core/auth/json.ts'
import { importPolicy } from '../../core/auth/minio/documents.ts'
import { type TranslateOptions, translatePolicy, type Translation } from '../../core/auth/minio/rewrite/translate.ts'
import { minioAccessVersion } from '../../model/access/rules.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { GroupEntry } from '../access/identity-types.ts'
import type { UserEntry } from '../api/access-types.ts'
import type { ImportedName } from './types.ts'

export interface Existing {
  readonly clusterVersion: number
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

/** For something that the cluster already has. */
export function asUpdate(step: Step): Step {
  return step.calls.length === 0 ? step : { ...step, outcome: 'created', updated: true }
}

export function hasSameNames(one: readonly string[], other: readonly string[] = []): boolean {
  return one.length === other.length && one.every((name) => other.includes(name))
}

export const upgradeAdvice = 'run "holdfast upgrade", then import again'

/** `rewritten` is what an import stores below cluster version 5. A later import replaces that text and no other. */
export function policyToStore(
  given: unknown,
  options: TranslateOptions,
  { clusterVersion }: Existing,
): Translation & { readonly rewritten: string | undefined } {
  const old = translatePolicy(given as Json, options)
  if (clusterVersion >= minioAccessVersion) return { ...importPolicy(given as Json, options), rewritten: old.document }
  const note = `cluster version ${clusterVersion} gives some rights that MinIO did not, and lacks others: ${upgradeAdvice}`
  return { ...old, notes: [...old.notes, note], rewritten: old.document }
}
